// One record of a zone, without its owner.
#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "dns/wire/types.h"

namespace pharos::dns {

// No record of a zone lives longer in caches, whatever the TTLs of answers are: a secondary cannot
// choose another instance for the next client, so that a wrong one must be forgotten soon.
inline constexpr uint32_t kZoneTtlMaxS = 5;
// What the records of one name and type may take in a message; further ones are left out. No reply
// could hold them, and BIND refuses the whole zone for one RRset beyond 64 KiB.
inline constexpr size_t kZoneRrsetOctetsMax = 60'000;
// A compressed owner, type, class, TTL and length.
inline constexpr size_t kOctetsBeforeRdata = 12;

struct ZoneRecord {
  RrType type = RrType::kA;
  uint32_t ttl_s = 0;
  std::string rdata;  // Wire form, names uncompressed.
  // NOLINTNEXTLINE(modernize-use-nullptr): it means the 0 that the compiler compares with.
  friend auto operator<=>(const ZoneRecord&, const ZoneRecord&) = default;
};
using ZoneRecords = std::vector<ZoneRecord>;  // Sorted, none twice.

}  // namespace pharos::dns
