#include "tests/sim/real_log.h"

#include <sqlite3.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <utility>

#include "base/check.h"
#include "base/random.h"
#include "base/status_macros.h"

namespace pharos::sim {
namespace {

RealLog::Fault current_fault;

ssize_t WriteOrFail(int file, const void* bytes, size_t size, off_t offset) {
  if (current_fault.error == 0 || current_fault.good_writes-- > 0)
    return pwrite(file, bytes, size, offset);
  errno = current_fault.error;
  return -1;
}

template <typename Work>
auto WithFault(RealLog::Fault fault, Work work) {
  current_fault = fault;
  auto result = work();
  current_fault = {};
  return result;
}

bool AreEqual(const cluster::LogState& a, const cluster::LogState& b) {
  const auto snapshot_index = [](const auto& state) {
    return state.snapshot == nullptr ? 0 : state.snapshot->index;
  };
  const auto is_same = [](const cluster::LogEntry& one, const cluster::LogEntry& other) {
    return one.index == other.index && one.term == other.term && *one.data == *other.data;
  };
  return a.vote == b.vote && snapshot_index(a) == snapshot_index(b) &&
         std::ranges::equal(a.entries, b.entries, is_same);
}

}  // namespace

// In memory, where fsync takes no time.
RealLog::RealLog() : directory_("/dev/shm/pharos-sim-" + NewUuid()) {
  sqlite3_vfs* const vfs = sqlite3_vfs_find("unix-excl");
  for (const char* name : {"pwrite", "pwrite64"}) {
    CHECK(vfs->xSetSystemCall(vfs, name, reinterpret_cast<sqlite3_syscall_ptr>(WriteOrFail)) ==
          SQLITE_OK);
  }
}

RealLog::~RealLog() {
  Close();
  std::filesystem::remove_all(directory_);
}

void RealLog::Replace(const cluster::LogState& content) {
  Close();
  std::filesystem::remove_all(directory_);
  std::filesystem::create_directory(directory_);
  CHECK(cluster::LogDatabase::Create(directory_, content).ok());
}

absl::Status RealLog::Open(const cluster::LogState& content, Fault fault) {
  using Data = cluster::LogDatabase::Data;
  Close();
  const absl::StatusOr<cluster::FoundLog> read = cluster::LogDatabase(directory_).Load(Data::kLoad);
  if (!read.ok() || !read->damage.empty() || !AreEqual(read->state, content)) {
    return absl::InternalError("the files differ from what was written: " +
                               (read.ok() ? read->damage : read.status().ToString()));
  }
  database_ = std::make_unique<cluster::LogDatabase>(directory_);
  ASSIGN_OR_RETURN(const cluster::FoundLog found,
                   WithFault(fault, [this] { return database_->Load(Data::kLeaveOnDisk); }));
  simulated_ = content.snapshot;
  stored_ = found.state.snapshot;
  return found.damage.empty() ? absl::OkStatus() : absl::InternalError(found.damage);
}

absl::Status RealLog::Write(const cluster::LogState& state, Fault fault) {
  if (std::exchange(simulated_, state.snapshot) != state.snapshot) {
    auto snapshot = std::make_shared<cluster::RaftSnapshot>(*state.snapshot);
    ASSIGN_OR_RETURN(snapshot->image, Blob::Temporary(directory_));
    RETURN_IF_ERROR(state.snapshot->image->source()(snapshot->image->sink()));
    stored_ = std::move(snapshot);
  }
  cluster::LogState in_files = state;
  in_files.snapshot = stored_;
  return WithFault(fault, [&] { return database_->Write(in_files); });
}

void RealLog::Close() {
  WithFault({.error = EIO}, [this] { return std::exchange(database_, nullptr) != nullptr; });
  simulated_ = stored_ = nullptr;
}

}  // namespace pharos::sim
