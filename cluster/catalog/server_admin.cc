#include "cluster/catalog/server_admin.h"

#include <malloc.h>

#include <algorithm>
#include <utility>

#include "base/log/fault.h"
#include "base/log/log.h"
#include "base/random.h"
#include "base/status_macros.h"
#include "base/storage/spool.h"
#include "cluster/raft/servers/cluster_id.h"
#include "cluster/raft/state/restored_image.h"

namespace pharos::cluster {
namespace {

constexpr size_t kRestorePartOctets = size_t{1} << 20;
constexpr int kStalledSecondsMax = 30;

// The state is larger in memory than its image, so the image is measured only if room is scarce.
absl::Status CheckBackupRoom(const std::string& directory, uint64_t state_bytes,
                             const ByteSource& image) {
  if (CheckSpoolRoom(directory, state_bytes).ok()) return absl::OkStatus();
  uint64_t bytes = 0;
  RETURN_IF_ERROR(image([&bytes](std::string_view piece) {
    bytes += piece.size();
    return absl::OkStatus();
  }));
  return CheckSpoolRoom(directory, bytes);
}

}  // namespace

ServerAdmin::ServerAdmin(Loop& loop, RaftNode& node, Membership& membership, const Clock& clock)
    : loop_(loop),
      node_(node),
      membership_(membership),
      clock_(clock),
      stall_timer_(std::make_unique<LoopTimer>(loop.uv())) {
  stall_timer_->Every(absl::Seconds(1), [this] { CancelStalledRestore(); });
}

void ServerAdmin::Stop() {
  is_stopping_ = true;
  backups_.Stop();
  loop_.PostAndWait([this] { stall_timer_.reset(); });
}

void ServerAdmin::Take(registry::Secrets secrets, CatalogStream::ImageDone done) {
  loop_.Post([this, secrets, done = std::move(done)] {
    const int64_t now_ms = absl::ToUnixMillis(clock_.Now());
    const auto take = [&] { return CancelOnStop(node_.TakeImage(now_ms, secrets)); };
    ByteSource source = take();
    StateMachine& state = node_.state_machine();
    ByteSource trial = secrets == registry::Secrets::kPlain ? take() : nullptr;
    const uint64_t index =
        secrets == registry::Secrets::kPlain ? state.applied_index() : state.last_index();
    backups_.Post([source = std::move(source), trial = std::move(trial),
                   state_bytes = node_.state_limit().bytes(), index,
                   directory = state.temporary_directory(), done]() mutable {
      if (trial != nullptr) {
        const absl::Status room =
            CheckBackupRoom(directory, state_bytes, std::exchange(trial, nullptr));
        if (!room.ok()) return done(room);
      }
      const std::shared_ptr<Blob> image = Blob::Spool(directory);
      // The source keeps its version of the state in memory.
      const absl::Status made = std::exchange(source, nullptr)(image->sink());
      if (!made.ok()) return done(made);
      done(Backup{.index = index, .bytes = image});
    });
  });
}

void ServerAdmin::RestoreBackup(ByteSource image, StatusDone done) {
  loop_.Post([this, image = std::move(image), done = std::move(done)] {
    restores_.emplace_back(image, done);
    if (restores_.size() == 1) StartNextRestore();
  });
}

void ServerAdmin::StartNextRestore() {
  if (restores_.empty()) return;
  const auto done = [this,
                     answer = std::move(restores_.front().second)](const absl::Status& status) {
    answer(status);
    loop_.Post([this] {
      restores_.pop_front();
      StartNextRestore();
    });
  };
  node_.state_limit().Measure(node_.engine().last_applied(), node_.engine().last_index());
  backups_.Post([this, image = std::move(restores_.front().first), done,
                 room = node_.state_limit().restore_room()] {
    const std::shared_ptr<Blob> prepared = Blob::Spool(node_.state_machine().temporary_directory());
    const absl::StatusOr<uint32_t> log_version = PrepareRestore(image, room, *prepared);
    malloc_trim(0);  // The raft thread cannot reuse what the check has freed on this one.
    if (!log_version.ok()) return done(log_version.status());
    RestorePart(prepared, *log_version, NewTimedId(clock_.Now()), 0, done);
  });
}

absl::StatusOr<uint32_t> ServerAdmin::PrepareRestore(const ByteSource& image,
                                                     const RestoreRoom& room,
                                                     Blob& prepared) const {
  const Published<registry::Snapshot>::Pin present{
      Published<registry::Snapshot>::ReadGuard(node_.state_machine().published())};
  RETURN_IF_ERROR(AdaptImage(CancelOnStop(image), node_.state_machine().datacenter(), *present,
                             absl::ToUnixSeconds(clock_.Now()), prepared.sink()));
  const ByteSource adapted = CancelOnStop(prepared.source());
  RETURN_IF_ERROR(CheckRestoreFits(adapted, room));
  ASSIGN_OR_RETURN(const StateMachine::Contents contents, StateMachine::Check(adapted));
  return contents.info.log_version();
}

// Its sender has stopped or lost the leader. Its parts would hold up Raft snapshots forever.
void ServerAdmin::CancelStalledRestore() {
  const uint64_t bytes = node_.state_machine().restoring_bytes();
  const bool stalled = std::exchange(restoring_bytes_, bytes) == bytes && bytes > 0;
  stalled_seconds_ = stalled && node_.is_ready() ? stalled_seconds_ + 1 : 0;
  if (stalled_seconds_ < kStalledSecondsMax) return;
  stalled_seconds_ = 0;
  PHAROS_LOG(kWarn, "agent.server", "Cancelling an unfinished snapshot restore: bytes=%d", bytes);
  // The first part of another restore discards them.
  log::v1::Entry entry;
  entry.mutable_restore()->set_id(NewUuid());
  ProposeEntry(std::move(entry), [](const absl::StatusOr<uint64_t>&) {});
}

// One part after the other; the last makes the whole effective.
void ServerAdmin::RestorePart(std::shared_ptr<const Blob> image, uint32_t log_version,
                              std::string id, uint64_t offset, StatusDone done) {
  absl::StatusOr<std::string> data = image->Read(offset, kRestorePartOctets);
  if (!data.ok()) return done(data.status());
  log::v1::Entry entry;
  log::v1::RestorePart& part = *entry.mutable_restore();
  const size_t octets = data->size();
  part.set_id(id);
  part.set_number(static_cast<uint32_t>(offset / kRestorePartOctets));
  part.set_data(*std::move(data));
  part.set_last(offset + octets == image->size());
  const bool last = part.last();
  ProposeEntry(
      std::move(entry),
      [this, image = std::move(image), log_version, id = std::move(id), next = offset + octets,
       last, done = std::move(done)](const absl::StatusOr<uint64_t>& outcome) {
        if (outcome.ok() && last) ForgetFault({FaultKind::kChangesLost, "this server"});
        if (!outcome.ok() || last) return done(outcome.status());
        RestorePart(image, log_version, id, next, done);
      },
      log_version);
}

void ServerAdmin::ProposeEntry(log::v1::Entry entry, Done done, uint32_t log_version) {
  auto shared = std::make_shared<log::v1::Entry>(std::move(entry));
  loop_.Post([this, shared, log_version, done = std::move(done)] {
    node_.Propose(
        {.command = {}, .entry = std::move(*shared), .done = done, .log_version = log_version});
  });
}

void ServerAdmin::SetAutopilot(const AutopilotOptions& options, std::optional<uint64_t> check_index,
                               StatusDone done) {
  log::v1::Entry entry;
  log::v1::SetAutopilot& change = *entry.mutable_set_autopilot();
  *change.mutable_autopilot() = ToProto(options);
  change.set_check(check_index.has_value());
  change.set_check_index(check_index.value_or(0));
  ProposeEntry(std::move(entry), [done = std::move(done)](const absl::StatusOr<uint64_t>& outcome) {
    done(outcome.status());
  });
}

}  // namespace pharos::cluster
