#include "agent/tokens/servers_policy.h"

#include "absl/strings/ascii.h"
#include "base/data_file.h"
#include "base/log.h"
#include "base/trouble.h"

namespace pharos::agent {
namespace {

constexpr size_t kPolicyFileBytesMax = 64;

std::optional<acl::Policy> ParsePolicyFile(std::string_view text) {
  return acl::ParsePolicy(std::string(absl::StripAsciiWhitespace(std::string(text))));
}

DataFile PolicyFileIn(const std::string& data_dir) {
  const auto is_valid = [](std::string_view text) { return ParsePolicyFile(text).has_value(); };
  return {data_dir,
          "acl-policy",
          {.bytes_max = kPolicyFileBytesMax, .is_valid = is_valid, .restore_if_missing = true}};
}

}  // namespace

void LoadServersPolicy(const std::string& data_dir, acl::AccessControl& access) {
  const DataFile file = PolicyFileIn(data_dir);
  const absl::StatusOr<std::string> text = file.Read();
  if (absl::IsNotFound(text.status())) return;
  const std::optional<acl::Policy> policy = ParsePolicyFile(text.value_or(""));
  if (!policy) {
    PHAROS_LOG(
        kWarn, "agent",
        "Cannot read %s; expected allow or deny. ACLs deny by default until a server is reached",
        file.path());
  }
  access.SetServersPolicy(policy.value_or(acl::Policy::kDeny));
}

void TakeServersPolicy(acl::Policy policy, const std::string& data_dir,
                       acl::AccessControl& access) {
  const acl::Policy before = access.policy();
  access.SetServersPolicy(policy);
  if (access.policy() != before) {
    PHAROS_LOG(kWarn, "agent", "Using the servers' ACL policy: policy=%s before=%s",
               acl::PolicyWord(access.policy()), acl::PolicyWord(before));
  }
  const DataFile file = PolicyFileIn(data_dir);
  const std::string text = std::string(acl::PolicyWord(policy)) + "\n";
  const absl::StatusOr<std::string> stored = file.Read();
  absl::Status written;
  if (policy == acl::Policy::kOff) {
    if (!absl::IsNotFound(stored.status())) written = file.Remove();
  } else if (stored.value_or("") != text) {
    written = file.Write(text);
  }
  ReportTrouble("agent", "Cannot save the servers' ACL policy for the next start", written);
}

}  // namespace pharos::agent
