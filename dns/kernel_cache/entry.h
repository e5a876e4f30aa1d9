// Turns a reply into an entry of the kernel cache: finds the fields that the program changes for
// each query. Pure.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "base/octets.h"
#include "dns/bpf/cache_types.h"
#include "dns/wire/types.h"

namespace pharos::dns {

struct KernelEntry {
  CacheHead head{};
  std::vector<std::vector<uint8_t>> replies = {};  // The variants. None: the socket has to answer.
  std::vector<uint8_t> pool = {};
  std::string_view why_not = {};  // If there are no replies: a clause, with static storage.
};

// `replies` are equally likely and have the same length. If `pool` has addresses, the answer
// records of the only reply get a random selection of them.
KernelEntry MakeServiceEntry(RrType qtype, std::vector<std::vector<uint8_t>> replies,
                             std::vector<uint8_t> pool);
// `reply` has the TTLs with which it was cached.
KernelEntry MakeExternalEntry(RrType qtype, Octets reply);

// What CacheHead::counter stands for.
struct AnswerKind {
  static constexpr uint8_t kCount = 40;
  static AnswerKind Of(uint8_t counter) {
    return {static_cast<size_t>(counter / 4), (counter & 2) != 0,
            (counter & 1) != 0 ? Rcode::kNxDomain : Rcode::kNoError};
  }
  uint8_t counter() const {
    return static_cast<uint8_t>(type_index * 4 + (is_external ? 2 : 0) +
                                (rcode == Rcode::kNxDomain ? 1 : 0));
  }

  size_t type_index;  // Into WorkerCounters::queries_by_type.
  bool is_external;
  Rcode rcode;
};

}  // namespace pharos::dns
