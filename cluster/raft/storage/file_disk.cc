#include "cluster/raft/storage/file_disk.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <utility>

#include "absl/strings/str_format.h"
#include "base/files/disk_room.h"
#include "base/files/file.h"
#include "base/files/mount_watch.h"
#include "base/log/fault.h"
#include "base/log/log.h"
#include "base/status_macros.h"
#include "base/storage/disk_writer.h"
#include "base/times.h"
#include "cluster/raft/storage/open_log.h"

namespace pharos::cluster {
namespace {

// Enough for elections and health changes until leadership has moved or an operator frees space.
constexpr uint64_t kReserveBytes = uint64_t{2} * kFreeKilobytesMin << 10;

std::string ReservePath(const std::string& data_dir) { return data_dir + "/raft/reserve"; }

// Returns the size of the file, which is made if there is plenty of space.
uint64_t KeepReserve(const std::string& path, uint64_t free_bytes) {
  struct stat status {};
  if (stat(path.c_str(), &status) == 0 && status.st_size == kReserveBytes) return kReserveBytes;
  if (free_bytes < 4 * kReserveBytes) return 0;
  const int file = open(path.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
  if (file < 0) return 0;
  if (fallocate(file, 0, 0, kReserveBytes) != 0) unlink(path.c_str());
  close(file);
  return 0;  // Still counted in `free_bytes`.
}

void Describe(const DataDirectory& directory, StoredServer& stored) {
  stored.raft_id = directory.raft_id();
  stored.cluster_id = directory.cluster_id();
  stored.peak_size = directory.peak_size();
  stored.peers = directory.LoadPeers();
}

}  // namespace

FileDisk::FileDisk(std::string data_dir, peer::v1::Server self, Loop& engine_loop)
    : data_dir_(std::move(data_dir)), self_(std::move(self)), engine_loop_(engine_loop) {
  loop_.PostAndWait([this] {
    timer_ = std::make_unique<LoopTimer>(loop_.uv());
    timer_->Every(absl::Seconds(1), [this] {
      if (database_ == nullptr) return;
      const DiskOperation operation(directory());
      database_->SyncLastWrite();
      SaveIdentity().IgnoreError();  // The next write reports it.
      SavePeers();
      MeasureFreeSpace();
    });
  });
}

void FileDisk::Stop() {
  loop_.Stop([this] { timer_.reset(); });
  ReportFault(FaultKind::kDiskNearlyFull, absl::OkStatus());
}

uint64_t FileDisk::NowMs() const { return pharos::NowMs(); }

StoredServer FileDisk::OpenAndWait(Opening opening) {
  StoredServer stored;
  loop_.PostAndWait([&] { stored = OpenNow(opening); });
  return stored;
}

void FileDisk::Open(Opening opening, std::function<void(StoredServer)> done) {
  loop_.Post([this, opening, done = std::move(done)] {
    engine_loop_.Post([done, stored = OpenNow(opening)] { done(stored); });
  });
}

StoredServer FileDisk::OpenNow(Opening opening) {
  StoredServer stored;
  stored.fault = OpenForWriting(opening.may_create);
  if (absl::IsResourceExhausted(stored.fault) && GiveUpReserve())
    stored.fault = OpenForWriting(opening.may_create);
  if (stored.fault.ok()) {
    Describe(*directory_, stored);
    is_full_ = false;
    MeasureFreeSpace();
    return stored;
  }
  directory_.reset();
  // The directory is another process's, version's or server's.
  if (!absl::IsFailedPrecondition(stored.fault))
    ReadWithoutWriting(stored, opening.reads_despite_fault);
  return stored;
}

absl::Status FileDisk::OpenForWriting(bool may_create) {
  directory_.reset();
  RETURN_IF_ERROR(CheckStillMounted(data_dir_));
  if (!may_create &&
      absl::IsNotFound(DataDirectory::OpenReadOnly(data_dir_, self_.node_id()).status())) {
    return absl::NotFoundError(absl::StrFormat("%s/raft is empty or missing", data_dir_));
  }
  ASSIGN_OR_RETURN(directory_, DataDirectory::Open(data_dir_, self_.node_id()));
  if (discards_log_) RETURN_IF_ERROR(directory_->DiscardLogAtNextOpen());
  self_.set_raft_id(directory_->raft_id());
  ASSIGN_OR_RETURN(OpenedLog log, OpenLog(*directory_, self_));
  discards_log_ = false;
  database_ = std::move(log.database);
  loaded_ = std::move(log.state);
  // An operator may have recovered the cluster meanwhile.
  if (!directory_->cluster_id().empty()) cluster_id_.clear();
  return absl::OkStatus();
}

void FileDisk::ReadWithoutWriting(StoredServer& stored, bool reads_log) {
  const auto directory = DataDirectory::OpenReadOnly(data_dir_, self_.node_id());
  if (!directory.ok()) return;
  Describe(**directory, stored);
  if (!reads_log || (*directory)->is_discarding()) return;
  absl::StatusOr<FoundLog> found = ReadLog(**directory);
  if (!found.ok() || found->state.last_index == 0) return;
  stored.is_readable = true;
  stored.is_complete = found->is_complete;
  loaded_ = std::move(found->state);
}

void FileDisk::Close() {
  loop_.Post([this] {
    database_.reset();
    directory_.reset();
    free_bytes_ = 0;
  });
}

void FileDisk::SetClusterId(const std::string& cluster_id) {
  loop_.Post([this, cluster_id] {
    cluster_id_ = cluster_id;
    if (directory_ != nullptr) SaveIdentity().IgnoreError();
  });
}

void FileDisk::SetPeakSize(uint32_t size) {
  loop_.Post([this, size] {
    peak_size_ = size;
    if (directory_ != nullptr) SaveIdentity().IgnoreError();
  });
}

void FileDisk::SetPeers(std::vector<peer::v1::Server> peers) {
  loop_.Post([this, peers = std::move(peers)] {
    peers_ = peers;
    if (directory_ != nullptr) SavePeers();
  });
}

void FileDisk::DiscardLog() {
  loop_.Post([this] {
    discards_log_ = true;
    if (directory_ != nullptr)
      directory_->DiscardLogAtNextOpen().IgnoreError();  // Open repeats it.
  });
}

absl::Status FileDisk::SaveIdentity() {
  if (peak_size_ && directory_->SetPeakSize(*peak_size_).ok()) peak_size_.reset();
  if (cluster_id_.empty()) return absl::OkStatus();
  RETURN_IF_ERROR(directory_->SetClusterId(cluster_id_));
  cluster_id_.clear();
  return absl::OkStatus();
}

void FileDisk::SavePeers() {
  if (!peers_) return;
  const absl::Status saved = directory_->SavePeers(*peers_);
  ReportFault(FaultKind::kPeersNotSaved, saved);
  if (saved.ok()) peers_.reset();
}

void FileDisk::Write(LogState state, WriteDone done) {
  loop_.Post([this, state = std::move(state), done = std::move(done)] {
    engine_loop_.Post([done, status = WriteNow(state)] { done(status); });
  });
}

absl::Status FileDisk::WriteNow(const LogState& state) {
  const DiskOperation operation(directory());
  const auto write = [&] {
    if (!cluster_id_.empty()) RETURN_IF_ERROR(SaveIdentity());
    return database_->Write(state);
  };
  absl::Status status = write();
  const bool was_full = is_full_ || absl::IsResourceExhausted(status);
  if (absl::IsResourceExhausted(status) && GiveUpReserve()) status = write();
  is_full_ = absl::IsResourceExhausted(status);
  // Near the limit, a second of writes could use up the space in which changes are refused.
  if (was_full || free_kilobytes() < UINT16_MAX) MeasureFreeSpace();
  return status;
}

bool FileDisk::GiveUpReserve() { return unlink(ReservePath(data_dir_).c_str()) == 0; }

void FileDisk::MeasureFreeSpace() {
  uint64_t kilobytes = UINT64_MAX >> 10;
  if (const std::optional<uint64_t> bytes = FreeDiskBytes(directory())) {
    kilobytes = (*bytes + KeepReserve(ReservePath(data_dir_), *bytes)) >> 10;
  }
  total_bytes_ = TotalDiskBytes(directory()).value_or(UINT64_MAX);
  free_bytes_ = is_full_ ? 0 : kilobytes << 10;
  constexpr uint64_t kWanted = (kReserveBytes >> 10) + kFreeKilobytesMin;
  ReportFault(FaultKind::kDiskNearlyFull,
              kilobytes >= kWanted
                  ? absl::OkStatus()
                  : absl::ResourceExhaustedError(absl::StrFormat("%s has less than %d MiB free",
                                                                 directory(), kWanted >> 10)));
}

}  // namespace pharos::cluster
