#include "cluster/raft/pending_requests.h"

#include "cluster/raft/peer_status.h"

namespace pharos::cluster {

void PendingRequests::AddWrite(uint64_t index, absl::StatusOr<uint64_t> result,
                               MonotonicTime deadline, Done done) {
  requests_.Set(next_id_, deadline, {std::move(done), std::move(result), false, index});
  by_index_.emplace(index, next_id_++);
}

void PendingRequests::AddRead(Read read, Done done) {
  if (reads_ >= kReadsMax) {
    return done(absl::ResourceExhaustedError("too many pending reads; try again"));
  }
  ++reads_;
  requests_.Set(next_id_, read.deadline, {std::move(done), uint64_t{0}, true});
  unasked_.emplace(next_id_++, read);
}

void PendingRequests::MarkAsked(uint64_t id) { asked_.insert(unasked_.extract(id)); }

void PendingRequests::AskAgain(uint64_t id) { unasked_.insert(asked_.extract(id)); }

std::optional<PendingRequests::Read> PendingRequests::TakeRead(uint64_t id) {
  AskAgain(id);
  const auto read = unasked_.extract(id);
  return read.empty() ? std::nullopt : std::optional(read.mapped());
}

// Any answer will do, also one to an earlier attempt: each was requested after the read began.
void PendingRequests::SetIndex(uint64_t id, uint64_t index) {
  const std::optional<Read> read = TakeRead(id);
  if (!read) return;
  if (read->from_peer) return Answer(*requests_.Take(id), index);
  Request& request = *requests_.Find(id);
  request.result = request.index = index;
  by_index_.emplace(index, id);
}

void PendingRequests::Fail(uint64_t id, const absl::Status& status) {
  if (TakeRead(id)) Answer(*requests_.Take(id), status);
}

void PendingRequests::OnApplied(uint64_t index) {
  while (!by_index_.empty() && by_index_.begin()->first <= index) {
    const Request request = *requests_.Take(by_index_.extract(by_index_.begin()).value().second);
    Answer(request, request.result);
  }
}

void PendingRequests::Answer(const Request& request, absl::StatusOr<uint64_t> result) {
  if (request.is_read) --reads_;
  request.done(std::move(result));
}

void PendingRequests::End(const std::vector<std::pair<uint64_t, Request>>& ended, bool is_closing) {
  // All are forgotten first, because a callback may call this object.
  for (const auto& [id, request] : ended) {
    TakeRead(id);
    by_index_.erase({request.index, id});
  }
  for (const auto& [id, request] : ended) {
    Answer(request, !request.is_read ? request.result : is_closing ? Stopping() : NoLeader());
  }
}

}  // namespace pharos::cluster
