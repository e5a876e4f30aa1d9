#include "cluster/raft/servers/known_servers.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "cluster/compat/old_agents.h"

namespace pharos::cluster {
namespace {

// How long a server counts as running after it was heard from.
constexpr uint64_t kAliveMs = 10'000;

}  // namespace

std::string EncodeServerAddress(const peer::v1::Server& server) {
  return absl::StrCat(server.name(), "\t", server.node_id(), "\t", server.address(), "\t",
                      server.raft_id());
}

peer::v1::Server DecodeServerAddress(uint64_t raft_id, const std::string& address) {
  peer::v1::Server server;
  server.set_raft_id(raft_id);
  const std::vector<std::string> parts = absl::StrSplit(address, '\t');
  server.set_name(parts[0]);
  if (parts.size() > 1) server.set_node_id(parts[1]);
  if (parts.size() > 2) server.set_address(parts[2]);
  return server;
}

void KnownServers::SetSelf(const peer::v1::Server& self) {
  known_.erase(std::exchange(self_, self.raft_id()));
  known_[self_].server = self;
}

void KnownServers::Learn(const peer::v1::Server& server, bool alive, uint64_t now_ms) {
  if (server.raft_id() == 0) return;
  if (!known_.contains(server.raft_id()) && known_.size() >= kServersMax) {
    if (!alive) return;
    // Servers that were replaced over the years make room.
    known_.erase(std::ranges::min_element(known_, {}, [this](const auto& each) {
      return std::pair(each.first == self_ || members_.contains(each.first), each.second.alive_ms);
    }));
  }
  // An observer has another ID each time.
  std::erase_if(known_, [&](const auto& each) {
    const peer::v1::Server& other = each.second.server;
    return alive && other.is_observer() && other.address() == server.address() &&
           each.first != self_;
  });
  Known& known = known_[server.raft_id()];
  if (alive || known.server.raft_id() == 0) known.server = server;
  if (alive) known.alive_ms = now_ms;
}

void KnownServers::SetMembers(const std::vector<RaftServer>& configuration) {
  std::set<uint64_t> members;
  for (const RaftServer& server : configuration) members.insert(server.id);
  for (const uint64_t id : std::exchange(members_, members)) {
    const auto known = known_.find(id);
    if (!members.contains(id) && known != known_.end()) known->second.alive_ms = 0;
  }
}

const peer::v1::Server* KnownServers::Find(uint64_t raft_id) const {
  const auto found = known_.find(raft_id);
  return found == known_.end() ? nullptr : &found->second.server;
}

std::vector<peer::v1::Server> KnownServers::All() const {
  std::vector<peer::v1::Server> servers;
  servers.reserve(known_.size());
  for (const auto& [id, known] : known_) servers.push_back(known.server);
  return servers;
}

std::vector<peer::v1::Server> KnownServers::AllButObservers() const {
  std::vector<peer::v1::Server> servers = All();
  std::erase_if(servers, [](const peer::v1::Server& server) { return server.is_observer(); });
  return servers;
}

std::vector<Candidate> KnownServers::Outsiders(uint64_t now_ms, bool too_old) const {
  std::vector<Candidate> candidates;
  for (const auto& [id, known] : known_) {
    if (members_.contains(id) || known.server.is_observer() || known.alive_ms == 0 ||
        now_ms - known.alive_ms >= kAliveMs ||
        IsBeforeOldestRelease(known.server.version()) != too_old) {
      continue;
    }
    candidates.push_back(
        {known.server, absl::Milliseconds(static_cast<int64_t>(now_ms - known.alive_ms))});
  }
  return candidates;
}

}  // namespace pharos::cluster
