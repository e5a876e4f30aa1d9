// The part of the engine that changes the configuration and transfers leadership.
#include <algorithm>
#include <utility>

#include "absl/strings/str_format.h"
#include "base/log/log.h"
#include "base/status_macros.h"
#include "cluster/raft/engine/raft_engine.h"
#include "cluster/raft/engine/raft_events.h"

namespace pharos::cluster {
namespace {

// A promotion holds up all other changes.
constexpr uint64_t kCatchUpMs = 5'000;
constexpr uint64_t kTransferRetryMs = 10'000;
// A leader with less free space gives way to a voter with more.
constexpr uint32_t kLeaderKilobytesMin = 2 * kFreeKilobytesMin;

absl::Status NoSuchServer(uint64_t id) {
  return absl::NotFoundError(absl::StrFormat("no server has ID %d", id));
}

}  // namespace

bool RaftEngine::change_pending() const {
  return promotion_.has_value() ||
         (is_leader() && log_.ConfigurationAt(UINT64_MAX).first > applied_index_);
}

absl::Status RaftEngine::CheckMayChange() const {
  if (!is_leader() || transferring()) return NotLeaderError();
  if (!change_pending()) return absl::OkStatus();
  return absl::FailedPreconditionError("a membership change is already in progress");
}

absl::Status RaftEngine::Add(uint64_t id, const std::string& address, Done done) {
  RETURN_IF_ERROR(CheckMayChange());
  std::vector<RaftServer> servers = configuration();
  servers.push_back({id, address, RaftRole::kSpare});
  const std::string encoded = EncodeConfiguration(servers);
  if (!DecodeConfiguration(encoded)) {
    return absl::AlreadyExistsError("a server with that ID or address is already a member");
  }
  return Submit(EntryType::kConfiguration, encoded, std::move(done));
}

absl::Status RaftEngine::Remove(uint64_t id, Done done) {
  RETURN_IF_ERROR(CheckMayChange());
  std::vector<RaftServer> servers = configuration();
  if (std::erase_if(servers, [id](const RaftServer& server) { return server.id == id; }) == 0) {
    return NoSuchServer(id);
  }
  const std::string encoded = EncodeConfiguration(servers);
  if (!DecodeConfiguration(encoded)) return absl::FailedPreconditionError("it is the only voter");
  return Submit(EntryType::kConfiguration, encoded, std::move(done));
}

absl::Status RaftEngine::Assign(uint64_t id, RaftRole role, Done done) {
  RETURN_IF_ERROR(CheckMayChange());
  if (std::ranges::count(log_.configuration(), id, &RaftServer::id) == 0) return NoSuchServer(id);
  if (role != RaftRole::kVoter || match_index(id) == last_index()) {
    return SubmitRole(id, role, std::move(done));
  }
  promotion_ = {id, last_index(), NowMs() + kCatchUpMs, std::move(done)};
  return absl::OkStatus();
}

absl::Status RaftEngine::SubmitRole(uint64_t id, RaftRole role, Done done) {
  std::vector<RaftServer> servers = configuration();
  std::ranges::find(servers, id, &RaftServer::id)->role = role;
  const std::string encoded = EncodeConfiguration(servers);
  if (!DecodeConfiguration(encoded)) return absl::FailedPreconditionError("it is the only voter");
  return Submit(EntryType::kConfiguration, encoded, std::move(done));
}

void RaftEngine::AdvancePromotion() {
  if (!promotion_) return;
  const bool has_caught_up = match_index(promotion_->id) >= promotion_->index;
  if (is_leader() && !has_caught_up && NowMs() < promotion_->deadline_ms) return;
  const Wait wait = *std::move(promotion_);
  promotion_.reset();
  if (!is_leader()) return wait.done(LeadershipLostError());
  if (!has_caught_up)
    return wait.done(absl::UnavailableError("the server did not catch up in time"));
  const absl::Status submitted = SubmitRole(wait.id, RaftRole::kVoter, wait.done);
  if (!submitted.ok()) wait.done(submitted);
}

absl::Status RaftEngine::Transfer(uint64_t id, Done done) {
  if (transfer_)
    return absl::FailedPreconditionError("a leadership transfer is already in progress");
  if (!is_leader()) return NotLeaderError();
  raft_event event = NewEvent(RAFT_TRANSFER);
  event.transfer.server_id = id;
  const int code = Step(event);
  if (code == RAFT_NOTFOUND) {
    return absl::FailedPreconditionError("there is no other voter to transfer leadership to");
  }
  if (code != 0) return absl::NotFoundError(absl::StrFormat("no other voter has ID %d", id));
  transfer_ = {id, 0, NowMs() + uint64_t{2} * options_.election_timeout_ms, std::move(done)};
  return absl::OkStatus();
}

void RaftEngine::AdvanceTransfer() {
  if (!transfer_ || transferring()) return;
  if (is_running() && leader() == 0 && NowMs() < transfer_->deadline_ms) return;
  const Done done = std::move(transfer_->done);
  transfer_.reset();
  done(is_leader() ? absl::UnavailableError("no server took over leadership") : absl::OkStatus());
}

size_t RaftEngine::CountVotersWith(uint32_t kilobytes) const {
  return std::ranges::count_if(log_.configuration(), [&](const RaftServer& server) {
    if (server.role != RaftRole::kVoter) return false;
    if (server.id == id()) return capacity() >= kilobytes;
    const auto reported = free_space_.find(server.id);
    return reported == free_space_.end() || reported->second.kilobytes >= kilobytes;
  });
}

// Also where one voter is down and another cannot store.
bool RaftEngine::is_commit_blocked() const {
  return applied_index_ < last_index() && NowMs() - committed_ms_ >= kWriteHangsMs &&
         CountVotersWith(1) < CountVotersWith(0);
}

absl::Status RaftEngine::CheckDisks(bool only_deletes) const {
  if (has_final_state_ || (is_leader() && is_only_voter() && !is_storing())) {
    return absl::ResourceExhaustedError(
        absl::StrFormat("the only server cannot write to its disk (%s); nothing was changed",
                        std::string(WhyNotStoring().message())));
  }
  if (!is_leader()) return absl::OkStatus();
  if (CountVotersWith(only_deletes ? 1 : kFreeKilobytesMin) <= CountVotersWith(0) / 2 ||
      is_commit_blocked()) {
    return absl::ResourceExhaustedError(
        "a majority of the servers have full disks or cannot write to them; nothing was changed");
  }
  if (log_.Bytes(log_.stored_index(), last_index()) <= kUnwrittenBytesMax) return absl::OkStatus();
  return absl::ResourceExhaustedError("the leader's disk is full or too slow; nothing was changed");
}

absl::Status RaftEngine::Admit(bool only_deletes) {
  absl::Status disks = CheckDisks(only_deletes);
  if (!disks.ok()) ++counters_.disk_full;
  return disks;
}

// If no other voter can do better, the leader stays: it still answers reads.
void RaftEngine::TransferIfDiskFails() {
  const uint64_t now = NowMs();
  if (!is_leader() || capacity() >= kLeaderKilobytesMin || transfer_ || now < transfer_retry_ms_)
    return;
  size_t votes = capacity() > 0 ? 1 : 0;
  uint64_t next = 0;
  uint32_t most = kLeaderKilobytesMin;
  for (const RaftServer& server : log_.configuration()) {
    const auto reported = free_space_.find(server.id);
    if (server.role != RaftRole::kVoter || reported == free_space_.end()) continue;
    const FreeSpace& space = reported->second;
    if (now - space.heard_ms >= options_.election_timeout_ms) continue;
    if (space.kilobytes > 0) ++votes;
    if (space.kilobytes < most) continue;
    next = server.id;
    most = space.kilobytes;
  }
  if (next == 0 || votes <= CountVotersWith(0) / 2) return;
  transfer_retry_ms_ = now + kTransferRetryMs;
  PHAROS_LOG(
      kWarn, "agent.raft",
      "The leader's disk is full or failing: transferring leadership to a server with free space");
  const auto report = [](const absl::Status& status) {
    if (status.ok()) return;
    PHAROS_LOG(kWarn, "agent.raft", "Leadership transfer failed: %s",
               std::string(status.message()));
  };
  report(Transfer(next, report));
}

}  // namespace pharos::cluster
