#include "cluster/raft/engine/memory_disk.h"

#include <utility>

#include "base/check.h"
#include "base/status_macros.h"

namespace pharos::cluster {

LogState MemoryDisk::Load() {
  LogState state = content_ == nullptr ? LogState() : *content_;
  for (LogEntry& entry : state.entries) {
    if (entry.type != EntryType::kConfiguration) entry.data = nullptr;
  }
  return state;
}

void MemoryDisk::Write(LogState state, WriteDone done) {
  CHECK(pending_ == nullptr);
  pending_ = std::make_shared<PendingWrite>(PendingWrite{std::move(state), std::move(done)});
  later_([this, write = std::weak_ptr(pending_)] {
    if (!write.expired()) CompleteWrite();
  });
}

absl::StatusOr<std::shared_ptr<const std::string>> MemoryDisk::Read(uint64_t index) {
  if (content_ == nullptr || index - content_->first_index >= content_->entries.size()) {
    return absl::DataLossError("the entry is not stored");
  }
  return content_->entries[index - content_->first_index].data;
}

absl::Status MemoryDisk::Store(const LogState& state) {
  if (filter_ != nullptr) RETURN_IF_ERROR(filter_(state));
  if (free_kilobytes_ == 0) return absl::ResourceExhaustedError("the disk is full");
  if (content_ == nullptr) return absl::OkStatus();
  std::deque<LogEntry> entries = std::move(content_->entries);
  const uint64_t kept_through = state.last_index - state.entries.size();
  while (!entries.empty() && entries.back().index > kept_through) entries.pop_back();
  while (!entries.empty() && entries.front().index < state.first_index) entries.pop_front();
  entries.insert(entries.end(), state.entries.begin(), state.entries.end());
  CHECK(entries.size() == state.last_index + 1 - state.first_index);
  *content_ = state;
  content_->entries = std::move(entries);
  return absl::OkStatus();
}

void MemoryDisk::CompleteWrite() {
  const std::shared_ptr<PendingWrite> write = std::exchange(pending_, nullptr);
  write->done(Store(write->state));
}

void MemoryDisk::Crash(bool after_write) {
  if (after_write && pending_ != nullptr) Store(pending_->state).IgnoreError();
  content_ = nullptr;
}

void MemoryDisk::Finish() {
  while (pending_ != nullptr) CompleteWrite();
}

}  // namespace pharos::cluster
