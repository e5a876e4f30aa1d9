#include "agent/pool/joined_cluster.h"

#include <algorithm>
#include <sstream>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "agent/pool/wan_watch.h"
#include "cluster/members/gossip_tags.h"

namespace pharos::agent {
namespace {

cluster::MemberJoin ParseJoinedTag(const gossip::Member& member) {
  if (member.status == gossip::MemberStatus::kLeft) return {};
  cluster::MemberJoin join;
  std::istringstream(member.Tag(cluster::kJoinedTag)) >> join.from >> join.to >> join.number;
  return join;
}

const gossip::Member* FindRunningServer(const std::map<std::string, gossip::Member>& members,
                                        const std::string& cluster_id) {
  if (cluster_id.empty()) return nullptr;
  for (const auto& [name, member] : members) {
    if (member.status == gossip::MemberStatus::kAlive && IsServer(member) &&
        member.Tag(cluster::kClusterIdTag) == cluster_id)
      return &member;
  }
  return nullptr;
}

}  // namespace

cluster::MemberJoin JoinOf(const gossip::MemberEvent& event) {
  if (event.kind == gossip::MemberEvent::Kind::kReap) return {};
  cluster::MemberJoin join = ParseJoinedTag(event.member);
  join.is_recent = event.kind == gossip::MemberEvent::Kind::kUpdate;
  return join;
}

std::string MakeJoinedTag(const gossip::Member& self, const std::string& from,
                          const std::string& to) {
  const cluster::MemberJoin last = ParseJoinedTag(self);
  // This agent has moved since its last command, but others of its former cluster may not have.
  const bool is_repeated = last.to == to && from == to;
  return absl::StrCat(is_repeated ? last.from : from, " ", to, " ", last.number + 1);
}

std::string FindJoinedCluster(const std::map<std::string, gossip::Member>& members,
                              const gossip::JoinedAddresses& addresses) {
  const auto joined = std::ranges::find_if(members, [&](const auto& each) {
    return each.second.status == gossip::MemberStatus::kAlive &&
           std::ranges::count(addresses, std::pair(each.second.address, true)) > 0;
  });
  if (joined == members.end()) return {};
  const std::string id = joined->second.Tag(cluster::kClusterIdTag);
  const bool has_choice = std::ranges::any_of(members, [&](const auto& each) {
    const std::string other = each.second.Tag(cluster::kClusterIdTag);
    return !other.empty() && other != id && each.second.Tag("dc") == joined->second.Tag("dc");
  });
  return has_choice && FindRunningServer(members, id) != nullptr ? id : "";
}

absl::Status CheckNoOtherClusterJoined(const std::map<std::string, gossip::Member>& members,
                                       const std::string& cluster_id) {
  for (const auto& [name, member] : members) {
    if (!member.tags.contains(cluster::kJoinedTag)) continue;
    const cluster::MemberJoin join = ParseJoinedTag(member);
    if (join.from != cluster_id || join.to == cluster_id) continue;
    if (const gossip::Member* const server = FindRunningServer(members, join.to)) {
      return absl::FailedPreconditionError(absl::StrFormat(
          "%s has joined the cluster of %s at %s, and client agents move there when their own "
          "servers stop answering. To take that back, run `pharos reload -restart` on %s",
          name, server->name, server->address.ip.ToString(), name));
    }
  }
  return absl::OkStatus();
}

}  // namespace pharos::agent
