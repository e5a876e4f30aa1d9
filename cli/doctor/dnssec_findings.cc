#include "cli/doctor/dnssec_findings.h"

#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "agent/dnssec/signing_status.h"
#include "base/log/fault.h"
#include "base/text/shell_word.h"

namespace pharos::agent {
namespace {

Finding JudgeSigningKeys(const Evidence& seen) {
  const auto expires = seen.signing.find(kSigningExpires);
  if (expires == seen.signing.end())
    return FindingOf(seen, FaultKind::kCannotSign, "it has not received DNSSEC keys yet");
  return {.name = "dnssec-keys",
          .what = absl::StrCat("The DNSSEC keys of this agent last until ", expires->second),
          .means = "Servers renew them daily. Without servers, the agent signs until then.",
          .mend = "pharos dnssec status",
          .is_note = true};
}

}  // namespace

void JudgeDnssec(const Evidence& seen, std::vector<Finding>& findings) {
  if (seen.signing.empty()) return;
  if (std::ranges::count(findings, "dnssec-keys", &Finding::name) == 0)
    findings.push_back(JudgeSigningKeys(seen));
  if (seen.signing.contains(kSigningTransfers)) {
    findings.push_back(
        {false, "dnssec-transfers", "This agent signs its answers and also transfers the zone",
         "Transfers are unsigned, so resolvers that trust this agent's keys reject the answers of "
         "secondaries. Sign either here or on the secondaries.",
         absl::StrCat("grep -r -e dnssec -e zone_transfer ", ShellPath(seen.config_path))});
  }
  if (!seen.protects_zone_key) {
    findings.push_back(
        {false, "dnssec-unprotected", "The DNSSEC zone key is not protected by ACLs and TLS",
         "Whoever can reach a server's port or read its traffic can get the key and forge answers.",
         "pharos setup secure"});
  }
}

}  // namespace pharos::agent
