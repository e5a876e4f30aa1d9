// Which cluster an import's source is, and how far it had got. It keeps an import from following a
// cluster that has lost its data.
//
// Consul has no cluster ID, so a cluster counts as the same while it has one of the servers that it
// had before. The record is the target's key `_pharos-import/sources/ID`, and the journals of that
// source are below `_pharos-import/ID/`.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>

#include "cli/client/api_client.h"

namespace pharos::agent {

struct SourceState {
  std::set<std::string> servers;  // Their IDs.
  uint64_t key_index = 0, node_index = 0;
};

absl::StatusOr<std::set<std::string>> ReadServerIds(const ApiClient& client);
// Leaves `servers` empty.
absl::StatusOr<SourceState> ReadSourceIndexes(const ApiClient& source);
bool HaveCommonServer(const std::set<std::string>& a, const std::set<std::string>& b);

class SourceRecord {
 public:
  // That of the cluster with these servers, else that of the address, else a new one.
  static absl::StatusOr<SourceRecord> Find(const ApiClient& target, std::string address,
                                           const std::set<std::string>& servers);

  // Both are empty if nothing can be stored.
  const std::string& id() const { return id_; }
  std::string folder() const;
  // Whether `state` has the recorded cluster's servers, as far as both are known.
  bool IsSameCluster(const SourceState& state) const;
  // Those of "keys" and "nodes" whose index is lower than the recorded one, each with a message.
  std::map<std::string, std::string> FallenIndexes(const SourceState& state) const;
  void Update(const SourceState& state);
  absl::Status Save() const;
  // From now on, nothing is stored.
  void KeepInMemory() { id_.clear(); }

 private:
  SourceRecord(const ApiClient& target, std::string address)
      : target_(target), address_(std::move(address)) {}

  const ApiClient& target_;
  std::string address_, id_;
  std::string stopped_;  // Where a stored record says that an index has fallen.
  SourceState state_;
};

}  // namespace pharos::agent
