// Decides the leader's next change of the Raft configuration. It takes what is known of each server
// and the time, and does no I/O.
//
// A new server is added, gets the log, and votes once it is stable. A member is removed if it has
// left, if a server with its name or node ID has taken its place, or if it is dead or
// replaced and the cluster keeps its expected size without it. See
// docs/decisions/0039-repairing-a-cluster.md.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "cluster/raft/servers/autopilot.h"
#include "cluster/raft/servers/known_servers.h"

namespace pharos::cluster {

struct MembershipChange {
  enum class Kind : uint8_t {
    kRemoveSuperseded,
    kRemoveDeparted,
    kAdd,
    kFollow,
    kVote,
    kRemoveDead
  };
  Kind kind = Kind::kAdd;
  peer::v1::Server server;
};
// For the log: `adding server`.
const char* Describe(MembershipChange::Kind kind);

// Whether a majority of the other voters has answered the leader within `timeout`. If not, the
// removal of `id` would take effect at once and never be committed.
bool HasQuorumWithout(const AutopilotState& state, uint64_t id, absl::Duration timeout);
// The same if `id` stops, but stays a member.
bool HasQuorumWhileDown(const AutopilotState& state, uint64_t id, absl::Duration timeout);

// Pairs of running members that have one name or node ID, in words for operators.
std::vector<std::string> DescribeSharedIdentities(const AutopilotState& state);

class MembershipPlanner {
 public:
  struct Input {
    AutopilotOptions options;
    AutopilotState state;  // The leader's, after JudgeHealth.
    std::vector<Candidate> candidates;
    std::set<std::string> departed;  // Node IDs of the servers that have left the gossip pool.
    absl::Duration election_timeout;
  };

  // Changes for a server whose last change failed wait for a while, and others go ahead.
  std::optional<MembershipChange> Next(const Input& input, uint64_t now_ms);
  void OnResult(const MembershipChange& change, const absl::Status& status, uint64_t now_ms);
  // The changes that keep failing, in words for operators.
  std::vector<std::string> DescribeFailures() const;

  // To be called regularly on every server, as any may lead next.
  void NoteVoters(const std::set<uint64_t>& voters, uint64_t now_ms);
  // The Raft ID of the newest voter while a surplus one that is down still counts, so that the next
  // server must not be stopped yet; else 0. `is_changing`: a change is not committed.
  uint64_t UnfinishedReplacement(const Input& input, bool is_changing) const;

  // Next does this too. Call it more often, so that a short-lived leader misses no growth.
  void NoteSize(const AutopilotState& state);
  // An operator is removing this member, so the cluster is meant to be smaller.
  void ScaleDown(const AutopilotState& state, uint64_t id);
  // The most voters that have been running at once, since it was last scaled down; 0 if
  // that is not known. Followers take it from the leader, so that it outlasts an election.
  uint32_t peak_size() const { return peak_size_; }
  void SetPeakSize(uint32_t size) { peak_size_ = size; }

 private:
  struct Failure {
    int count = 0;
    uint64_t retry_ms = 0;
    std::string text;
  };

  uint32_t ExpectedVoters(const Input& input) const;
  bool HasSurplus(const Input& input) const;
  // Whether it is a surplus voter that has not answered since another was promoted.
  bool IsReplaced(const Input& input, const AutopilotServer& member, uint64_t now_ms) const;
  // The most urgent first.
  std::vector<MembershipChange> WantedChanges(const Input& input, uint64_t now_ms) const;

  uint32_t peak_size_ = 0;
  std::set<uint64_t> voters_;
  std::optional<uint64_t> promoted_ms_;   // When the last voter was added.
  std::map<uint64_t, Failure> failures_;  // By Raft ID.
};

}  // namespace pharos::cluster
