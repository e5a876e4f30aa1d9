#include "cluster/raft/commit_feed.h"

#include <utility>

namespace pharos::cluster {
namespace {

constexpr absl::Duration kReaderForgottenAfter = absl::Seconds(10);

}  // namespace

void CommitFeed::Pump() {
  if (node_.engine.needs_feed() && node_.Now() >= ask_at_) Ask();
  for (auto& [id, reader] : readers_) {
    // One that waits for a snapshot gets no entries.
    if (reader.request && reader.request->after() != 0 &&
        reader.request->after() < node_.engine.last_applied() &&
        reader.request->after() + 1 >= node_.engine.log().first_index()) {
      Answer(id, reader);
    }
  }
}

void CommitFeed::Tick() {
  std::erase_if(readers_, [this](const auto& each) {
    return !node_.engine.is_leader() || node_.Now() - each.second.heard > kReaderForgottenAfter;
  });
  for (auto& [id, reader] : readers_) {
    if (reader.request) Answer(id, reader);
  }
}

// Only the leader answers, so all are asked while it is not known.
void CommitFeed::Ask() {
  ask_at_ = node_.Now() + node_.election_timeout();
  peer::v1::Message message;
  message.mutable_feed()->set_id(request_id_ = node_.next_request_id++);
  message.mutable_feed()->set_after(node_.engine.last_applied());
  const uint64_t leader = node_.engine.leader();
  for (const peer::v1::Server& server : known_.All()) {
    if (server.raft_id() != node_.engine.id() && (leader == 0 || leader == server.raft_id())) {
      node_.host.SendTo(server.raft_id(), message);
    }
  }
}

void CommitFeed::OnResult(uint64_t from, const peer::v1::FeedResult& result) {
  if (!node_.engine.needs_feed()) return;
  node_.engine.ApplyFeed(from, result);
  lag_.SetBlocked(result.is_blocked());
  lag_.OnCommit(result.commit(), node_.Now());
  if (result.id() == request_id_) ask_at_ = node_.Now();
}

void CommitFeed::OnRequest(uint64_t from, const peer::v1::FeedRequest& request) {
  if (!node_.is_ready_leader() ||
      (readers_.size() >= KnownServers::kServersMax && !readers_.contains(from)))
    return;
  Reader& reader = readers_[from];
  reader.request = request;
  reader.heard = node_.Now();
  if (request.after() != 0) {
    reader.snapshot_index_min = 0;
  } else if (reader.snapshot_index_min == 0) {
    reader.snapshot_index_min = node_.engine.last_applied();
  }
}

std::vector<uint64_t> CommitFeed::Readers() const {
  std::vector<uint64_t> ids;
  ids.reserve(readers_.size());
  for (const auto& [id, reader] : readers_) ids.push_back(id);
  return ids;
}

void CommitFeed::Answer(uint64_t to, Reader& reader) {
  const peer::v1::FeedRequest request = *std::exchange(reader.request, std::nullopt);
  if (!node_.engine.is_leader()) return;
  peer::v1::Message message;
  peer::v1::FeedResult& result = *message.mutable_feed_result();
  result.set_id(request.id());
  result.set_after(request.after());
  node_.engine.FillFeed(to, reader.snapshot_index_min, result);
  node_.host.SendTo(to, std::move(message));
}

}  // namespace pharos::cluster
