// Keeps the state of a server current while it cannot store its log. It asks the leader for
// committed entries, and applies them in memory. That is outside Raft: it acknowledges nothing.
//
// A server has one request open at a time. The leader holds it until there are new entries, or
// until its next tick.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "cluster/raft/catalog_lag.h"
#include "cluster/raft/node_context.h"
#include "cluster/raft/servers/known_servers.h"

namespace pharos::cluster {

class CommitFeed {
 public:
  CommitFeed(NodeContext& node, const KnownServers& known, CatalogLag& lag)
      : node_(node), known_(known), lag_(lag) {}

  // After each event: asks and answers what is due.
  void Pump();
  void Tick();
  void OnRequest(uint64_t from, const peer::v1::FeedRequest& request);
  void OnResult(uint64_t from, const peer::v1::FeedResult& result);
  // The Raft IDs of the servers that this leader feeds.
  std::vector<uint64_t> Readers() const;

 private:
  struct Reader {
    std::optional<peer::v1::FeedRequest> request;  // Not answered yet.
    // What was applied here when it first asked for a snapshot. An older one would set it back.
    uint64_t snapshot_index_min = 0;
    MonotonicTime heard;
  };

  void Ask();
  void Answer(uint64_t to, Reader& reader);

  NodeContext& node_;
  const KnownServers& known_;
  CatalogLag& lag_;
  std::map<uint64_t, Reader> readers_;  // By Raft ID, while this server leads.
  uint64_t request_id_ = 0;
  MonotonicTime ask_at_ = MonotonicTime::InfinitePast();
};

}  // namespace pharos::cluster
