#include "cluster/raft/servers/autopilot.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_format.h"

namespace pharos::cluster {
namespace {

constexpr absl::Duration kBehindMax = absl::Seconds(5);
// The leader hears from each server several times a second.
constexpr absl::Duration kSilentAfter = absl::Seconds(2);

std::string WhyUnhealthy(const AutopilotServer& server) {
  const bool needs_vote = server.server.storage() != peer::v1::Server::STORAGE_MEMORY;
  if (server.healthy)
    return needs_vote && server.role != RaftRole::kVoter ? "is not a voter yet" : "";
  if (!IsSilent(server) && !server.disk_fault.empty())
    return "cannot store its log: " + server.disk_fault;
  if (IsSilent(server) || server.last_term == 0) return "does not answer the leader";
  if (server.is_stopping) return "is stopping";
  if (server.trails || server.behind_for > kBehindMax) return "has not caught up";
  return "answers slowly or is outside the gossip pool";
}

}  // namespace

log::v1::Autopilot ToProto(const AutopilotOptions& options) {
  log::v1::Autopilot proto;
  proto.set_cleanup_dead_servers(options.cleanup_dead_servers);
  proto.set_last_contact_threshold_ms(absl::ToInt64Milliseconds(options.last_contact_threshold));
  proto.set_max_trailing_logs(options.max_trailing_logs);
  proto.set_min_quorum(options.min_quorum);
  proto.set_server_stabilization_ms(absl::ToInt64Milliseconds(options.server_stabilization_time));
  proto.set_redundancy_zone_tag(options.redundancy_zone_tag);
  proto.set_upgrade_version_tag(options.upgrade_version_tag);
  proto.set_disable_upgrade_migration(options.disable_upgrade_migration);
  return proto;
}

AutopilotOptions FromProto(const log::v1::Autopilot& proto) {
  AutopilotOptions options;
  options.cleanup_dead_servers = proto.cleanup_dead_servers();
  options.last_contact_threshold = absl::Milliseconds(proto.last_contact_threshold_ms());
  options.max_trailing_logs = proto.max_trailing_logs();
  options.min_quorum = proto.min_quorum();
  options.server_stabilization_time = absl::Milliseconds(proto.server_stabilization_ms());
  options.redundancy_zone_tag = proto.redundancy_zone_tag();
  options.upgrade_version_tag = proto.upgrade_version_tag();
  options.disable_upgrade_migration = proto.disable_upgrade_migration();
  return options;
}

peer::v1::AutopilotResult ToProto(const AutopilotState& state) {
  peer::v1::AutopilotResult result;
  for (const AutopilotServer& server : state.servers) {
    auto& member = *result.add_members();
    *member.mutable_server() = server.server;
    member.mutable_server()->set_raft_id(server.id);
    member.set_role(static_cast<int>(server.role));
    member.set_leader(server.leader);
    member.set_last_contact_ms(absl::ToInt64Milliseconds(server.last_contact));
    member.set_last_index(server.last_index);
    member.set_last_term(server.last_term);
    member.set_behind_ms(absl::ToInt64Milliseconds(server.behind_for));
    member.set_disk_fault(server.disk_fault);
    member.set_is_stopping(server.is_stopping);
    member.set_stable_ms(absl::ToInt64Milliseconds(server.stable_for));
  }
  result.mutable_joining()->Assign(state.joining.begin(), state.joining.end());
  result.mutable_faults()->Assign(state.faults.begin(), state.faults.end());
  result.set_replacement(state.replacement);
  return result;
}

AutopilotState FromProto(const peer::v1::AutopilotResult& result) {
  AutopilotState state;
  state.known = true;
  state.joining.assign(result.joining().begin(), result.joining().end());
  state.faults.assign(result.faults().begin(), result.faults().end());
  state.replacement = result.replacement();
  for (const auto& member : result.members()) {
    AutopilotServer server;
    server.id = member.server().raft_id();
    server.role = member.role() == static_cast<int>(RaftRole::kVoter)     ? RaftRole::kVoter
                  : member.role() == static_cast<int>(RaftRole::kStandby) ? RaftRole::kStandby
                                                                          : RaftRole::kSpare;
    server.leader = member.leader();
    server.server = member.server();
    server.last_contact = absl::Milliseconds(member.last_contact_ms());
    server.last_index = member.last_index();
    server.last_term = member.last_term();
    server.behind_for = absl::Milliseconds(member.behind_ms());
    server.disk_fault = member.disk_fault();
    server.is_stopping = member.is_stopping();
    server.stable_for = absl::Milliseconds(member.stable_ms());
    state.servers.push_back(std::move(server));
  }
  return state;
}

bool IsSilent(const AutopilotServer& server) {
  return !server.leader && server.last_contact >= kSilentAfter;
}

void JudgeHealth(const AutopilotOptions& options, AutopilotState& state) {
  const auto leader = std::ranges::find_if(state.servers, &AutopilotServer::leader);
  const uint64_t last_index = leader == state.servers.end() ? 0 : leader->last_index;
  for (AutopilotServer& server : state.servers) {
    server.trails = server.last_index + options.max_trailing_logs < last_index;
    server.healthy = state.known && server.disk_fault.empty() && !server.is_stopping &&
                     (server.leader || (server.last_term != 0 &&
                                        server.last_contact <= options.last_contact_threshold &&
                                        server.behind_for <= kBehindMax && !server.trails));
  }
  SummarizeHealth(state);
}

void SummarizeHealth(AutopilotState& state) {
  int voters = 0, healthy_voters = 0;
  for (const AutopilotServer& server : state.servers) {
    if (server.role != RaftRole::kVoter) continue;
    ++voters;
    if (server.healthy) ++healthy_voters;
  }
  state.healthy = WhyUnhealthy(state).empty();
  state.failure_tolerance = std::max(0, healthy_voters - (voters / 2 + 1));
}

std::vector<std::string> WhyUnhealthy(const AutopilotState& state) {
  if (!state.known) return {"this server has no contact with a leader"};
  std::vector<std::string> reasons = state.faults;
  for (const AutopilotServer& server : state.servers) {
    if (const std::string why = WhyUnhealthy(server); !why.empty()) {
      reasons.push_back(absl::StrFormat("server %s %s", server.server.name(), why));
    }
  }
  for (const std::string& name : state.joining) {
    reasons.push_back(absl::StrFormat("server %s is waiting to be added", name));
  }
  return reasons;
}

}  // namespace pharos::cluster
