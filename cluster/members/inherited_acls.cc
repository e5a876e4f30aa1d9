#include "cluster/members/inherited_acls.h"

#include <algorithm>

#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "cluster/members/gossip_tags.h"

namespace pharos::cluster {

void InheritedAcls::OnMember(const gossip::MemberEvent& event) {
  const MutexLock lock(mutex_);
  has_acls_.erase(event.member.name);
  if (event.kind != gossip::MemberEvent::Kind::kReap && event.member.Tag(kServerTag) == "1")
    has_acls_[event.member.name] = event.member.Tag("acls") == "1";
}

std::optional<acl::Policy> InheritedAcls::PolicyOf(const peer::v1::Server& server,
                                                   std::optional<acl::Policy> if_enabled) const {
  // A policy of a later version is taken for the strictest.
  if (!server.acl_policy().empty())
    return acl::ParsePolicy(server.acl_policy()).value_or(acl::Policy::kDeny);
  const MutexLock lock(mutex_);
  const auto found = has_acls_.find(server.name());
  if (found == has_acls_.end()) return std::nullopt;
  return found->second ? if_enabled : acl::Policy::kOff;
}

acl::Policy InheritedAcls::Next(const peer::v1::Server& self, acl::Policy before, bool is_joining,
                                const Servers& servers) const {
  using enum acl::Policy;
  using peer::v1::Server;
  const acl::Policy own = acl::ParsePolicy(self.acl_policy()).value_or(kOff);
  const std::optional<acl::Policy> if_enabled =
      own == kOff && before == kOff ? std::optional(kDeny) : std::nullopt;
  acl::Policy next = is_joining ? before : kOff;
  for (const Server& server : servers) {
    // Beside servers with disks, a -dev agent is like a client agent.
    const bool may_rise = is_joining || (self.storage() == Server::STORAGE_MEMORY &&
                                         server.storage() == Server::STORAGE_DISK);
    const acl::Policy theirs = PolicyOf(server, if_enabled).value_or(before);
    next = std::max(next, may_rise ? theirs : std::min(theirs, before));
  }
  return next > own ? next : kOff;
}

absl::Status InheritedAcls::CheckAgree(const Servers& servers) const {
  acl::Policy strictest = acl::Policy::kOff;
  for (const peer::v1::Server& server : servers)
    strictest = std::max(strictest, PolicyOf(server, acl::Policy::kAllow).value_or(strictest));
  std::vector<std::string> weaker;
  for (const peer::v1::Server& server : servers) {
    const acl::Policy policy = PolicyOf(server, std::nullopt).value_or(strictest);
    if (policy == strictest) continue;
    weaker.push_back(absl::StrFormat(
        "%s at %s %s", server.name(), server.address(),
        policy == acl::Policy::kOff ? "lacks acl.enabled" : "lacks acl.default_policy = \"deny\""));
  }
  return weaker.empty() ? absl::OkStatus()
                        : absl::FailedPreconditionError(absl::StrJoin(weaker, "; "));
}

}  // namespace pharos::cluster
