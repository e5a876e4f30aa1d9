// A sample of the names that a DNS thread answers, from which their rates are estimated. It has no
// client addresses.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <vector>

#include "base/random.h"
#include "dns/wire/name.h"
#include "dns/wire/types.h"

namespace pharos::dns {

struct SampledName {
  Name qname;
  RrType qtype = RrType::kA;
  Rcode rcode = Rcode::kNoError;
  double weight = 1;  // How many responses it stands for.
};

// All responses with one RCODE are equally likely to be in the sample, whenever they were sent.
// Each RCODE has its own reservoir, so that rare failures are counted exactly on a busy thread. The
// method is Algorithm L (Li 1994), which only counts down for most responses. One thread.
class NameSample {
 public:
  static constexpr size_t kRcodes = 6;  // NOERROR to REFUSED.
  // The sizes of the reservoirs. Fewer responses are all in the sample.
  static constexpr size_t kNoErrorsMax = 1024, kErrorsMax = 256;

  // It begins disabled.
  explicit NameSample(uint64_t seed) : random_(seed) { Restart(); }
  void SetEnabled(bool enabled);

  // Counts a response with an RCODE below kRcodes. If the result is true, call Add for it.
  bool Wants(size_t rcode) { return --left_[rcode] == 0; }
  // `qname` is null for a message without a question.
  void Add(size_t rcode, const Name* qname, RrType qtype);

  // Returns the sample of the responses since the last call.
  std::vector<SampledName> Take();

 private:
  struct Reservoir {
    std::vector<SampledName> names;
    uint64_t next = 1;  // The number of the next response that it wants, from 1.
    double chance = 1;  // Of each further response, to be wanted.
  };

  void Restart();
  double Uniform();  // Above 0 and below 1.

  std::array<uint64_t, kRcodes> left_{};  // Responses up to and including the next wanted one.
  std::array<Reservoir, kRcodes> reservoirs_;
  bool enabled_ = false;
  Random random_;
};

}  // namespace pharos::dns
