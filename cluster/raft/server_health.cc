#include "cluster/raft/server_health.h"

#include <algorithm>

#include "base/log/log.h"
#include "base/status_macros.h"
#include "base/text/utf8.h"
#include "cluster/compat/log_version.h"

namespace pharos::cluster {

std::optional<peer::v1::Server> ServerHealth::Find(uint64_t raft_id) const {
  if (const peer::v1::Server* known = known_.Find(raft_id)) return *known;
  for (const RaftServer& server : node_.engine.configuration()) {
    if (server.id == raft_id) return DecodeServerAddress(server.id, server.address);
  }
  return std::nullopt;
}

AutopilotOptions ServerHealth::options() const {
  const log::v1::Autopilot& ours = node_.state.autopilot();
  if (ours.modify_index() == 0) return node_.options.autopilot;
  AutopilotOptions options = FromProto(ours);
  options.dead_after = node_.options.autopilot.dead_after;
  return options;
}

absl::Status ServerHealth::CheckReads(uint32_t log_version) const {
  if (log_version <= kLogVersionMin) return absl::OkStatus();
  for (const RaftServer& server : node_.engine.configuration())
    RETURN_IF_ERROR(cluster::CheckReads(*Find(server.id), log_version));
  return absl::OkStatus();
}

AutopilotState ServerHealth::State() const {
  const RaftEngine& engine = node_.engine;
  AutopilotState state;
  state.known = node_.led_term != 0;
  for (const RaftServer& member : engine.configuration()) {
    AutopilotServer& server = state.servers.emplace_back();
    server.id = member.id;
    server.role = member.role;
    server.leader = member.id == engine.leader();
    server.server = *Find(member.id);
    const bool is_self = member.id == engine.id();
    progress_.Describe(is_self ? engine.last_index() : engine.match_index(member.id), node_.Now(),
                       server);
    if (!is_self) continue;
    server.last_index = engine.last_index();
    server.last_term = engine.term();
    server.last_contact = last_contact();
    server.is_stopping = node_.is_stopping;
    server.disk_fault = ToUtf8(std::string(engine.WhyNotStoring().message()));
  }
  if (state.known) {
    for (const Candidate& candidate : known_.Candidates(node_.Now().millis())) {
      state.joining.push_back(candidate.server.name());
    }
  }
  JudgeHealth(options(), state);
  if (!state.known) return state;
  complete_(state);
  SummarizeHealth(state);
  return state;
}

void ServerHealth::AskLeader(Done done) {
  const uint64_t leader = node_.engine.leader();
  if (node_.engine.is_leader() || leader == 0 || asked_.size() >= PendingRequests::kReadsMax) {
    return done(State());
  }
  peer::v1::Message message;
  message.mutable_autopilot()->set_id(node_.next_request_id);
  asked_.Set(node_.next_request_id++, node_.Now() + absl::Seconds(2), std::move(done));
  node_.host.SendTo(leader, std::move(message));
}

void ServerHealth::OnRequest(uint64_t from, uint64_t id) {
  if (!node_.engine.is_leader()) return;
  peer::v1::Message answer;
  *answer.mutable_autopilot_result() = ToProto(State());
  answer.mutable_autopilot_result()->set_id(id);
  node_.host.SendTo(from, std::move(answer));
}

void ServerHealth::OnResult(const peer::v1::AutopilotResult& result) {
  const std::optional<Done> done = asked_.Take(result.id());
  if (!done) return;
  AutopilotState state = FromProto(result);
  JudgeHealth(options(), state);
  (*done)(std::move(state));
}

void ServerHealth::Expire(MonotonicTime now) {
  for (const auto& [id, done] : asked_.TakeDue(now)) done(State());
}

void ServerHealth::OnLeadershipChanged() {
  progress_ = {};
  if (node_.led_term == 0) return OnLeaderHeard();
  for (const RaftServer& server : node_.engine.configuration())
    progress_.Reset(server.id, node_.Now());
}

void ServerHealth::OnAppendResult(uint64_t from, const peer::v1::Raft& message) {
  const peer::v1::AppendEntriesResult& result = message.append_entries_result();
  const uint64_t acknowledged = node_.engine.match_index(from);
  progress_.OnLog(from, std::nullopt, message.term());
  const bool denies = result.rejected() != 0 &&
                      std::min(result.rejected() - 1, result.last_log_index()) < acknowledged;
  if (!progress_.OnDenial(from, denies, node_.Now())) return;
  node_.engine.ForgetProgress(from);
  PHAROS_LOG(kError, "agent.server",
             "A server has lost entries that it had acknowledged, possibly because its disk was "
             "rolled back: server=%s had=%d has=%d. Sending them again",
             Find(from).value_or(peer::v1::Server()).name(), acknowledged, result.last_log_index());
}

}  // namespace pharos::cluster
