// The health of the servers, as a pure function of what the leader sees.
// Source: Consul's autopilot, whose options these are.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "cluster/raft/engine/raft_engine.h"
#include "proto/log.pb.h"
#include "proto/peer.pb.h"

namespace pharos::cluster {

struct AutopilotOptions {
  bool cleanup_dead_servers = true;
  absl::Duration last_contact_threshold = absl::Milliseconds(200);
  uint64_t max_trailing_logs = 250;
  uint32_t min_quorum = 0;  // Dead servers stay when fewer voters than this would be left.
  absl::Duration server_stabilization_time = absl::Seconds(10);
  // How long a server has to be silent to count as dead.
  absl::Duration dead_after = absl::Seconds(30);
  // Settings of Consul Enterprise, which are only read back.
  std::string redundancy_zone_tag, upgrade_version_tag;
  bool disable_upgrade_migration = false;
  friend bool operator==(const AutopilotOptions&, const AutopilotOptions&) = default;
};

log::v1::Autopilot ToProto(const AutopilotOptions& options);
AutopilotOptions FromProto(const log::v1::Autopilot& proto);

// What the leader knows of a member.
struct AutopilotServer {
  uint64_t id = 0;
  RaftRole role = RaftRole::kSpare;
  bool leader = false;
  peer::v1::Server server;
  absl::Duration last_contact;
  uint64_t last_index = 0;
  uint64_t last_term = 0;  // 0 until it has answered this leader.
  // For how long it has lacked an entry that the leader has. Few entries may be many bytes.
  absl::Duration behind_for;
  std::string disk_fault = {};  // Why it cannot store its log; empty if it can.
  bool is_stopping = false;     // It still answers, but only to hand over.
  bool trails = false;          // By more than max_trailing_logs.
  bool healthy = false;
  absl::Duration stable_for;
};

struct AutopilotState {
  bool known = false;  // This server leads, and so knows.
  std::vector<AutopilotServer> servers;
  std::vector<std::string> joining;  // Names of running servers that are not members yet.
  std::vector<std::string> faults;   // That last until an operator acts, in words.
  // The Raft ID of a new voter whose predecessor is about to be removed; 0: none.
  uint64_t replacement = 0;
  bool healthy = false;
  int failure_tolerance = 0;  // Voters that may still fail.
};

// Without health, which follows from the rest (JudgeHealth).
peer::v1::AutopilotResult ToProto(const AutopilotState& state);
AutopilotState FromProto(const peer::v1::AutopilotResult& result);

// Whether it has missed so many heartbeats that it is down or cut off.
bool IsSilent(const AutopilotServer& server);

// Fills in what follows from the members' contacts and indexes.
void JudgeHealth(const AutopilotOptions& options, AutopilotState& state);
// Derives the health of the cluster from that of its servers.
void SummarizeHealth(AutopilotState& state);
// In words for operators; empty if the cluster is healthy.
std::vector<std::string> WhyUnhealthy(const AutopilotState& state);

}  // namespace pharos::cluster
