// One record of a zone, without its owner.
#pragma once

#include <algorithm>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "dns/wire/rdata.h"
#include "dns/wire/types.h"

namespace pharos::dns {

// What the records of one name and type may take in a message; further ones are left out. No reply
// could hold them, and BIND refuses the whole zone for one RRset beyond 64 KiB.
inline constexpr size_t kZoneRrsetOctetsMax = 60'000;
// A compressed owner, type, class, TTL and length.
inline constexpr size_t kOctetsBeforeRdata = 12;
// Serial number, refresh, retry, expire and minimum, at the end of an SOA record.
inline constexpr size_t kSoaNumbersBytes = 20;

struct ZoneRecord {
  RrType type = RrType::kA;
  uint32_t ttl_s = 0;
  std::string rdata;  // Wire form, names uncompressed.
  // NOLINTNEXTLINE(modernize-use-nullptr): it means the 0 that the compiler compares with.
  friend auto operator<=>(const ZoneRecord&, const ZoneRecord&) = default;
};
using ZoneRecords = std::vector<ZoneRecord>;  // Sorted, none twice.

// Where the domain name at the end of a type's RDATA begins; nullopt if it has none.
inline std::optional<size_t> TargetOffset(RrType type) {
  if (type == RrType::kSrv) return 6;
  if (type == RrType::kCname || type == RrType::kNs || type == kTypeDname) return 0;
  return std::nullopt;
}

// The text with its length in front: a label, or a string of a TXT record.
inline std::string WireLabel(std::string_view text) {
  return std::string(1, static_cast<char>(text.size())).append(text);
}

// Whether `labels` ends with the labels `suffix`. Both are in wire format without a root label.
inline bool EndsWithLabels(std::string_view labels, std::string_view suffix) {
  while (labels.size() > suffix.size()) {
    labels.remove_prefix(std::min<size_t>(static_cast<uint8_t>(labels[0]) + 1, labels.size()));
  }
  return labels == suffix;
}

// Whether a serial number is above another (RFC 1982 section 3.2).
inline bool IsSerialAbove(uint32_t a, uint32_t b) { return static_cast<int32_t>(a - b) > 0; }

}  // namespace pharos::dns
