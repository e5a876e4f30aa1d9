// The part of the engine that takes, sends, installs and restores snapshots.
#include <algorithm>
#include <atomic>
#include <utility>

#include "base/check.h"
#include "base/files/disk_room.h"
#include "base/log/fault.h"
#include "base/status_macros.h"
#include "cluster/raft/engine/message_checks.h"
#include "cluster/raft/engine/raft_engine.h"
#include "cluster/raft/engine/raft_events.h"
#include "cluster/raft/state/image_file.h"

namespace pharos::cluster {
namespace {

// Writes and syncs a temporary file.
absl::StatusOr<std::shared_ptr<Blob>> WriteImage(const ByteSource& image,
                                                 const std::string& directory) {
  ASSIGN_OR_RETURN(std::shared_ptr<Blob> file, Blob::Temporary(directory));
  RETURN_IF_ERROR(image(file->sink()));
  RETURN_IF_ERROR(file->Sync());
  return file;
}

// Null if it cannot be written, or would leave too little space for the next snapshot.
std::shared_ptr<Blob> CopyImage(const Blob& image, const std::string& directory,
                                const std::atomic<bool>& is_cancelled) {
  if (FreeDiskBytes(directory).value_or(UINT64_MAX) <
      3 * image.size() + uint64_t{kFreeKilobytesMin} * 3 * 1024)
    return nullptr;
  return WriteImage(Cancellable(image.source(), is_cancelled), directory).value_or(nullptr);
}

}  // namespace

absl::Status RaftEngine::RestoreAtStart() {
  if (log_.snapshot() == nullptr) return absl::OkStatus();
  applied_index_ = snapshot_index();
  if (is_only_voter() && log_.snapshot()->copy == nullptr && !disk_.directory().empty())
    snapshots_.Repeat();
  if (last_applied() >= applied_index_) return absl::OkStatus();
  {
    std::vector<std::shared_ptr<const std::string>> owners;
    std::vector<StoredEntry> earlier;
    for (uint64_t index = applied_index_;
         index >= log_.first_index() &&
         log_.Bytes(index, applied_index_) < EarlierEntries::kBytesMax;
         --index) {
      if (log_.at(index).type != EntryType::kCommand) continue;
      ASSIGN_OR_RETURN(owners.emplace_back(), Read(index));
      earlier.push_back({index, AsOctets(*owners.back())});
    }
    std::ranges::reverse(earlier);
    host_.OnEarlierEntries(earlier);
  }
  return RestoreState({snapshot_index(), log_.snapshot()->term}, *log_.snapshot()->image);
}

absl::Status RaftEngine::RestoreState(Position position, const Blob& image) {
  if (position.index <= last_applied()) return absl::OkStatus();
  const absl::Status restored = host_.Restore(image);
  if (restored.ok()) {
    state_ = position;
    is_state_distrusted_ = false;
  } else if (absl::IsUnavailable(restored)) {
    DistrustState();  // It may have been replaced in part.
  }
  return restored;
}

void RaftEngine::MaybeTakeSnapshot() {
  if (is_taking_snapshot_) return;
  const bool is_wanted = snapshots_.TakeRequest();
  if (!is_running() || is_installing_ || applied_index_ == 0 || last_applied() != applied_index_)
    return;
  if (!snapshots_.IsDue(applied_index_, is_wanted, is_storing() ? disk_.free_bytes() : 0, Now()))
    return;
  ByteSource image = host_.TakeImage();
  if (image == nullptr) return;
  const auto& [configuration_index, servers] = log_.ConfigurationAt(applied_index_);
  const auto snapshot = std::make_shared<RaftSnapshot>(
      RaftSnapshot{applied_index_, log_.TermAt(applied_index_), EncodeConfiguration(servers),
                   configuration_index, nullptr});
  const auto status = std::make_shared<absl::Status>();
  // No other server could replace a damaged one.
  const bool copies = is_only_voter() && !disk_.directory().empty();
  const auto write = [this, snapshot, copies,
                      directory = disk_.directory()](const ByteSource& source) {
    ASSIGN_OR_RETURN(snapshot->image, WriteImage(source, directory));
    if (copies) snapshot->copy = CopyImage(*snapshot->image, directory, is_closing_);
    return absl::OkStatus();
  };
  is_taking_snapshot_ = true;
  host_.RunElsewhere(
      // The source pins the state, so it is destroyed as soon as it has run.
      [status, write, source = Cancellable(std::move(image), is_closing_)]() mutable {
        *status = write(std::exchange(source, nullptr));
      },
      [this, snapshot, status] { OnSnapshotTaken(snapshot, *status); });
}

void RaftEngine::OnSnapshotTaken(const std::shared_ptr<RaftSnapshot>& snapshot,
                                 const absl::Status& status) {
  is_taking_snapshot_ = false;
  if (!is_running()) return MaybeClose();
  snapshots_.OnTaken(status.ok(), Now());
  ReportFault(FaultKind::kSnapshotNotWritten, status);
  if (!status.ok()) {
    ++counters_.snapshots_failed;
    return BeginWrite();
  }
  ++counters_.snapshots_taken;
  const uint64_t index = snapshot->index;
  uint64_t through = log_.first_index() - 1;
  if (index > snapshot_index()) {
    through = snapshots_.CompactThrough(*snapshot, disk_.free_bytes());
    raft_event event = NewEvent(RAFT_SNAPSHOT);
    event.snapshot = {MetadataOf(*snapshot), static_cast<unsigned>(index - through)};
    CHECK(Step(event) == 0);
  }
  log_.Compact(snapshot, through);
  BeginWrite();
}

void RaftEngine::SendSnapshot(uint64_t to) {
  if (!log_.is_vote_stored() || snapshots_.is_damaged() || NowMs() < next_snapshot_ms_[to]) return;
  next_snapshot_ms_[to] = UINT64_MAX;
  ++counters_.snapshots_sent;
  const RaftSnapshot& snapshot = *log_.snapshot();
  peer::v1::InstallSnapshot info;
  info.set_term(term());
  info.set_last_index(snapshot.index);
  info.set_last_term(snapshot.term);
  info.set_configuration(snapshot.configuration);
  info.set_configuration_index(snapshot.configuration_index);
  info.set_octets(snapshot.image->size());
  host_.SendSnapshot(to, std::move(info), snapshot.image);
}

// Rejections from before the snapshot arrived may still be on their way.
void RaftEngine::SnapshotSent(uint64_t to) {
  next_snapshot_ms_[to] = NowMs() + options_.election_timeout_ms;
}

bool RaftEngine::ReceiveSnapshot(uint64_t from, const peer::v1::InstallSnapshot& info,
                                 std::shared_ptr<Blob> image) {
  // It was received into memory if the disk did not work then.
  if (!is_storing() || (image->path().empty() && !disk_.directory().empty())) {
    if (needs_feed()) Fail(RestoreState({info.last_index(), info.last_term()}, *image));
    return needs_feed();
  }
  if (!is_running()) return false;
  // A snapshot that is being taken pins the old state, so memory would have to hold two.
  if (is_taking_snapshot_ || is_installing_) {
    ++counters_.snapshots_refused;
    return false;
  }
  if (!IsAcceptable(*this, from, info)) {
    DropInvalid(from);
    return false;
  }
  if (!MatchesHistory(info.term(), {info.last_index(), info.last_term()})) return false;
  raft_message message{};  // NOLINT(bugprone-invalid-enum-default-initialization): set below.
  message.type = RAFT_INSTALL_SNAPSHOT;
  message.server_id = from;
  message.server_address = "";
  message.install_snapshot = {.version = 0,
                              .term = info.term(),
                              .last_index = info.last_index(),
                              .last_term = info.last_term(),
                              .conf = ToLibraftConfiguration(info.configuration()),
                              .conf_index = info.configuration_index(),
                              .data = {}};
  Deliver(message);
  if (is_installing_) {
    log_.Install(std::make_shared<RaftSnapshot>(
        RaftSnapshot{info.last_index(), info.last_term(), info.configuration(),
                     info.configuration_index(), std::move(image)}));
  }
  ApplyAndAnswer();
  return true;
}

void RaftEngine::FinishInstallation() {
  Fail(RestoreState({snapshot_index(), log_.snapshot()->term}, *log_.snapshot()->image));
  if (!is_running()) return;
  ++counters_.snapshots_installed;
  is_installing_ = false;
  snapshots_.SetDamaged(false);
  applied_index_ = persisted_index_ = snapshot_index();
  raft_event event = NewEvent(RAFT_PERSISTED_SNAPSHOT);
  event.persisted_snapshot = {.metadata = MetadataOf(*log_.snapshot()), .offset = 0, .last = true};
  CHECK(Step(event) == 0);
}

}  // namespace pharos::cluster
