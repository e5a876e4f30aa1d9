#include "cluster/catalog/replica_files.h"

#include <fcntl.h>
#include <unistd.h>

#include <array>
#include <cerrno>

#include "absl/cleanup/cleanup.h"
#include "base/crc32.h"
#include "base/file.h"
#include "base/log.h"
#include "base/status_macros.h"
#include "cluster/catalog/freshness_stamp.h"

namespace pharos::cluster {
namespace {

constexpr size_t kRecordHeaderBytes = 8;

absl::Status AppendDurably(const std::string& path, std::string_view data) {
  const int fd = open(path.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
  if (fd < 0) return absl::ErrnoToStatus(errno, "cannot open " + path);
  const absl::Cleanup closes = [fd] { close(fd); };
  while (!data.empty()) {
    const ssize_t written = write(fd, data.data(), data.size());
    if (written < 0 && errno == EINTR) continue;
    if (written < 0) return absl::ErrnoToStatus(errno, "cannot write " + path);
    data.remove_prefix(static_cast<size_t>(written));
  }
  return fdatasync(fd) == 0 ? absl::OkStatus() : absl::ErrnoToStatus(errno, "cannot sync " + path);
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
  intact_ = !changes_time || LoadChanges(follower);
  if (!intact_) {
    PHAROS_LOG(kWarn, "agent.client",
               "Ignoring changes in %s that are damaged or do not follow the stored replica: "
               "index=%d",
               changes_path_, follower.index());
  }
  return intact_ && change_bytes_ > 0 ? changes_time : image_time;
}

bool ReplicaFiles::LoadChanges(CatalogFollower& follower) {
  const absl::StatusOr<std::string> file = ReadFile(changes_path_, image_bytes_);
  if (!file.ok()) return false;
  for (std::string_view rest = *file; !rest.empty();) {
    if (rest.size() < kRecordHeaderBytes) return false;
    const uint8_t* const header = AsOctets(rest).data();
    const std::string_view changes = rest.substr(kRecordHeaderBytes, LoadU32(header));
    if (changes.size() != LoadU32(header) || Crc32(changes) != LoadU32(header + 4) ||
        !follower.LoadChanges(changes).ok()) {
      return false;
    }
    rest.remove_prefix(kRecordHeaderBytes + changes.size());
  }
  change_bytes_ = file->size();
  return true;
}

bool ReplicaFiles::CanAppend(size_t bytes) const {
  return intact_ && image_bytes_ >= kSmallImageBytes &&
         change_bytes_ + kRecordHeaderBytes + bytes <= image_bytes_ / 2;
}

absl::Status ReplicaFiles::Append(std::string_view changes, absl::Time current_at) {
  std::array<uint8_t, kRecordHeaderBytes> header{};
  StoreU32(header.data(), static_cast<uint32_t>(changes.size()));
  StoreU32(header.data() + 4, Crc32(changes));
  intact_ = false;
  RETURN_IF_ERROR(AppendDurably(changes_path_, std::string(AsText(header)).append(changes)));
  intact_ = true;
  change_bytes_ += header.size() + changes.size();
  SetCurrentAt(current_at);
  return absl::OkStatus();
}

absl::Status ReplicaFiles::WriteImage(std::string_view image, absl::Time current_at) {
  intact_ = false;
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
