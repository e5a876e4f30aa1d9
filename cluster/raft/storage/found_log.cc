#include "cluster/raft/storage/found_log.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "base/status_macros.h"
#include "cluster/raft/engine/raft_configuration.h"
#include "cluster/raft/state/image_file.h"

namespace pharos::cluster {
namespace {

absl::StatusOr<std::shared_ptr<Blob>> OpenIntactImage(const std::string& path) {
  ASSIGN_OR_RETURN(std::shared_ptr<Blob> image, Blob::Open(path));
  RETURN_IF_ERROR(VerifyImageFile(*image));
  return image;
}

}  // namespace

void LogParts::NoteLoss(std::string what) {
  if (loss_.empty()) loss_ = std::move(what);
}

void LogParts::NoteDamage(uint64_t index, const std::string& what) {
  damaged_.try_emplace(index, what);
}

absl::Status LogParts::OfferSnapshot(const std::string& path, RaftSnapshot snapshot,
                                     const std::string& copy_path) {
  if (snapshot_ != nullptr) return absl::OkStatus();
  const absl::StatusOr<std::shared_ptr<Blob>> image = OpenIntactImage(path);
  const std::shared_ptr<Blob> copy =
      copy_path.empty() ? nullptr : OpenIntactImage(copy_path).value_or(nullptr);
  const absl::Status& status = image.status();
  if (absl::IsPermissionDenied(status) || (absl::IsUnavailable(status) && copy == nullptr))
    return status;
  if (!status.ok() && snapshot_damage_.empty()) {
    damaged_snapshot_index_ = snapshot.index;
    snapshot_damage_ = absl::IsNotFound(status) ? path + " is missing"
                                                : absl::StrCat(path, ": ", status.message());
  }
  snapshot.image = image.value_or(copy);
  snapshot.copy = image.ok() ? copy : nullptr;
  if (snapshot.image != nullptr) snapshot_ = std::make_shared<RaftSnapshot>(std::move(snapshot));
  return absl::OkStatus();
}

FoundLog LogParts::Assemble() && {
  FoundLog found;
  LogState& state = found.state;
  state.snapshot = snapshot_;
  state.last_index = snapshot_ == nullptr ? 0 : snapshot_->index;
  state.first_index = state.last_index + 1;
  uint64_t term = snapshot_ == nullptr ? 0 : snapshot_->term;
  // A crash left entries that the leader's snapshot was to replace.
  if (const auto last = entries.find(state.last_index);
      last != entries.end() && last->second.term != term) {
    entries.clear();
  }
  while (entries.contains(state.first_index - 1)) {
    state.entries.push_front(std::move(entries[--state.first_index]));
  }
  while (entries.contains(state.last_index + 1)) {
    LogEntry& entry = entries[state.last_index + 1];
    const bool is_valid = entry.type == EntryType::kConfiguration
                              ? DecodeConfiguration(*entry.data).has_value()
                              : entry.index > 1;
    if (!is_valid || entry.term < term) break;
    term = entry.term;
    state.last_index = entry.index;
    state.entries.push_back(std::move(entry));
  }
  state.vote = vote.term >= term ? vote : RaftVote{.term = term};

  if (damaged_snapshot_index_ > state.last_index) NoteLoss(snapshot_damage_);
  if (const auto next = damaged_.upper_bound(state.last_index); next != damaged_.end()) {
    NoteLoss(next->second);
  }
  if (entries.upper_bound(state.last_index) != entries.end()) {
    NoteLoss(absl::StrCat("the file with entry ", state.last_index + 1, " is missing"));
  }
  if (vote.term < term) NoteLoss("the file with the current term is missing");
  found.is_complete = loss_.empty();
  found.damage = !loss_.empty()     ? loss_
                 : damaged_.empty() ? snapshot_damage_
                                    : damaged_.begin()->second;
  return found;
}

std::vector<SnapshotFile> FindSnapshotFiles(const std::vector<std::string>& names) {
  std::vector<SnapshotFile> files;
  for (const std::string& name : names) {
    const std::vector<std::string> fields = absl::StrSplit(name, '-');
    SnapshotFile file{.name = name};
    uint64_t number = 0;
    if (fields.size() == 4 && fields[0] == "snapshot" && absl::SimpleAtoi(fields[1], &file.term) &&
        absl::SimpleAtoi(fields[2], &file.index) && absl::SimpleAtoi(fields[3], &number)) {
      files.push_back(std::move(file));
    }
  }
  std::ranges::sort(files, std::greater(), &SnapshotFile::index);
  return files;
}

}  // namespace pharos::cluster
