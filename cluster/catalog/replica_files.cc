#include "cluster/catalog/replica_files.h"

#include <google/protobuf/unknown_field_set.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <vector>

#include "base/crc32.h"
#include "base/data_file_checksum.h"
#include "base/file.h"
#include "base/log.h"
#include "base/mount_watch.h"
#include "base/record_log.h"
#include "base/status_macros.h"
#include "cluster/catalog/freshness_stamp.h"
#include "cluster/raft/image_file.h"

namespace pharos::cluster {
namespace {

// Adds a chunk with only an unknown field, which every version skips.
absl::StatusOr<std::string> PadImage(std::string_view image, size_t bytes) {
  constexpr int kPaddingField = 2047;
  std::vector<std::string> blocks;
  RETURN_IF_ERROR(ReadImageFile(AsOctets(image), [&blocks](std::string_view block) {
    blocks.emplace_back(block);
    return absl::OkStatus();
  }));
  google::protobuf::UnknownFieldSet padding;
  padding.AddLengthDelimited(kPaddingField)->resize(bytes - image.size());
  padding.SerializeToString(&blocks.emplace_back());
  return MakeImageFile(blocks);
}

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

// Returns the size of the file, and sets `crc` to its CRC-32.
absl::StatusOr<size_t> ReplaceImage(const std::string& path, const ByteSource& image,
                                    uint32_t& crc) {
  ASSIGN_OR_RETURN(const std::shared_ptr<Blob> file, Blob::TemporaryAt(path + ".tmp"));
  const auto append = [&](std::string_view bytes) {
    crc = Crc32(bytes, crc);
    return file->Append(bytes);
  };
  std::string unwritten;  // The beginning, until it is known to need no padding.
  RETURN_IF_ERROR(image([&](std::string_view piece) {
    if (file->size() > 0) return append(piece);
    if (unwritten.append(piece).size() < ReplicaFiles::kImageBytesMin) return absl::OkStatus();
    return append(std::exchange(unwritten, {}));
  }));
  if (file->size() == 0) {
    ASSIGN_OR_RETURN(const std::string padded, PadImage(unwritten, ReplicaFiles::kImageBytesMin));
    RETURN_IF_ERROR(append(padded));
  }
  RETURN_IF_ERROR(file->SaveAs(path));
  return file->size();
}

// When the last of the changes was proposed; the infinite past if they do not say.
absl::Time TimeOfLastChange(std::string_view changes) {
  peer::v1::FollowResponse response;
  if (!response.ParseFromString(std::string(changes)) || response.changes().empty())
    return absl::InfinitePast();
  const auto entry = DecodeEntry(AsOctets(response.changes().rbegin()->entry()));
  if (!entry.ok() || entry->commands().empty()) return absl::InfinitePast();
  return absl::FromUnixMillis(entry->commands(0).time_unix_ms());
}

}  // namespace

ReplicaFiles::ReplicaFiles(const std::string& data_dir)
    : image_path_(data_dir + "/replica/catalog"),
      changes_path_(data_dir + "/replica/changes"),
      checksum_path_(data_dir + "/copies/replica/catalog") {}

absl::StatusOr<std::optional<absl::Time>> ReplicaFiles::Load(CatalogFollower& follower) {
  const std::optional<absl::Time> image_time = ReadStamp(image_path_);
  if (!image_time) return std::nullopt;
  ASSIGN_OR_RETURN(const std::shared_ptr<Blob> image, Blob::Open(image_path_));
  uint32_t crc = 0;
  RETURN_IF_ERROR(follower.Load([&](const ByteSink& sink) {
    return image->source()([&](std::string_view piece) {
      crc = Crc32(piece, crc);
      return sink(piece);
    });
  }));
  StoreChecksum(checksum_path_, crc);
  image_bytes_ = image->size();
  const std::optional<absl::Time> changes_time = ReadStamp(changes_path_);
  absl::Time changed_at = absl::InfinitePast();
  const Log log = changes_time ? LoadChanges(follower, changed_at) : Log::kWhole;
  intact_ = log == Log::kWhole;
  if (log == Log::kDamaged && follower.has_tokens()) {
    follower.Unload();
    return absl::DataLossError(changes_path_ + " is damaged, and may have revoked a token");
  }
  if (!intact_) {
    PHAROS_LOG(kWarn, "agent.client",
               "Ignoring changes in %s that are damaged or do not follow the stored replica: "
               "index=%d",
               changes_path_, follower.index());
    // The file's time belongs to the lost changes, and the image may be weeks older.
    return std::max(*image_time, std::min(changed_at, *changes_time));
  }
  return change_bytes_ > 0 ? changes_time : image_time;
}

ReplicaFiles::Log ReplicaFiles::LoadChanges(CatalogFollower& follower, absl::Time& changed_at) {
  const std::shared_ptr<Blob> file = Blob::Open(changes_path_).value_or(nullptr);
  if (file == nullptr) return Log::kDamaged;
  if (file->size() > image_bytes_) return Log::kCut;
  std::string last;
  for (uint64_t offset = 0; offset < file->size(); offset += kLogRecordHeaderBytes + last.size()) {
    std::optional<std::string> changes = ReadLogRecord(*file, offset);
    if (!changes || !follower.LoadChanges(*changes).ok()) {
      changed_at = TimeOfLastChange(last);
      return changes || MayBeUnfinished(*file, offset) ? Log::kCut : Log::kDamaged;
    }
    last = *std::move(changes);
  }
  change_bytes_ = file->size();
  return Log::kWhole;
}

bool ReplicaFiles::CanAppend(size_t bytes, bool is_urgent) const {
  const size_t limit = is_urgent ? image_bytes_ : image_bytes_ / 8 * 7;
  return intact_ && change_bytes_ + kLogRecordHeaderBytes + bytes <= limit;
}

absl::Status ReplicaFiles::Append(std::string_view changes, absl::Time current_at) {
  intact_ = false;
  if (access(image_path_.c_str(), F_OK) != 0) return FileError("find", image_path_, errno);
  RETURN_IF_ERROR(AppendLogRecord(changes_path_, change_bytes_ == 0, changes, current_at));
  intact_ = true;
  change_bytes_ += kLogRecordHeaderBytes + changes.size();
  return absl::OkStatus();
}

absl::Status ReplicaFiles::WriteImage(const ByteSource& image, absl::Time current_at) {
  intact_ = false;
  RETURN_IF_ERROR(CheckStillMounted(image_path_));
  RETURN_IF_ERROR(EnsureFolderOf(image_path_));
  if (Exists(checksum_path_)) RemoveFile(checksum_path_).IgnoreError();
  uint32_t crc = 0;
  ASSIGN_OR_RETURN(const size_t image_bytes, ReplaceImage(image_path_, image, crc));
  StoreChecksum(checksum_path_, crc);
  WriteStamp(image_path_, current_at);
  if (ReadStamp(changes_path_)) RETURN_IF_ERROR(RemoveFile(changes_path_));
  intact_ = true;
  image_bytes_ = image_bytes;
  change_bytes_ = 0;
  return absl::OkStatus();
}

void ReplicaFiles::SetCurrentAt(absl::Time time) const {
  if (intact_) WriteStamp(change_bytes_ > 0 ? changes_path_ : image_path_, time);
}

}  // namespace pharos::cluster
