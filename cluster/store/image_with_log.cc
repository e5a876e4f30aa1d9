#include "cluster/store/image_with_log.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <filesystem>

#include "base/crc32.h"
#include "base/files/file.h"
#include "base/files/mount_watch.h"
#include "base/status_macros.h"
#include "base/storage/data_file_checksum.h"
#include "base/storage/record_log.h"

namespace pharos::cluster {
namespace {

// Creates the folder of a file if it is missing.
absl::Status EnsureFolderOf(const std::string& path) {
  const std::string folder = std::filesystem::path(path).parent_path();
  if (Exists(folder)) return absl::OkStatus();
  RETURN_IF_ERROR(CreateDirectories(folder));
  SyncDirectoryOf(folder).IgnoreError();  // The parent need not be readable.
  return absl::OkStatus();
}

// Stores the checksum as DataFile does, which cannot stream. The image is complete without it.
void StoreChecksum(const std::string& path, uint32_t crc) {
  const std::string text = CopyHeaderOf(crc);
  if (ReadFile(path, text.size()).value_or("") != text && EnsureFolderOf(path).ok())
    ReplaceFileLoosely(path, text).IgnoreError();
}

// Adds each piece that passes to `crc`.
ByteSource WithCrc(ByteSource source, uint32_t& crc) {
  return [source = std::move(source), &crc](const ByteSink& sink) {
    return source([&](std::string_view piece) {
      crc = Crc32(piece, crc);
      return sink(piece);
    });
  };
}

}  // namespace

ImageWithLog::ImageWithLog(const std::string& data_dir, const std::string& image_name,
                           const std::string& log_name)
    : image_path_(data_dir + "/" + image_name),
      log_path_(data_dir + "/" + log_name),
      checksum_path_(data_dir + "/copies/" + image_name) {}

absl::Status ImageWithLog::ReadImage(const std::function<absl::Status(const ByteSource&)>& load) {
  ASSIGN_OR_RETURN(const std::shared_ptr<Blob> image, Blob::Open(image_path_));
  uint32_t crc = 0;
  RETURN_IF_ERROR(load(WithCrc(image->source(), crc)));
  StoreChecksum(checksum_path_, crc);
  image_crc_ = crc;
  image_bytes_ = image->size();
  return absl::OkStatus();
}

absl::Status ImageWithLog::ReadLog(const std::function<bool(std::string)>& apply,
                                   size_t bytes_max) {
  is_intact_ = !Exists(log_path_);
  if (is_intact_) return absl::OkStatus();
  ASSIGN_OR_RETURN(const std::shared_ptr<Blob> log, Blob::Open(log_path_));
  if (log->size() > bytes_max) return absl::OkStatus();
  for (uint64_t offset = 0; offset < log->size();) {
    std::optional<std::string> record = ReadLogRecord(*log, offset);
    if (!record && MayBeUnfinished(*log, offset)) return absl::OkStatus();
    if (!record) return absl::DataLossError(log_path_ + " is damaged");
    offset += kLogRecordHeaderBytes + record->size();
    if (!apply(*std::move(record))) return absl::OkStatus();
  }
  log_bytes_ = log->size();
  is_intact_ = true;
  return absl::OkStatus();
}

absl::Status ImageWithLog::WriteImage(const ByteSource& image,
                                      std::optional<absl::Time> modified_at) {
  is_intact_ = false;
  RETURN_IF_ERROR(CheckStillMounted(image_path_));
  RETURN_IF_ERROR(EnsureFolderOf(image_path_));
  if (Exists(checksum_path_)) RemoveFile(checksum_path_).IgnoreError();
  ASSIGN_OR_RETURN(const std::shared_ptr<Blob> file, Blob::TemporaryAt(image_path_ + ".tmp"));
  uint32_t crc = 0;
  RETURN_IF_ERROR(WithCrc(image, crc)(file->sink()));
  if (modified_at) {
    const std::array times = {absl::ToTimespec(*modified_at), absl::ToTimespec(*modified_at)};
    utimensat(AT_FDCWD, file->path().c_str(), times.data(), 0);
  }
  RETURN_IF_ERROR(file->SaveAs(image_path_));
  StoreChecksum(checksum_path_, crc);
  if (Exists(log_path_)) RETURN_IF_ERROR(RemoveFile(log_path_));
  image_crc_ = crc;
  image_bytes_ = file->size();
  log_bytes_ = 0;
  is_intact_ = true;
  return absl::OkStatus();
}

absl::Status ImageWithLog::Append(std::string_view record, std::optional<absl::Time> modified_at) {
  is_intact_ = false;
  if (access(image_path_.c_str(), F_OK) != 0) return FileError("find", image_path_, errno);
  RETURN_IF_ERROR(AppendLogRecord(log_path_, log_bytes_ == 0, record, modified_at));
  log_bytes_ += kLogRecordHeaderBytes + record.size();
  is_intact_ = true;
  return absl::OkStatus();
}

}  // namespace pharos::cluster
