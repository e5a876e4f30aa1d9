#include "cluster/raft/engine/raft_log.h"

#include <algorithm>
#include <iterator>
#include <optional>
#include <utility>

#include "base/check.h"

namespace pharos::cluster {
namespace {

// It was checked when it was received, and has had a checksum since.
std::vector<RaftServer> DecodeChecked(std::string_view configuration) {
  std::optional<std::vector<RaftServer>> servers = DecodeConfiguration(configuration);
  CHECK(servers.has_value());
  return *std::move(servers);
}

}  // namespace

void RaftLog::Load(LogState state) {
  vote_ = state.vote;
  if (state.snapshot != nullptr) Install(state.snapshot);
  first_index_ = state.first_index;
  for (LogEntry& entry : state.entries) Append(std::move(entry));
  evicted_index_ = last_index();
  commit_index_ = std::min(state.commit_index, last_index());
  stored_ = {vote_, snapshot_, last_index(), commit_index_};
}

void RaftLog::Append(LogEntry entry) {
  const uint64_t previous = entry.index - 1;
  CHECK(previous <= last_index() && entry.index >= first_index_);
  slots_.resize(entry.index - first_index_);
  stored_.index = std::min(stored_.index, previous);
  writing_.index = std::min(writing_.index, previous);
  evicted_index_ = std::min(evicted_index_, previous);
  commit_index_ = std::min(commit_index_, previous);
  if (entry.index > snapshot_index()) {
    configurations_.erase(configurations_.upper_bound(previous), configurations_.end());
    if (entry.type == EntryType::kConfiguration) {
      configurations_[entry.index] = DecodeChecked(*entry.data);
    }
  }
  const uint64_t total_bytes = BytesThrough(previous) + entry.size;
  slots_.push_back({std::move(entry), total_bytes});
}

void RaftLog::Compact(std::shared_ptr<const RaftSnapshot> snapshot, uint64_t through) {
  snapshot_ = std::move(snapshot);
  removed_bytes_ = BytesThrough(through);
  for (; first_index_ <= through; ++first_index_) slots_.pop_front();
  configurations_.erase(configurations_.begin(),
                        configurations_.lower_bound(snapshot_->configuration_index));
}

void RaftLog::Install(std::shared_ptr<const RaftSnapshot> snapshot) {
  snapshot_ = std::move(snapshot);
  slots_.clear();
  first_index_ = snapshot_->index + 1;
  stored_.index = writing_.index = evicted_index_ = 0;
  // What is left of a damaged log may have none. It is only read.
  const std::string& servers = snapshot_->configuration;
  configurations_ = {{snapshot_->configuration_index,
                      servers.empty() ? std::vector<RaftServer>() : DecodeChecked(servers)}};
}

void RaftLog::Evict(uint64_t applied_index) {
  const uint64_t unneeded = std::min(applied_index, stored_.index);
  evicted_index_ = std::max(evicted_index_, first_index_ - 1);
  while (Bytes(evicted_index_, unneeded) > kCachedBytes) {
    LogEntry& entry = slots_[++evicted_index_ - first_index_].entry;
    if (entry.type != EntryType::kConfiguration) entry.data = nullptr;
  }
}

bool RaftLog::has_changes() const {
  return stored_.index < last_index() || !is_vote_stored() || snapshot_ != stored_.snapshot;
}

LogState RaftLog::BeginWrite() {
  writing_ = {vote_, snapshot_, last_index(), commit_index_};
  LogState state{vote_, snapshot_, first_index_, last_index(), {}, commit_index_};
  for (uint64_t index = std::max(stored_.index + 1, first_index_); index <= last_index(); ++index) {
    state.entries.push_back(at(index));
  }
  return state;
}

void RaftLog::OnWritten() { stored_ = std::exchange(writing_, {}); }

uint64_t RaftLog::TermAt(uint64_t index) const {
  if (index >= first_index_ && index <= last_index()) return at(index).term;
  return snapshot_ != nullptr && index == snapshot_->index ? snapshot_->term : 0;
}

uint64_t RaftLog::BytesThrough(uint64_t index) const {
  index = std::min(index, last_index());
  return index < first_index_ ? removed_bytes_ : slots_[index - first_index_].total_bytes;
}

uint64_t RaftLog::Bytes(uint64_t after, uint64_t through) const {
  return through <= after ? 0 : BytesThrough(through) - BytesThrough(after);
}

const std::pair<const uint64_t, std::vector<RaftServer>>& RaftLog::ConfigurationAt(
    uint64_t index) const {
  return *std::prev(configurations_.upper_bound(index));
}

}  // namespace pharos::cluster
