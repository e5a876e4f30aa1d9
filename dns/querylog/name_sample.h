// A sample of the names that a DNS thread answers, for who counts which are asked most. Never who
// asks.
#pragma once

#include <cstdint>

#include "base/ring.h"
#include "dns/wire/name.h"
#include "dns/wire/types.h"

namespace pharos::dns {

struct SampledName {
  Name qname;
  RrType qtype = RrType::kA;
  Rcode rcode = Rcode::kNoError;
};

// Written by one DNS thread, read by one other.
struct NameSample {
  static constexpr uint32_t kPerSecond = 32;  // So a busy thread pays no more than a quiet one.
  static constexpr size_t kWaitingMax = 1024;

  Ring<SampledName> ring{kWaitingMax};
};

}  // namespace pharos::dns
