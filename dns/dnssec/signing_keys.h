// What an agent needs to sign answers. The servers issue it; it is immutable.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "dns/dnssec/key.h"
#include "dns/wire/name.h"

namespace pharos::dns {

struct SigningKeys {
  // The RRSIG records of one zone's DNSKEY set, as RDATA: one for each key-signing key.
  struct ZoneSignatures {
    Name zone;
    std::vector<std::string> rrsigs;
  };

  // Signs all other records. Without it, for a zone that `signatures` lacks, and after `expires`,
  // answers are unsigned, and queries for the types of DNSSEC get SERVFAIL with `problem` as the
  // text of the extended error.
  std::optional<DnssecKey> zone_key;
  std::string problem;
  // The RDATA of the DNSKEY set, which is the same for all zones and has kDnskeyTtlSeconds.
  std::vector<std::string> dnskeys;
  std::vector<ZoneSignatures> signatures;
  absl::Time issued = absl::InfinitePast();     // By the clock of the server.
  absl::Time inception = absl::InfinitePast();  // Of `signatures`.
  absl::Time expires = absl::InfinitePast();    // Of the first of `signatures` to do so.
};

}  // namespace pharos::dns
