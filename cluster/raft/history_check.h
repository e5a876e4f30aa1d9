// Raft trusts that an index and a term identify an entry. Servers whose disks were rolled back can
// use a term a second time, so each follower also shows a new leader the last entry that it had
// committed. If the leader lacks it, the follower stops (RaftEngine::has_other_history).
#pragma once

#include <cstdint>
#include <map>
#include <set>

#include "cluster/raft/node_context.h"

namespace pharos::cluster {

class HistoryCheck {
 public:
  explicit HistoryCheck(NodeContext& node) : node_(node) {}

  // For followers. To be called before the engine gets a message.
  void BeforeMessage();
  void OnRequest(const peer::v1::Confirm& confirm);
  void FillReport(peer::v1::ConfirmResult& result) const { *result.mutable_committed() = own_; }

  // For the leader.
  void FillRequest(peer::v1::Confirm& confirm) const;
  void OnReport(uint64_t from, const peer::v1::ConfirmResult& result);
  // Also when the log is replaced.
  void OnLeadershipChanged();

 private:
  // The checksum is 0 unless the log has a command there.
  peer::v1::Committed Describe(uint64_t index) const;

  NodeContext& node_;
  peer::v1::Committed own_;
  std::map<uint64_t, uint64_t> compared_;  // The index of each follower, by Raft ID.
  std::set<uint64_t> contradicted_;
};

}  // namespace pharos::cluster
