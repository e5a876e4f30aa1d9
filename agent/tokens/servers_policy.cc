#include "agent/tokens/servers_policy.h"

#include "absl/strings/ascii.h"
#include "base/data_file.h"
#include "base/disk_writer.h"
#include "base/log.h"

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
  if (!file.is_stored()) return;
  const auto run = [file, policy] {
    if (policy == acl::Policy::kOff) {
      return absl::IsNotFound(file.Read().status()) ? absl::OkStatus() : file.Remove();
    }
    const std::string text = std::string(acl::PolicyWord(policy)) + "\n";
    return file.Read().value_or("") == text ? absl::OkStatus() : file.Write(text);
  };
  DiskWriter::Shared().Write(
      {.path = file.path(),
       .run = run,
       .fault = Fault(FaultKind::kNotSaved, "the servers' ACL policy for the next start")});
}

}  // namespace pharos::agent
