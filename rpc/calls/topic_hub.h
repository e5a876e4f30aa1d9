// Who on the thread `grpc` waits for changes of the catalog, by what they wait for.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "cluster/catalog/change_feed.h"
#include "cluster/parts/part_cache.h"
#include "registry/snapshot/topic.h"
#include "rpc/calls/catalogs.h"
#include "rpc/calls/streams.h"

namespace pharos::rpc {

// On the loop's thread.
class TopicHub {
 public:
  // Told once of each publication (or several together) that one of its topics is among; the topics
  // are all of the publication's. May add and remove waiters, itself, too.
  using Wake = std::function<void(const std::set<registry::Topic>& topics)>;

  // Closing `mailbox` ends the calls from `remote`. Before anybody is told of a change, the streams
  // that have lost their permissions are ended.
  TopicHub(Loop& loop, std::shared_ptr<LoopMailbox> mailbox, cluster::CatalogAccess& catalog,
           cluster::PartCache& remote, Streams& streams);

  // From then on every change is told: whoever reads the snapshot afterwards misses none.
  uint64_t Add(const std::vector<Subject>& subjects, Wake wake);
  void Remove(uint64_t id);
  // Call it periodically: if a datacenter has come or gone, wakes all who wait for other ones.
  void CheckDatacenters();

 private:
  struct Waiter {
    std::vector<registry::Topic> topics;  // Of the agent's own datacenter.
    std::set<registry::Topic> remote_topics;
    std::vector<std::unique_ptr<cluster::PartWatcher>> remote_watchers;
    Wake wake;
    std::shared_ptr<void> held;  // What is waited for.
  };

  void OnChange(const std::set<registry::Topic>& topics);
  void Notify(uint64_t id, const std::set<registry::Topic>& topics);

  const std::shared_ptr<LoopMailbox> mailbox_;
  cluster::CatalogAccess& catalog_;
  cluster::PartCache& remote_;
  Streams& streams_;
  std::set<std::string> datacenters_;  // As last checked.
  bool knows_all_datacenters_ = false;
  cluster::ChangeFeed feed_;
  uint64_t last_id_ = 0;
  absl::flat_hash_map<uint64_t, Waiter> waiters_;
  absl::flat_hash_map<registry::Topic, absl::flat_hash_set<uint64_t>> by_topic_;
};

}  // namespace pharos::rpc
