// What a signing agent says about itself in /v1/agent/self, for `doctor` and `setup`.
#pragma once

#include <map>
#include <string>
#include <string_view>

#include "dns/answer/names/answer_config.h"

namespace pharos::agent {

// A restore that has left out the snapshot's keys sets this header, and logs this text.
inline constexpr char kKeptKeysHeader[] = "x-pharos-kept-dnssec-keys";
inline constexpr char kRestoreKeptKeys[] =
    "The snapshot has older or other DNSSEC keys, so the current ones were kept. To replace them, "
    "run `pharos snapshot restore -dnssec-keys`";

// The section of Stats, which only an agent with dns_config.dnssec.enabled has, and its keys.
inline constexpr char kSigningSection[] = "dnssec";
inline constexpr char kSigningZoneKey[] = "zone_key";  // Its tag. Absent without keys, as are:
inline constexpr char kSigningExpires[] = "expires";   // RFC 3339.
// The RDATA of the DS records of `domain`, as text, separated by commas.
inline constexpr char kSigningAnchors[] = "trust_anchors";
inline constexpr char kSigningTransfers[] = "transfers_zone";  // Present if it does.

// `answers.dnssec` is set.
std::map<std::string, std::string> SigningStatus(const dns::AnswerConfig& answers);

// For `pharos explain`, whose query has no DO bit: what a query with it gets.
std::string DescribeSigning(const dns::SigningKeys& keys, absl::Time now);

}  // namespace pharos::agent
