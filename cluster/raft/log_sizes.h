// The size and term of each entry of a Raft log, for the limits in bytes that libraft lacks.
#pragma once

#include <cstdint>
#include <deque>

namespace pharos::cluster {

class LogSizes {
 public:
  // Forgets all entries; the next one gets `next_index`.
  void Reset(uint64_t next_index);
  void Append(uint64_t term, uint64_t bytes);
  // Removes the entry at `index` and all later ones.
  void Truncate(uint64_t index);
  // Removes the entry at `index` and all earlier ones.
  void DropThrough(uint64_t index);

  // Of the entries in (after, through] that it has.
  uint64_t Bytes(uint64_t after, uint64_t through) const;
  uint64_t bytes() const { return BytesThrough(UINT64_MAX) - dropped_bytes_; }
  // How many entries, ending with the one at `last`, fit into `bytes`.
  uint64_t CountFitting(uint64_t last, uint64_t bytes) const;
  // 0 for an entry that it does not have.
  uint64_t TermAt(uint64_t index) const;

 private:
  struct Entry {
    uint64_t term;
    uint64_t total_bytes;  // Of this entry and all earlier ones, including those dropped.
  };
  uint64_t BytesThrough(uint64_t index) const;

  std::deque<Entry> entries_;
  uint64_t first_index_ = 1;
  uint64_t dropped_bytes_ = 0;
};

}  // namespace pharos::cluster
