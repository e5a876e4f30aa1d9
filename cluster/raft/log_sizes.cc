#include "cluster/raft/log_sizes.h"

#include <algorithm>

namespace pharos::cluster {

void LogSizes::Reset(uint64_t next_index) {
  entries_.clear();
  first_index_ = next_index;
  dropped_bytes_ = 0;
}

void LogSizes::Append(uint64_t term, uint64_t bytes) {
  entries_.push_back({.term = term, .total_bytes = BytesThrough(UINT64_MAX) + bytes});
}

void LogSizes::Truncate(uint64_t index) {
  if (index <= first_index_) return Reset(index);
  entries_.resize(std::min<uint64_t>(entries_.size(), index - first_index_));
}

void LogSizes::DropThrough(uint64_t index) {
  for (; !entries_.empty() && first_index_ <= index; ++first_index_) {
    dropped_bytes_ = entries_.front().total_bytes;
    entries_.pop_front();
  }
}

uint64_t LogSizes::BytesThrough(uint64_t index) const {
  if (entries_.empty() || index < first_index_) return dropped_bytes_;
  return entries_[std::min<uint64_t>(index - first_index_, entries_.size() - 1)].total_bytes;
}

uint64_t LogSizes::Bytes(uint64_t after, uint64_t through) const {
  return after >= through ? 0 : BytesThrough(through) - BytesThrough(after);
}

uint64_t LogSizes::CountFitting(uint64_t last, uint64_t bytes) const {
  uint64_t after = last;
  while (after >= first_index_ && after > 0 && Bytes(after - 1, last) <= bytes) --after;
  return last - after;
}

uint64_t LogSizes::TermAt(uint64_t index) const {
  const bool has = index >= first_index_ && index - first_index_ < entries_.size();
  return has ? entries_[index - first_index_].term : 0;
}

}  // namespace pharos::cluster
