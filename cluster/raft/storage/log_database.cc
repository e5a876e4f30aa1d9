#include "cluster/raft/storage/log_database.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/crc32.h"
#include "base/files/disk_room.h"
#include "base/files/file.h"
#include "base/log/log.h"
#include "base/status_macros.h"
#include "cluster/raft/engine/little_endian.h"

namespace pharos::cluster {
namespace {

constexpr char kDatabaseName[] = "log.db";
constexpr char kLastWriteName[] = "last-write";
// Free pages are used again; with more than these 128 MiB, the file is shrunk.
constexpr uint64_t kFreePagesMax = 32768;
// With less free space, it always is.
constexpr uint64_t kTightDiskBytes = uint64_t{128} << 20;
constexpr uint64_t kRowsDeletedAtOnce = 2048;

uint64_t RowChecksum(uint64_t index, uint64_t term, uint64_t type, std::string_view data) {
  std::string header;
  for (const uint64_t number : {index, term, type}) AppendLittleEndian(header, 8, number);
  return Crc32(data, Crc32(header));
}

absl::Status WriteRow(Sqlite& database, uint64_t index, uint64_t term, EntryType type,
                      std::string_view data) {
  const auto number = static_cast<uint64_t>(type);
  return database.Run("REPLACE INTO entries VALUES (?, ?, ?, ?, ?)",
                      {index, term, number, RowChecksum(index, term, number, data), data});
}

absl::StatusOr<LogEntry> ReadRow(Sqlite& database, uint64_t index) {
  std::optional<LogEntry> entry;
  const char* fault = "is missing";
  RETURN_IF_ERROR(database.Run(
      "SELECT term, type, checksum, data FROM entries WHERE log_index = ?", {index},
      [&](Sqlite::Row row) {
        fault = "fails its checksum";
        if (RowChecksum(index, row.Number(0), row.Number(1), row.Bytes(3)) != row.Number(2)) return;
        entry = LogEntry::Make(index, row.Number(0), static_cast<EntryType>(row.Number(1)),
                               std::string(row.Bytes(3)));
      }));
  if (entry) return *std::move(entry);
  return absl::DataLossError(absl::StrFormat("%s: entry %d %s", database.path(), index, fault));
}

std::string CopyName(const RaftSnapshot& snapshot) {
  return absl::StrFormat("snapshot-%d-%d-0", snapshot.term, snapshot.index);
}

absl::Status CheckSpaceFor(const LogState& state, const std::string& directory) {
  constexpr uint64_t kRowBytes = 64, kSpareBytes = uint64_t{256} << 10;
  uint64_t needed = kSpareBytes + (state.snapshot == nullptr ? 0 : state.snapshot->image->size());
  for (const LogEntry& entry : state.entries) needed += kRowBytes + entry.size + entry.size / 32;
  const uint64_t free = FreeDiskBytes(directory).value_or(UINT64_MAX);
  if (needed <= free) return absl::OkStatus();
  return absl::ResourceExhaustedError(
      absl::StrFormat("a new log in %s needs %d MiB, but the disk has only %d MiB free", directory,
                      (needed >> 20) + 1, free >> 20));
}

std::string EncodeLastWrite(uint64_t write) {
  std::string bytes;
  AppendLittleEndian(bytes, 8, write);
  AppendLittleEndian(bytes, 4, RowChecksum(write, 0, 0, {}));
  return bytes;
}

// nullopt if the file is missing or damaged.
std::optional<uint64_t> ReadLastWrite(const std::string& path) {
  const std::string bytes = ReadFile(path, 64).value_or("");
  std::string_view rest = bytes;
  uint64_t write = 0;
  if (!TakeLittleEndian(rest, 8, write) || bytes != EncodeLastWrite(write)) return std::nullopt;
  return write;
}

}  // namespace

LogDatabase::LogDatabase(std::string directory)
    : directory_(std::move(directory)),
      writer_(PathOf(kDatabaseName)),
      reader_(PathOf(kDatabaseName)) {}

LogDatabase::~LogDatabase() {
  if (last_write_file_ < 0) return;
  Checkpoint().IgnoreError();  // The next start repeats it.
  SyncLastWrite();
  close(last_write_file_);
}

std::string LogDatabase::PathOf(std::string_view name) const {
  return absl::StrCat(directory_, "/", std::string(name));
}

absl::Status LogDatabase::Create(const std::string& directory, LogState state) {
  RETURN_IF_ERROR(CheckSpaceFor(state, directory));
  if (state.snapshot != nullptr) {
    const Blob& image = *state.snapshot->image;
    RaftSnapshot copy = *state.snapshot;
    copy.copy = nullptr;  // The engine makes another.
    ASSIGN_OR_RETURN(copy.image, Blob::Temporary(directory));
    RETURN_IF_ERROR(image.source()(copy.image->sink()));
    state.snapshot = std::make_shared<RaftSnapshot>(std::move(copy));
  }
  LogDatabase database(directory);
  Sqlite& writer = database.writer_;
  RETURN_IF_ERROR(ReplaceFileLoosely(writer.path(), ""));  // SQLite would let all users read it.
  RETURN_IF_ERROR(writer.Open());
  RETURN_IF_ERROR(writer.Run("PRAGMA synchronous = OFF"));  // Until the first write.
  RETURN_IF_ERROR(writer.Run("PRAGMA auto_vacuum = INCREMENTAL"));
  RETURN_IF_ERROR(writer.Run(
      "CREATE TABLE entries (log_index INTEGER PRIMARY KEY, term, type, checksum, data)"));
  // The directory is not in use before it is complete. A journal would hold the log a second time.
  RETURN_IF_ERROR(writer.Run("PRAGMA journal_mode = OFF"));
  RETURN_IF_ERROR(writer.Run("PRAGMA synchronous = FULL"));
  RETURN_IF_ERROR(database.OpenLastWrite());
  RETURN_IF_ERROR(database.Write(state));
  RETURN_IF_ERROR(database.PrepareForWriting());
  RETURN_IF_ERROR(database.Checkpoint());
  return SyncDirectoryOf(writer.path());
}

// Loading --------------------------------------------------------------------------------------

absl::Status LogDatabase::Connect(Data data) {
  const std::string& path = writer_.path();
  struct stat status {};
  if (stat(path.c_str(), &status) != 0 ||
      faccessat(AT_FDCWD, path.c_str(), data == Data::kLoad ? R_OK : W_OK, AT_EACCESS) != 0) {
    return errno == ENOENT ? absl::DataLossError(path + " is missing")
                           : FileError("open", path, errno);
  }
  // SQLite would take it for a new database.
  if (status.st_size == 0) return absl::DataLossError(path + " is empty");
  if (data == Data::kLoad) {
    RETURN_IF_ERROR(reader_.OpenReadOnly());
  } else {
    RETURN_IF_ERROR(writer_.Open());
    RETURN_IF_ERROR(reader_.Open());
  }
  // Reads a file that is shorter than its header says, as far as it goes.
  RETURN_IF_ERROR(reader_.Run("PRAGMA writable_schema = ON"));
  return reader_.Run("PRAGMA cache_size = 64");
}

absl::Status LogDatabase::ReadHead() {
  ASSIGN_OR_RETURN(const LogEntry row, ReadRow(reader_, 0));
  std::string_view rest = *row.data;
  LogState& state = head_.state;
  state.commit_index = row.term;
  RaftSnapshot snapshot;
  uint64_t name_size = 0;
  for (uint64_t* number : {&head_.write, &state.vote.term, &state.vote.voted_for,
                           &state.first_index, &state.last_index, &snapshot.index, &snapshot.term,
                           &snapshot.configuration_index, &name_size}) {
    TakeLittleEndian(rest, 8, *number);
  }
  head_.snapshot_name = rest.substr(0, name_size);
  snapshot.configuration = rest.substr(head_.snapshot_name.size());
  if (snapshot.index != 0) state.snapshot = std::make_shared<RaftSnapshot>(std::move(snapshot));
  return absl::OkStatus();
}

absl::Status LogDatabase::ReadEntries(Data data, LogParts& parts) {
  for (uint64_t index = head_.state.first_index; index <= head_.state.last_index; ++index) {
    absl::StatusOr<LogEntry> entry = ReadRow(reader_, index);
    if (absl::IsDataLoss(entry.status())) {
      parts.NoteDamage(index, std::string(entry.status().message()));
      continue;
    }
    RETURN_IF_ERROR(entry.status());
    if (data == Data::kLeaveOnDisk && entry->type != EntryType::kConfiguration)
      entry->data = nullptr;
    parts.entries[index] = *std::move(entry);
  }
  return absl::OkStatus();
}

absl::StatusOr<FoundLog> LogDatabase::Load(Data data) {
  LogParts parts;
  absl::Status status = Connect(data);
  if (status.ok()) status = ReadHead();
  if (absl::IsDataLoss(status)) {
    parts.NoteLoss(std::string(status.message()));
  } else {
    RETURN_IF_ERROR(status);
    parts.vote = head_.state.vote;
    RETURN_IF_ERROR(ReadEntries(data, parts));
    const std::optional<uint64_t> last_write = ReadLastWrite(PathOf(kLastWriteName));
    if (!last_write) {
      PHAROS_LOG(kWarn, "agent.raft",
                 "%s is unreadable, so a loss of the newest entries cannot be ruled out",
                 PathOf(kLastWriteName));
    } else if (*last_write > head_.write) {
      parts.NoteLoss(absl::StrFormat("%s-wal lacks the last %d writes", writer_.path(),
                                     *last_write - head_.write));
    }
    if (head_.state.snapshot != nullptr) {
      const RaftSnapshot& snapshot = *head_.state.snapshot;
      RETURN_IF_ERROR(
          parts.OfferSnapshot(PathOf(head_.snapshot_name), snapshot, PathOf(CopyName(snapshot))));
    }
  }
  // Without row 0 a snapshot has no configuration, but a recovery can still use it.
  if (!status.ok()) {
    for (const SnapshotFile& file :
         FindSnapshotFiles(ListDirectory(directory_).value_or(std::vector<std::string>()))) {
      RETURN_IF_ERROR(
          parts.OfferSnapshot(PathOf(file.name), {file.index, file.term, {}, 0, nullptr}));
    }
  }
  FoundLog found = std::move(parts).Assemble();
  found.state.commit_index = head_.state.commit_index;
  if (!found.damage.empty() || data == Data::kLoad) return found;

  head_.state.snapshot = found.state.snapshot;
  // Damage in a page without entries would make a later write fail.
  bool is_intact = false;
  status = writer_.Run("PRAGMA quick_check(1)", {},
                       [&](Sqlite::Row row) { is_intact = row.Bytes(0) == "ok"; });
  if (status.ok() && !is_intact)
    status = absl::DataLossError(writer_.path() + " has a damaged page");
  if (status.ok()) status = PrepareForWriting();
  if (status.ok()) status = Write(LogState{head_.state});
  // After a crash or a failed fsync, what was just read may be in the page cache only.
  if (status.ok()) status = Checkpoint();
  if (absl::IsDataLoss(status)) {
    found.damage = std::string(status.message());
    return found;
  }
  RETURN_IF_ERROR(status);
  Blob::RemoveTemporaries(directory_);
  RemoveOtherSnapshots();
  return found;
}

absl::StatusOr<std::shared_ptr<const std::string>> LogDatabase::Read(uint64_t index) {
  ASSIGN_OR_RETURN(const LogEntry entry, ReadRow(reader_, index));
  return entry.data;
}

// Writing --------------------------------------------------------------------------------------

absl::Status LogDatabase::PrepareForWriting() {
  for (const char* setting : {"PRAGMA journal_mode = WAL", "PRAGMA synchronous = FULL",
                              "PRAGMA secure_delete = FAST", "PRAGMA journal_size_limit = 16777216",
                              "PRAGMA temp_store = MEMORY", "PRAGMA cache_size = 256"}) {
    RETURN_IF_ERROR(writer_.Run(setting));
  }
  return last_write_file_ >= 0 ? absl::OkStatus() : OpenLastWrite();
}

absl::Status LogDatabase::OpenLastWrite() {
  const std::string path = PathOf(kLastWriteName);
  last_write_file_ = open(path.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
  const auto size = static_cast<off_t>(EncodeLastWrite(0).size());
  if (last_write_file_ >= 0 && ftruncate(last_write_file_, size) == 0) return absl::OkStatus();
  return FileError("write", path, errno);
}

absl::Status LogDatabase::Write(const LogState& state) {
  const bool has_new_snapshot = state.snapshot != head_.state.snapshot;
  std::string snapshot_name = head_.snapshot_name;
  if (has_new_snapshot) {
    snapshot_name = absl::StrFormat("snapshot-%d-%d-%d", state.snapshot->term,
                                    state.snapshot->index, head_.write + 1);
    RETURN_IF_ERROR(state.snapshot->image->SaveAs(PathOf(snapshot_name)));
    if (const auto& copy = state.snapshot->copy)
      RETURN_IF_ERROR(copy->SaveAs(PathOf(CopyName(*state.snapshot))));
  }
  const bool is_tight =
      has_new_snapshot && FreeDiskBytes(directory_).value_or(UINT64_MAX) < kTightDiskBytes;
  // Rows before the first entry are ignored, so they can also be deleted after the commit.
  const uint64_t deleted_before = is_tight ? head_.state.first_index : state.first_index;
  const uint64_t former_last_index = head_.state.last_index;
  if (absl::Status status = Commit(state, snapshot_name, deleted_before); !status.ok()) {
    writer_.Run("ROLLBACK").IgnoreError();  // SQLite may have done it.
    return status;
  }
  head_ = {
      head_.write + 1,
      {state.vote, state.snapshot, state.first_index, state.last_index, {}, state.commit_index},
      std::move(snapshot_name)};
  const std::string last_write = EncodeLastWrite(head_.write);
  [[maybe_unused]] const ssize_t written =
      pwrite(last_write_file_, last_write.data(), last_write.size(), 0);
  if (!has_new_snapshot) return absl::OkStatus();

  // The write is durable. What follows only frees space, and is repeated at the next snapshot.
  RemoveOtherSnapshots();
  if (is_tight) DeleteInSteps(deleted_before, std::min(state.first_index, former_last_index + 1));
  uint64_t free_pages = 0;
  writer_.Run("PRAGMA freelist_count", {}, [&](Sqlite::Row row) { free_pages = row.Number(0); })
      .IgnoreError();
  if (free_pages > (is_tight ? 0 : kFreePagesMax))
    writer_.Run("PRAGMA incremental_vacuum(16384)").IgnoreError();
  Checkpoint().IgnoreError();
  return absl::OkStatus();
}

absl::Status LogDatabase::DeleteBefore(uint64_t index) {
  return writer_.Run("DELETE FROM entries WHERE log_index > 0 AND log_index < ?", {index});
}

// One transaction would copy every page that it empties into the write-ahead log.
void LogDatabase::DeleteInSteps(uint64_t first, uint64_t end) {
  while (first < end) {
    first = std::min(first + kRowsDeletedAtOnce, end);
    if (!DeleteBefore(first).ok()) return;
  }
}

absl::Status LogDatabase::Commit(const LogState& state, const std::string& snapshot_name,
                                 uint64_t deleted_before) {
  RETURN_IF_ERROR(writer_.Run("BEGIN IMMEDIATE"));
  if (deleted_before > head_.state.first_index) RETURN_IF_ERROR(DeleteBefore(deleted_before));
  if (const uint64_t kept = state.last_index - state.entries.size();
      kept < head_.state.last_index) {
    RETURN_IF_ERROR(writer_.Run("DELETE FROM entries WHERE log_index > ?", {kept}));
  }
  for (const LogEntry& entry : state.entries) {
    RETURN_IF_ERROR(WriteRow(writer_, entry.index, entry.term, entry.type, *entry.data));
  }
  const RaftSnapshot none;
  const RaftSnapshot& snapshot = state.snapshot == nullptr ? none : *state.snapshot;
  std::string head;
  for (const uint64_t number : {head_.write + 1, state.vote.term, state.vote.voted_for,
                                state.first_index, state.last_index, snapshot.index, snapshot.term,
                                snapshot.configuration_index, uint64_t{snapshot_name.size()}}) {
    AppendLittleEndian(head, 8, number);
  }
  head.append(snapshot_name).append(snapshot.configuration);
  RETURN_IF_ERROR(WriteRow(writer_, 0, state.commit_index, EntryType::kBarrier, head));
  return writer_.Run("COMMIT");
}

absl::Status LogDatabase::Checkpoint() { return writer_.Run("PRAGMA wal_checkpoint(TRUNCATE)"); }

void LogDatabase::SyncLastWrite() {
  if (std::exchange(synced_write_, head_.write) != head_.write) fdatasync(last_write_file_);
}

void LogDatabase::RemoveOtherSnapshots() const {
  const auto& snapshot = head_.state.snapshot;
  const std::string copy_name =
      snapshot != nullptr && snapshot->copy != nullptr ? CopyName(*snapshot) : "";
  for (const SnapshotFile& file :
       FindSnapshotFiles(ListDirectory(directory_).value_or(std::vector<std::string>()))) {
    if (file.name != head_.snapshot_name && file.name != copy_name)
      unlink(PathOf(file.name).c_str());
  }
}

}  // namespace pharos::cluster
