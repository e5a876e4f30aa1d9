#include "cluster/raft/file_disk.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <utility>

#include "absl/strings/str_format.h"
#include "base/times.h"
#include "base/trouble.h"
#include "cluster/raft/troubles.h"

namespace pharos::cluster {
namespace {

// Enough for elections and health changes until leadership has moved or an operator frees space.
constexpr uint64_t kReserveBytes = uint64_t{2} * kFreeKilobytesMin << 10;
constexpr char kDiskNearlyFull[] = "The disk that holds the Raft log is nearly full";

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

}  // namespace

FileDisk::FileDisk(std::unique_ptr<LogDatabase> database, LogState state, std::string reserve_path,
                   Loop& engine_loop)
    : database_(std::move(database)),
      loaded_(std::move(state)),
      reserve_path_(std::move(reserve_path)),
      engine_loop_(engine_loop) {
  loop_.PostAndWait([this] {
    MeasureFreeSpace();
    timer_ = std::make_unique<LoopTimer>(loop_.uv());
    timer_->Every(absl::Seconds(1), [this] {
      database_->SyncLastWrite();
      MeasureFreeSpace();
    });
  });
}

FileDisk::~FileDisk() {
  loop_.Stop([this] { timer_.reset(); });
  for (const char* trouble : {kDiskTakesNothing, kDiskNearlyFull})
    ReportTrouble("agent.raft", trouble, absl::OkStatus());
}

uint64_t FileDisk::NowMs() const { return pharos::NowMs(); }

void FileDisk::Write(LogState state, WriteDone done) {
  loop_.Post([this, state = std::move(state), done = std::move(done)] {
    engine_loop_.Post([done, status = WriteNow(state)] { done(status); });
  });
}

absl::Status FileDisk::WriteNow(const LogState& state) {
  absl::Status status = database_->Write(state);
  const bool was_full = !full_.ok() || absl::IsResourceExhausted(status);
  if (absl::IsResourceExhausted(status) && unlink(reserve_path_.c_str()) == 0) {
    status = database_->Write(state);
  }
  full_ = absl::IsResourceExhausted(status) ? status : absl::OkStatus();
  // Near the limit, a second of writes could use up the space in which changes are refused.
  if (was_full || free_kilobytes() < UINT16_MAX) MeasureFreeSpace();
  return status;
}

void FileDisk::MeasureFreeSpace() {
  uint64_t kilobytes = UINT16_MAX;
  // Some file systems report no size at all.
  if (struct statvfs disk{}; statvfs(directory().c_str(), &disk) == 0 && disk.f_blocks > 0) {
    const uint64_t bytes = (geteuid() == 0 ? disk.f_bfree : disk.f_bavail) * disk.f_frsize;
    kilobytes = std::min(kilobytes, (bytes + KeepReserve(reserve_path_, bytes)) >> 10);
  }
  free_kilobytes_ = full_.ok() ? static_cast<uint16_t>(kilobytes) : 0;
  const auto check_free = [&](uint64_t wanted) {
    if (kilobytes >= wanted) return absl::OkStatus();
    return absl::ResourceExhaustedError(absl::StrFormat(
        "the disk that holds %s is full: less than %d MiB are free", directory(), wanted >> 10));
  };
  ReportTrouble("agent.raft", kDiskNearlyFull,
                check_free((kReserveBytes >> 10) + kFreeKilobytesMin));
  ReportTrouble("agent.raft", kDiskTakesNothing,
                full_.ok() ? check_free(kFreeKilobytesMin) : full_);
}

}  // namespace pharos::cluster
