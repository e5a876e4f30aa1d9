#include "cluster/catalog/replica_files.h"

#include <fcntl.h>
#include <google/protobuf/unknown_field_set.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "base/crc32.h"
#include "base/file.h"
#include "base/log.h"
#include "base/status_macros.h"
#include "cluster/catalog/freshness_stamp.h"
#include "cluster/raft/image_file.h"

namespace pharos::cluster {
namespace {

constexpr size_t kRecordHeaderBytes = 8;

absl::Status AppendDurably(const std::string& path, bool is_new, std::string_view data,
                           absl::Time stamp) {
  const int fd = open(path.c_str(), O_WRONLY | O_APPEND | O_CLOEXEC | (is_new ? O_CREAT : 0), 0600);
  if (fd < 0) return FileError("open", path, errno);
  const absl::Cleanup closes = [fd] { close(fd); };
  RETURN_IF_ERROR(WriteAll(fd, data, path));
  WriteStamp(path, stamp);  // After the sync, it would cost a second journal commit.
  if (fdatasync(fd) != 0) return FileError("sync", path, errno);
  return is_new ? SyncDirectoryOf(path) : absl::OkStatus();
}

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
    : image_file_(data_dir, "replica/catalog",
                  {.bytes_max = CatalogFollower::kImageOctetsMax, .repairable = false}),
      image_path_(image_file_.path()),
      changes_path_(data_dir + "/replica/changes") {}

absl::StatusOr<std::optional<absl::Time>> ReplicaFiles::Load(CatalogFollower& follower) {
  const std::optional<absl::Time> image_time = ReadStamp(image_path_);
  if (!image_time) return std::nullopt;
  {
    ASSIGN_OR_RETURN(const std::string image, image_file_.Read());
    RETURN_IF_ERROR(follower.Load(AsOctets(image)));
    image_bytes_ = image.size();
  }
  const std::optional<absl::Time> changes_time = ReadStamp(changes_path_);
  absl::Time changed_at = absl::InfinitePast();
  intact_ = !changes_time || LoadChanges(follower, changed_at);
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

bool ReplicaFiles::LoadChanges(CatalogFollower& follower, absl::Time& changed_at) {
  const absl::StatusOr<std::string> file = ReadFile(changes_path_, image_bytes_);
  if (!file.ok()) return false;
  std::string_view rest = *file, last;
  while (rest.size() >= kRecordHeaderBytes) {
    const uint8_t* const header = AsOctets(rest).data();
    const std::string_view changes = rest.substr(kRecordHeaderBytes, LoadU32(header));
    // A power cut can leave zeros, which look like an empty record.
    if (changes.empty() || changes.size() != LoadU32(header) ||
        Crc32(changes) != LoadU32(header + 4) || !follower.LoadChanges(changes).ok()) {
      break;
    }
    last = changes;
    rest.remove_prefix(kRecordHeaderBytes + changes.size());
  }
  if (!rest.empty()) {
    changed_at = TimeOfLastChange(last);
    return false;
  }
  change_bytes_ = file->size();
  return true;
}

bool ReplicaFiles::CanAppend(size_t bytes, bool is_urgent) const {
  const size_t limit = is_urgent ? image_bytes_ : image_bytes_ / 2;
  return intact_ && change_bytes_ + kRecordHeaderBytes + bytes <= limit;
}

absl::Status ReplicaFiles::Append(std::string_view changes, absl::Time current_at) {
  std::array<uint8_t, kRecordHeaderBytes> header{};
  StoreU32(header.data(), static_cast<uint32_t>(changes.size()));
  StoreU32(header.data() + 4, Crc32(changes));
  intact_ = false;
  if (access(image_path_.c_str(), F_OK) != 0) return FileError("find", image_path_, errno);
  RETURN_IF_ERROR(AppendDurably(changes_path_, change_bytes_ == 0,
                                std::string(AsText(header)).append(changes), current_at));
  intact_ = true;
  change_bytes_ += header.size() + changes.size();
  return absl::OkStatus();
}

absl::Status ReplicaFiles::WriteImage(std::string_view image, absl::Time current_at) {
  intact_ = false;
  std::string padded;
  if (image.size() < kImageBytesMin) {
    ASSIGN_OR_RETURN(padded, PadImage(image, kImageBytesMin));
    image = padded;
  }
  RETURN_IF_ERROR(image_file_.Write(image));
  WriteStamp(image_path_, current_at);
  if (ReadStamp(changes_path_)) RETURN_IF_ERROR(RemoveFile(changes_path_));
  intact_ = true;
  image_bytes_ = image.size();
  change_bytes_ = 0;
  return absl::OkStatus();
}

void ReplicaFiles::SetCurrentAt(absl::Time time) const {
  if (intact_) WriteStamp(change_bytes_ > 0 ? changes_path_ : image_path_, time);
}

}  // namespace pharos::cluster
