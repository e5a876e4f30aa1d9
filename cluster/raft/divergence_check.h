// Compares the servers' checksums. About once a second, the leader names a log index in its Confirm
// messages. Each server reports its checksum once it has applied that index, and the leader
// announces the one that a majority of the voters has. A server with another one has diverged,
// and the leader lets one such server at a time replace its data.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <utility>

#include "proto/peer.pb.h"

namespace pharos::cluster {

class DivergenceCheck {
 public:
  // `checksum` returns that of the state as it is now.
  DivergenceCheck(uint64_t self, std::function<uint64_t()> checksum)
      : self_(self), checksum_(std::move(checksum)) {}

  // The state is that of every index from `first` to `last`; entries between them changed nothing.
  // Call it before each entry is applied, and after the last.
  void OnState(uint64_t first, uint64_t last);

  // For the leader. `last_index` is the end of its log, which no server has passed yet.
  void Lead(uint64_t now_ms, uint64_t last_index, const std::set<uint64_t>& voters);
  void FillRequest(peer::v1::Confirm& confirm) const;
  // Only servers that still run and store count, so the majority is a quorum by itself.
  void OnReport(uint64_t now_ms, uint64_t from, const peer::v1::ConfirmResult& result);
  // The voters differ, and no checksum has a majority.
  bool is_undecided() const { return is_undecided_; }

  // For followers.
  void OnRequest(const peer::v1::Confirm& confirm);
  void FillReport(peer::v1::ConfirmResult& result) const;

  // The index at which this server differs from the majority, once it may repair that; else 0.
  uint64_t diverged_at() const { return diverged_at_; }
  // The newest index at which it was found to agree.
  uint64_t verified_at() const { return verified_at_; }

 private:
  void Want(uint64_t index);
  void Compare();
  void ChooseRepair(uint64_t now_ms, const std::map<uint64_t, uint64_t>& reports,
                    const std::set<uint64_t>& voters);
  void ForgetReports(uint64_t id);

  uint64_t self_;
  std::function<uint64_t()> checksum_;
  uint64_t wanted_ = 0;               // The next index to take a checksum at; 0: none.
  std::map<uint64_t, uint64_t> own_;  // The last checksums, by index.
  peer::v1::Checksum agreed_;
  uint64_t repair_ = 0;  // The Raft ID of the server that may repair itself now.
  uint64_t diverged_at_ = 0, verified_at_ = 0;

  // Of the leader.
  uint64_t asked_index_ = 0, asked_ms_ = 0;
  std::map<uint64_t, std::map<uint64_t, uint64_t>> reports_;  // By index, then by Raft ID.
  std::map<uint64_t, uint64_t> reported_ms_;                  // By Raft ID.
  bool is_undecided_ = false;
  struct Repair {
    uint64_t id = 0, since_ms = 0;
    size_t voters = 0;
  } last_repair_;
};

}  // namespace pharos::cluster
