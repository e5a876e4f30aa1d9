#include "cli/doctor/security_findings.h"

#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/text/shell_word.h"

namespace pharos::agent {

void JudgeCredentials(const Evidence& seen, std::vector<Finding>& findings) {
  for (const Evidence::File& file : seen.certificates) {
    findings.push_back({file.is_expired, "certificate", absl::StrCat(file.path, " ", file.error),
                        "Other agents reject this agent once the certificate has expired.",
                        absl::StrFormat("pharos tls cert create %s  # in the CA's directory",
                                        seen.server ? "-server" : "-client")});
  }
  for (const Evidence::File& file : seen.authorities) {
    findings.push_back(
        {file.is_expired, "certificate", absl::StrCat(file.path, " ", file.error),
         "Agents reject each other once their CA has expired.",
         "pharos tls ca create  # and see \"Renewing certificates\" in the security guide"});
  }
  for (const std::string& path : seen.unreadable) {
    findings.push_back({false, "unreadable",
                        absl::StrCat("The user ", seen.unit.user, " cannot read ", path),
                        "The agent cannot start or reload without this file.",
                        absl::StrCat("chown ", ShellWord(seen.unit.user), ": ", ShellPath(path),
                                     "  # and check the directories above it")});
  }
}

void JudgeSecurity(const Evidence& seen, std::vector<Finding>& findings) {
  if (!seen.permission_error.empty()) {
    findings.push_back(
        {false, "permission", absl::StrCat("Missing permission: ", seen.permission_error),
         "Rejected registrations do not appear in DNS. A service defined in a file uses its own "
         "`token`, or else acl.tokens.config_file_service_registration.",
         "pharos acl token create -service-identity NAME"});
  }
  for (const std::string& warning : seen.unenforced) {
    findings.push_back({false, "not-enforced", warning,
                        "This setting does not provide the protection it implies.",
                        absl::StrCat("pharos validate ", ShellPath(seen.config_path))});
  }
  findings.insert(findings.end(), seen.probed.begin(), seen.probed.end());
}

}  // namespace pharos::agent
