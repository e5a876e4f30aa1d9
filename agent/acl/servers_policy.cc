#include "agent/acl/servers_policy.h"

#include "absl/strings/ascii.h"
#include "base/file.h"
#include "base/log.h"
#include "base/trouble.h"

namespace pharos::agent {
namespace {

constexpr size_t kPolicyFileBytesMax = 64;

std::string PolicyFileIn(const std::string& data_dir) { return data_dir + "/acl-policy"; }

}  // namespace

void LoadServersPolicy(const std::string& data_dir, acl::AccessControl& access) {
  if (data_dir.empty()) return;
  const std::string path = PolicyFileIn(data_dir);
  const absl::StatusOr<std::string> text = ReadFile(path, kPolicyFileBytesMax);
  if (absl::IsNotFound(text.status())) return;
  const std::optional<acl::Policy> policy =
      acl::ParsePolicy(std::string(absl::StripAsciiWhitespace(text.value_or(""))));
  if (!policy) {
    PHAROS_LOG(
        kWarn, "agent",
        "Cannot read %s; expected allow or deny. ACLs deny by default until a server is reached",
        path);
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
  if (data_dir.empty()) return;
  const std::string path = PolicyFileIn(data_dir);
  const std::string text = std::string(acl::PolicyWord(policy)) + "\n";
  const absl::StatusOr<std::string> stored = ReadFile(path, kPolicyFileBytesMax);
  absl::Status written;
  if (policy == acl::Policy::kOff) {
    if (!absl::IsNotFound(stored.status())) written = RemoveFile(path);
  } else if (stored.value_or("") != text) {
    written = ReplaceFile(path, text);
  }
  ReportTrouble("agent", "Cannot save the servers' ACL policy for the next start", written);
}

}  // namespace pharos::agent
