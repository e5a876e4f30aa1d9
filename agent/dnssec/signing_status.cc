#include "agent/dnssec/signing_status.h"

#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "base/octets.h"
#include "dns/dnssec/signing_keys.h"

namespace pharos::agent {

std::map<std::string, std::string> SigningStatus(const dns::AnswerConfig& answers) {
  const dns::SigningKeys& keys = *answers.dnssec;
  std::map<std::string, std::string> texts = {{"enabled", "true"}};
  if (answers.transfer != nullptr) texts[kSigningTransfers] = "true";
  if (!keys.zone_key) return texts;
  texts[kSigningZoneKey] = absl::StrCat(keys.zone_key->tag());
  texts[kSigningExpires] =
      absl::FormatTime("%Y-%m-%dT%H:%M:%SZ", keys.expires, absl::UTCTimeZone());
  std::vector<std::string> anchors;
  for (const std::string& dnskey : keys.dnskeys) {
    if (dnskey.size() < 2 ||
        dns::KeyRole{LoadU16(AsOctets(dnskey).data())} == dns::KeyRole::kZone) {
      continue;
    }
    anchors.push_back(dns::DsText(answers.zones.front().name, dnskey));
  }
  texts[kSigningAnchors] = absl::StrJoin(anchors, ",");
  return texts;
}

std::string DescribeSigning(const dns::SigningKeys& keys, absl::Time now) {
  return keys.zone_key && now < keys.expires
             ? "only queries with the DO bit (dig +dnssec) get signatures; these, and DNSKEY and "
               "NSEC records, are not shown here"
             : "answers are unsigned, because this agent has no valid key; see `pharos doctor`";
}

}  // namespace pharos::agent
