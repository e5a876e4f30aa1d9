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

const peer::v1::Server* InheritedAcls::NextToAsk(const Servers& servers, MonotonicTime now) {
  constexpr absl::Duration kAskAgainAfter = absl::Seconds(30);
  if (is_asking_) return nullptr;
  std::erase_if(asked_, [&](const auto& each) {
    return std::ranges::count(servers, each.first, &peer::v1::Server::raft_id) == 0;
  });
  for (const peer::v1::Server& server : servers) {
    if (server.started_unix_ms() == 0 || PolicyOf(server, std::nullopt)) continue;
    Asked& asked = asked_[server.raft_id()];
    if (now - asked.at < kAskAgainAfter) continue;
    asked = {server.started_unix_ms(), now, std::nullopt};
    is_asking_ = true;
    return &server;
  }
  return nullptr;
}

void InheritedAcls::OnAsked(const peer::v1::Server& server, std::optional<acl::Policy> policy) {
  is_asking_ = false;
  asked_[server.raft_id()].policy = policy;
}

std::optional<acl::Policy> InheritedAcls::PolicyOf(const peer::v1::Server& server,
                                                   std::optional<acl::Policy> if_enabled) const {
  // A policy of a later version is taken for the strictest.
  if (!server.acl_policy().empty())
    return acl::ParsePolicy(server.acl_policy()).value_or(acl::Policy::kDeny);
  const auto asked = asked_.find(server.raft_id());
  if (asked != asked_.end() && asked->second.policy &&
      asked->second.started_unix_ms == server.started_unix_ms())
    return asked->second.policy;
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
  const bool has_disks = std::ranges::any_of(servers, [&self](const Server& server) {
    return server.raft_id() != self.raft_id() && server.storage() == Server::STORAGE_DISK;
  });
  acl::Policy next = is_joining ? before : kOff;
  for (const Server& server : servers) {
    // Beside servers with disks, a -dev agent is like a client agent.
    if (has_disks && server.storage() == Server::STORAGE_MEMORY) continue;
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
