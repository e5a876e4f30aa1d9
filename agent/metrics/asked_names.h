// Which names this agent is asked for most, and which of them fail, by a sample of its replies. Of
// the last minutes: what was is forgotten little by little.
#pragma once

#include <cstddef>
#include <memory>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "dns/querylog/name_sample.h"

namespace pharos::agent {

class AskedNames {
 public:
  static constexpr size_t kNamesMax = 4096;  // Those asked least are forgotten first.
  static constexpr size_t kShown = 20;

  // Any thread, before it is used: the sample of one DNS thread, to be written by it alone.
  std::shared_ptr<dns::NameSample> AddThread();

  // The rest on one thread. Takes in what was sampled, at the end of an interval.
  void Tick();
  struct Row {
    dns::Name name;
    dns::RrType qtype;
    dns::Rcode rcode;
    double share;  // Of all replies, 0 to 1.
  };
  // At most kShown, the most asked first; `failures`: only NXDOMAIN and SERVFAIL.
  std::vector<Row> Most(bool failures) const;

 private:
  struct Asked {
    double count = 0;
    dns::RrType qtype = dns::RrType::kA;
    dns::Rcode rcode = dns::Rcode::kNoError;  // Of the last reply.
  };

  std::vector<std::shared_ptr<dns::NameSample>> samples_;
  absl::flat_hash_map<dns::Name, Asked> names_;
  double total_ = 0;
};

}  // namespace pharos::agent
