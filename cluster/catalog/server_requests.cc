#include "cluster/catalog/server_requests.h"

#include <algorithm>
#include <memory>

#include "base/status_macros.h"
#include "cluster/compat/log_version.h"
#include "cluster/raft/peer_status.h"
#include "net/grpc/grpc_status.h"

namespace pharos::cluster {
namespace {

// The server may wait for a leader as long as this agent does, and then still has to answer.
constexpr absl::Duration kCallSlack = absl::Seconds(1);

// An older server would pass on a field that it does not know. A newer one checks by itself.
absl::Status CheckServerReads(const peer::v1::Pulse& pulse, uint32_t log_version) {
  if (log_version <= std::max(pulse.log_version(), kLogVersionMin)) return absl::OkStatus();
  for (const peer::v1::Server& server : pulse.servers())
    RETURN_IF_ERROR(CheckReads(server, log_version));
  return CheckReads(peer::v1::Server(), log_version);
}

}  // namespace

template <typename Result, typename Request, typename Method, typename Done>
bool ServerRequests::Call(const Request& request, MonotonicTime deadline, Method method,
                          Done done) {
  struct State {
    std::shared_ptr<ServerLink::Server> server;
    grpc::ClientContext context;
    Result result;
    grpc::Status status;
  };
  const auto call = std::make_shared<State>();
  if (!parts_.calls.Begin(&call->context)) return false;
  call->server = parts_.link.server();
  if (deadline != MonotonicTime::InfiniteFuture()) {
    const absl::Duration left = std::max(deadline - MonotonicTime::Now(), absl::ZeroDuration());
    call->context.set_deadline(
        gpr_time_from_millis(absl::ToInt64Milliseconds(left + kCallSlack), GPR_TIMESPAN));
  }
  std::invoke(method, *call->server->stub, &call->context, request, parts_.loop.queue())
      ->Finish(&call->result, &call->status,
               net::CallLoop::Then([this, call, done = std::move(done)](bool) {
                 parts_.calls.End(&call->context);
                 done(net::ReplyOf(call->status, std::move(call->result)));
                 parts_.on_answer();
               }));
  return true;
}

void ServerRequests::Write(ProposalQueue::Proposal proposal) {
  waiting_.push_back({std::move(proposal), MonotonicTime::Now() + parts_.hold});
}

void ServerRequests::SendWrites(const peer::v1::Pulse& pulse) {
  while (!waiting_.empty() && calls_ < kCallsMax) {
    peer::v1::WriteRequest request;
    const auto batch = std::make_shared<std::vector<Waiting>>();
    for (size_t bytes = 0; !waiting_.empty() && batch->size() < kCallCommandsMax;
         waiting_.pop_front()) {
      const ProposalQueue::Proposal& next = waiting_.front().proposal;
      if (const absl::Status readable = CheckServerReads(pulse, LogVersionOf(next.command));
          !readable.ok()) {
        next.done(readable);
        continue;
      }
      bytes += next.command.ByteSizeLong();
      if (!batch->empty() && bytes > kCallBytesMax) break;
      *request.add_commands() = next.command;
      *request.add_authors() = next.author.value_or(acl::v1::Author());
      batch->push_back(std::move(waiting_.front()));
    }
    if (batch->empty()) return;
    const bool begun = Call<peer::v1::WriteResult>(
        request, std::ranges::max_element(*batch, {}, &Waiting::deadline)->deadline,
        &peer::v1::CatalogServer::Stub::AsyncWrite,
        [this, batch](const auto& result) { OnWritten(*batch, result); });
    if (!begun) {
      waiting_.insert(waiting_.begin(), batch->begin(), batch->end());
      return;
    }
    parts_.replica_counters.forwarded += batch->size();
    ++calls_;
  }
}

void ServerRequests::SendHeartbeatIfDue(const peer::v1::Pulse& pulse) {
  const MonotonicTime now = MonotonicTime::Now();
  if (now < NextHeartbeat(pulse)) return;
  heartbeat_at_ = now;
  // A deadline would wake gRPC's timer threads. The link cancels the calls to a silent server.
  Call<peer::v1::WriteResult>(peer::v1::WriteRequest(), MonotonicTime::InfiniteFuture(),
                              &peer::v1::CatalogServer::Stub::AsyncWrite, [](const auto&) {});
}

void ServerRequests::OnWritten(std::vector<Waiting>& batch,
                               const absl::StatusOr<peer::v1::WriteResult>& result) {
  --calls_;
  std::vector<Waiting> again;
  for (size_t i = 0; i < batch.size(); ++i) {
    CatalogAccess::Done& done = batch[i].proposal.done;
    if (!result.ok() || std::cmp_greater_equal(i, result->outcomes_size())) {
      ++parts_.counters.unknown_outcomes;
      done(absl::UnknownError(
          "lost the connection to the server handling the change; it may or may not be applied"));
      continue;
    }
    const auto& outcome = result->outcomes(static_cast<int>(i));
    const absl::Status status = FromProto(outcome.status());
    if (status.ok()) {
      pending_.AddWrite(outcome.index(), outcome.index(), batch[i].deadline + kCallSlack,
                        std::move(done));
    } else if (absl::IsUnavailable(status) && MonotonicTime::Now() < batch[i].deadline) {
      again.push_back(std::move(batch[i]));  // It had no effect.
    } else {
      done(status);
    }
  }
  waiting_.insert(waiting_.begin(), again.begin(), again.end());
}

void ServerRequests::OfferWaiting(const std::function<bool(const catalog::v1::Command&)>& take) {
  for (Waiting& each : waiting_) each.is_taken = each.is_taken || take(each.proposal.command);
}

void ServerRequests::Read(ReadMode mode, PendingRequests::Done done) {
  pending_.AddRead({mode, MonotonicTime::Now() + parts_.hold}, std::move(done));
}

void ServerRequests::SendReads() {
  for (const ReadMode mode : {ReadMode::kDefault, ReadMode::kConsistent}) {
    if (!reads_wait_for_tick_ && !asking_.contains(mode)) SendReads(mode);
  }
}

// One call serves all reads that wait now; those that come meanwhile share the next.
void ServerRequests::SendReads(ReadMode mode) {
  std::vector<uint64_t> ids;
  MonotonicTime deadline;
  for (const auto& [id, read] : pending_.unasked()) {
    if (read.mode != mode) continue;
    ids.push_back(id);
    deadline = read.deadline;
  }
  if (ids.empty()) return;
  peer::v1::ReadIndexRequest request;
  request.set_consistent(mode == ReadMode::kConsistent);
  const auto done = [this, mode, ids, stream = parts_.link.stream_number()](
                        const absl::StatusOr<peer::v1::ReadIndexResult>& result) {
    asking_.erase(mode);
    if (!result.ok() || result->status().code() != 0) {
      reads_wait_for_tick_ = true;
      for (const uint64_t id : ids) pending_.AskAgain(id);
      return;
    }
    if (mode == ReadMode::kConsistent && stream == parts_.link.stream_number()) {
      parts_.on_commit_index(result->index());
    }
    for (const uint64_t id : ids) pending_.SetIndex(id, result->index());
  };
  const auto ask = &peer::v1::CatalogServer::Stub::AsyncReadIndex;
  if (!Call<peer::v1::ReadIndexResult>(request, deadline, ask, done)) return;
  asking_.insert(mode);
  ++parts_.replica_counters.reads_asked;
  for (const uint64_t id : ids) pending_.MarkAsked(id);
}

void ServerRequests::Expire() {
  const MonotonicTime now = MonotonicTime::Now();
  reads_wait_for_tick_ = false;
  std::erase_if(waiting_, [now](const Waiting& each) {
    if (each.deadline <= now) each.proposal.done(NoLeader());
    return each.deadline <= now;
  });
  pending_.Expire(now);
}

void ServerRequests::Close() {
  for (const Waiting& each : std::exchange(waiting_, {})) each.proposal.done(Stopping());
  pending_.Close();
}

}  // namespace pharos::cluster
