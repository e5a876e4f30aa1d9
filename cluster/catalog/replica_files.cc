#include "cluster/catalog/replica_files.h"

#include <google/protobuf/unknown_field_set.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "base/log/log.h"
#include "base/status_macros.h"
#include "base/storage/record_log.h"
#include "cluster/catalog/freshness_stamp.h"
#include "cluster/raft/state/image_file.h"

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

// Passes `image` to `sink`, padded to kImageBytesMin.
absl::Status StreamPaddedImage(const ByteSource& image, const ByteSink& sink) {
  std::string beginning;  // Held back until the image is known to need no padding.
  bool is_large = false;
  RETURN_IF_ERROR(image([&](std::string_view piece) {
    if (is_large) return sink(piece);
    is_large = beginning.append(piece).size() >= ReplicaFiles::kImageBytesMin;
    return is_large ? sink(std::exchange(beginning, {})) : absl::OkStatus();
  }));
  if (is_large) return absl::OkStatus();
  ASSIGN_OR_RETURN(const std::string padded, PadImage(beginning, ReplicaFiles::kImageBytesMin));
  return sink(padded);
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

absl::StatusOr<std::optional<absl::Time>> ReplicaFiles::Load(CatalogFollower& follower) {
  const std::optional<absl::Time> image_time = ReadStamp(files_.image_path());
  if (!image_time) return std::nullopt;
  RETURN_IF_ERROR(files_.ReadImage([&](const ByteSource& image) { return follower.Load(image); }));
  std::string last_applied;
  const auto apply = [&](std::string changes) {
    if (!follower.LoadChanges(changes).ok()) return false;
    last_applied = std::move(changes);
    return true;
  };
  if (!files_.ReadLog(apply, files_.image_bytes()).ok() && follower.has_tokens()) {
    follower.Unload();
    return absl::DataLossError(files_.log_path() + " is damaged, and may have revoked a token");
  }
  const absl::Time changes_time = ReadStamp(files_.log_path()).value_or(*image_time);
  if (files_.is_intact()) return files_.log_bytes() > 0 ? changes_time : *image_time;
  PHAROS_LOG(kWarn, "agent.client",
             "Ignoring changes in %s that are damaged or do not follow the stored replica: "
             "index=%d",
             files_.log_path(), follower.index());
  // The file's time belongs to the lost changes, and the image may be weeks older.
  return std::max(*image_time, std::min(TimeOfLastChange(last_applied), changes_time));
}

bool ReplicaFiles::CanAppend(size_t bytes, bool is_urgent) const {
  const size_t limit = is_urgent ? files_.image_bytes() : files_.image_bytes() / 8 * 7;
  return files_.is_intact() && files_.log_bytes() + kLogRecordHeaderBytes + bytes <= limit;
}

absl::Status ReplicaFiles::WriteImage(const ByteSource& image, absl::Time current_at) {
  return files_.WriteImage([&](const ByteSink& sink) { return StreamPaddedImage(image, sink); },
                           current_at);
}

void ReplicaFiles::SetCurrentAt(absl::Time time) const {
  if (files_.is_intact())
    WriteStamp(files_.log_bytes() > 0 ? files_.log_path() : files_.image_path(), time);
}

}  // namespace pharos::cluster
