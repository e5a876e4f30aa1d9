#include "agent/tokens/stored_acls.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/ascii.h"
#include "base/files/read_error.h"
#include "base/log/log.h"
#include "base/mutex.h"
#include "base/storage/data_file.h"
#include "base/storage/disk_writer.h"

namespace pharos::agent {
namespace {

constexpr size_t kAclFileBytesMax = 512;

// Each policy file is absent while its policy is off.
constexpr char kServersPolicyFile[] = "acl-policy";
constexpr char kOwnPolicyFile[] = "acl-own-policy";

std::string WordIn(std::string_view text) {
  return std::string(absl::StripAsciiWhitespace(std::string(text)));
}

DataFile PolicyFileIn(const std::string& data_dir, const char* name) {
  const auto is_valid = [](std::string_view text) {
    return acl::ParsePolicy(WordIn(text)).has_value();
  };
  return {data_dir,
          name,
          {.bytes_max = kAclFileBytesMax, .is_valid = is_valid, .restore_if_missing = true}};
}

// It has an empty line unless this datacenter is a secondary.
DataFile PrimaryFileIn(const std::string& data_dir) {
  const auto is_valid = [](std::string_view text) {
    return text.ends_with('\n') && std::ranges::all_of(WordIn(text), [](unsigned char c) {
             return absl::ascii_isalnum(c) || c == '-' || c == '_';
           });
  };
  return {data_dir,
          "primary-datacenter",
          {.bytes_max = kAclFileBytesMax, .is_valid = is_valid, .restore_if_missing = true}};
}

// It exists if a client agent has had a DNS token.
DataFile DnsTokenMarkIn(const std::string& data_dir) {
  return {data_dir, "had-dns-token", {.bytes_max = kAclFileBytesMax}};
}

// A damaged file counts as the strictest policy.
acl::Policy PolicyIn(const DataFile& file, const absl::StatusOr<std::string>& text) {
  if (absl::IsNotFound(text.status())) return acl::Policy::kOff;
  const std::optional<acl::Policy> policy = acl::ParsePolicy(WordIn(text.value_or("")));
  if (!policy) {
    PHAROS_LOG(kWarn, "agent", "Cannot read %s; expected allow or deny. ACLs deny by default",
               file.path());
  }
  return policy.value_or(acl::Policy::kDeny);
}

// Without a `word`, the file is removed.
void StoreWord(const DataFile& file, std::optional<std::string> word) {
  const auto run = [file, word = std::move(word)] {
    const absl::StatusOr<std::string> before = file.Read();
    // The agent may know nothing only because it could not read this file.
    if (IsUnreadable(before.status()) && word.value_or("").empty()) return absl::OkStatus();
    if (!word) return absl::IsNotFound(before.status()) ? absl::OkStatus() : file.Remove();
    return before.value_or("") == *word + "\n" ? absl::OkStatus() : file.Write(*word + "\n");
  };
  DiskWriter::Shared().Write(
      {.path = file.path(),
       .run = run,
       .fault = Fault(FaultKind::kNotSaved, "the ACL settings for the next start")});
}

void StorePolicy(const DataFile& file, acl::Policy policy) {
  StoreWord(file, policy == acl::Policy::kOff
                      ? std::nullopt
                      : std::optional(std::string(acl::PolicyWord(policy))));
}

}  // namespace

bool LoadStoredAcls(const std::string& data_dir, acl::AccessControl& access) {
  const DataFile own_file = PolicyFileIn(data_dir, kOwnPolicyFile);
  const absl::StatusOr<std::string> own_text = own_file.Read();
  // A failed disk also hides the catalog. The server then gets both from the other servers.
  const acl::Policy own = access.options().is_server && !IsUnreadable(own_text.status())
                              ? PolicyIn(own_file, own_text)
                              : acl::Policy::kOff;
  access.RememberPolicy(own);
  if (access.options().follows_servers) {
    const DataFile file = PolicyFileIn(data_dir, kServersPolicyFile);
    // A policy that was the server's own is replaced by a stated one.
    if (const acl::Policy servers = PolicyIn(file, file.Read()); servers > own)
      access.SetServersPolicy(servers);
  }
  if (DnsTokenMarkIn(data_dir).Read().ok()) access.ExpectDnsToken();
  const absl::StatusOr<std::string> primary = PrimaryFileIn(data_dir).Read();
  if (access.known_primary().empty()) access.SetKnownPrimary(WordIn(primary.value_or("")));
  return primary.ok();
}

void StoreAcls(const std::string& data_dir, const acl::AccessControl& access) {
  if (data_dir.empty()) return;
  // Of two calls, the later one must queue its writes last.
  static Mutex& mutex = *new Mutex;
  const MutexLock lock(mutex);
  using enum acl::Policy;
  const acl::Policy own = access.own_policy();
  // The servers' policy includes every policy that applies without being configured.
  StorePolicy(PolicyFileIn(data_dir, kServersPolicyFile),
              std::max(access.servers_policy().value_or(kOff),
                       own > access.configured_policy() ? own : kOff));
  StorePolicy(PolicyFileIn(data_dir, kOwnPolicyFile), access.options().is_server ? own : kOff);
  if (!access.options().is_server && !access.own_token(acl::OwnToken::kDns).empty())
    StoreWord(DnsTokenMarkIn(data_dir), "yes");
  const std::string primary = access.known_primary();
  StoreWord(PrimaryFileIn(data_dir), primary == access.options().datacenter ? "" : primary);
}

void TakeServersAcls(acl::Policy policy, const std::string& primary, const std::string& data_dir,
                     acl::AccessControl& access) {
  const acl::Policy before = access.policy();
  access.SetKnownPrimary(primary);
  access.SetServersPolicy(policy);
  if (access.policy() != before) {
    PHAROS_LOG(kWarn, "agent", "Using the servers' ACL policy: policy=%s before=%s",
               acl::PolicyWord(access.policy()), acl::PolicyWord(before));
  }
  StoreAcls(data_dir, access);
}

}  // namespace pharos::agent
