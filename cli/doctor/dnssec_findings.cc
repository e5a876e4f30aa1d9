#include "cli/doctor/dnssec_findings.h"

#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "agent/dnssec/signing_status.h"
#include "agent/expiry/credentials.h"

namespace pharos::agent {
namespace {

bool IsAboutOwnKeys(std::string_view trouble) {
  return trouble == kCannotSign || trouble.ends_with(kDnssecSignature);
}

Finding JudgeSigningKeys(const Evidence& seen) {
  const auto trouble = std::ranges::find_if(seen.troubles, IsAboutOwnKeys, &Evidence::File::path);
  const auto expires = seen.signing.find(kSigningExpires);
  if (trouble != seen.troubles.end() || expires == seen.signing.end()) {
    const bool is_explained = trouble != seen.troubles.end();
    return {!is_explained || !trouble->path.starts_with(kExpiresSoon), "dnssec-keys",
            is_explained ? absl::StrCat(trouble->path, ": ", trouble->error)
                         : "This agent has not received DNSSEC keys yet",
            "Without valid keys, answers are unsigned, and resolvers with a trust anchor reject "
            "them. The agent needs a server that has a leader and, with ACLs, TLS and dnssec = "
            "\"write\" in its agent token.",
            "pharos dnssec status; journalctl -u pharos -n 20"};
  }
  return {.name = "dnssec-keys",
          .what = absl::StrCat("The DNSSEC keys of this agent last until ", expires->second),
          .means = "Servers renew them daily. Without servers, the agent signs until then.",
          .mend = "pharos dnssec status",
          .is_note = true};
}

}  // namespace

bool IsAboutDnssec(std::string_view trouble) {
  return IsSigningFault(trouble) || trouble.ends_with(kDnssecSignature);
}

void JudgeDnssec(const Evidence& seen, std::vector<Finding>& findings) {
  for (const Evidence::File& trouble : seen.troubles) {
    const std::string what = absl::StrCat(trouble.path, ": ", trouble.error);
    if (trouble.path == kKeysRefused || trouble.path == kKeysDisputed) {
      findings.push_back({true, "dnssec-replacement", what,
                          "Agents sign with the keys that they have until those expire. Restore a "
                          "snapshot if resolvers trust those keys.",
                          "pharos snapshot restore FILE  # or: pharos dnssec confirm"});
    } else if (trouble.path == kSigningClockWrong) {
      findings.push_back({true, "dnssec-clock", what,
                          "If this agent's clock is the wrong one, its answers do not validate.",
                          "timedatectl  # here and on the servers"});
    }
  }
  if (seen.signing.empty()) return;
  findings.push_back(JudgeSigningKeys(seen));
  if (seen.signing.contains(kSigningTransfers)) {
    findings.push_back(
        {false, "dnssec-transfers", "This agent signs its answers and also transfers the zone",
         "Transfers are unsigned, so resolvers that trust this agent's keys reject the answers of "
         "secondaries. Sign either here or on the secondaries.",
         absl::StrCat("grep -r -e dnssec -e zone_transfer ", seen.config_path)});
  }
  if (!seen.protects_zone_key) {
    findings.push_back(
        {false, "dnssec-unprotected", "The DNSSEC zone key is not protected by ACLs and TLS",
         "Whoever can reach a server's port or read its traffic can get the key and forge answers.",
         "pharos setup secure"});
  }
}

}  // namespace pharos::agent
