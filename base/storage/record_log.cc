#include "base/storage/record_log.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cerrno>

#include "absl/cleanup/cleanup.h"
#include "base/crc32.h"
#include "base/files/file.h"
#include "base/octets.h"
#include "base/status_macros.h"

namespace pharos {

absl::Status AppendLogRecord(const std::string& path, bool is_new, std::string_view record,
                             std::optional<absl::Time> modified_at) {
  std::array<uint8_t, kLogRecordHeaderBytes> header{};
  StoreU32(header.data(), static_cast<uint32_t>(record.size()));
  StoreU32(header.data() + 4, Crc32(record));
  const int fd = open(path.c_str(), O_WRONLY | O_APPEND | O_CLOEXEC | (is_new ? O_CREAT : 0), 0600);
  if (fd < 0) return FileError("open", path, errno);
  const absl::Cleanup closes = [fd] { close(fd); };
  // Blocks that exist already keep the file system's allocation tables out of most syncs.
  constexpr off_t kReservedBytes = off_t{256} << 10;
  const off_t end = lseek(fd, 0, SEEK_END) + static_cast<off_t>(header.size() + record.size());
  fallocate(fd, FALLOC_FL_KEEP_SIZE, end - end % kReservedBytes, kReservedBytes);
  RETURN_IF_ERROR(WriteAll(fd, AsText(header), path));
  RETURN_IF_ERROR(WriteAll(fd, record, path));
  // After the sync, setting the time would cost a second journal commit.
  if (modified_at) {
    const std::array times = {absl::ToTimespec(*modified_at), absl::ToTimespec(*modified_at)};
    futimens(fd, times.data());
  }
  if (fdatasync(fd) != 0) return FileError("sync", path, errno);
  return is_new ? SyncDirectoryOf(path) : absl::OkStatus();
}

std::optional<std::string> ReadLogRecord(const Blob& file, uint64_t offset) {
  const absl::StatusOr<std::string> header = file.Read(offset, kLogRecordHeaderBytes);
  if (!header.ok() || header->size() < kLogRecordHeaderBytes) return std::nullopt;
  const uint8_t* const fields = AsOctets(*header).data();
  const size_t size = LoadU32(fields);
  // A power cut can leave zeros, which look like an empty record.
  if (size == 0 || size > file.size() - offset - kLogRecordHeaderBytes) return std::nullopt;
  absl::StatusOr<std::string> record = file.Read(offset + kLogRecordHeaderBytes, size);
  if (!record.ok() || Crc32(*record) != LoadU32(fields + 4)) return std::nullopt;
  return *std::move(record);
}

bool MayBeUnfinished(const Blob& file, uint64_t offset) {
  const absl::StatusOr<std::string> header = file.Read(offset, kLogRecordHeaderBytes);
  if (!header.ok() || header->size() < kLogRecordHeaderBytes) return header.ok();
  const size_t size = LoadU32(AsOctets(*header).data());
  return size == 0 || size >= file.size() - offset - kLogRecordHeaderBytes;
}

}  // namespace pharos
