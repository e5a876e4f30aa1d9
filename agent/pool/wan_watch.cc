#include "agent/pool/wan_watch.h"

#include <algorithm>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/strip.h"
#include "cluster/members/gossip_tags.h"

namespace pharos::agent {
namespace {

using gossip::Member;
using gossip::MemberStatus;

bool Lives(const Members& members, const std::string& name) {
  const auto found = members.find(name);
  return found != members.end() && found->second.status == MemberStatus::kAlive;
}

}  // namespace

bool IsServer(const Member& member) {
  return member.Tag(cluster::kRoleTag) == cluster::kRole && member.Tag(cluster::kServerTag) == "1";
}

std::vector<std::string> FindMissingInWan(const PoolsView& pools) {
  std::vector<std::string> missing;
  for (const auto& [name, member] : pools.lan) {
    if (member.status != MemberStatus::kAlive || !IsServer(member)) continue;
    const std::string wan_name = absl::StrCat(name, ".", pools.datacenter);
    uint32_t port = 0;
    if (Lives(pools.wan, wan_name) || !absl::SimpleAtoi(member.Tag("wan_join_port"), &port) ||
        port > 65535) {
      continue;
    }
    const SocketAddress address{member.address.ip, static_cast<uint16_t>(port)};
    missing.push_back(absl::StrCat(wan_name, "/", address.ToString()));
  }
  return missing;
}

std::vector<std::string> NamesakeWatch::Watch(const PoolsView& pools, MonotonicTime now) {
  std::vector<std::string> lines;
  std::map<std::string, MonotonicTime> strangers;
  const std::string ending = absl::StrCat(".", pools.datacenter);
  const auto self = pools.wan.find(pools.node_name + ending);
  for (const auto& [wan_name, member] : pools.wan) {
    if (member.status != MemberStatus::kAlive || member.Tag("dc") != pools.datacenter) continue;
    const std::string name(absl::StripSuffix(wan_name, ending));
    const auto here = pools.lan.find(name);
    // One of ours that failed here a moment ago is alive there for a little longer.
    if (here != pools.lan.end() && here->second.Tag("id") == member.Tag("id")) continue;
    // So is the former self of one that was renamed.
    if (std::ranges::any_of(pools.wan, [&former = member](const auto& each) {
          return &each.second != &former && each.second.address == former.address &&
                 each.second.Tag("id") == former.Tag("id");
        }))
      continue;
    const auto before = strangers_.find(wan_name);
    strangers[wan_name] = before == strangers_.end() ? now : before->second;
    if (now - strangers[wan_name] < kPatience) continue;
    lines.push_back(absl::StrFormat(
        "server %s at %s is also in %s, but is not in the LAN pool of this server, %s at %s. Other "
        "datacenters use only one of the two. Rename one cluster (datacenter) or join them "
        "(retry_join). If you have just replaced that server, this ends within a few minutes",
        name, member.address.ToString(), pools.datacenter, pools.node_name,
        self == pools.wan.end() ? "" : self->second.address.ToString()));
  }
  strangers_ = std::move(strangers);
  return lines;
}

}  // namespace pharos::agent
