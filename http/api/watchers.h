// Requests that wait for the catalog to change (blocking queries), on one HTTP thread. A change
// wakes those it concerns and no others, and what many of them wait for is encoded once.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "base/json/json_writer.h"
#include "base/threads/loop.h"
#include "cluster/catalog/catalog_access.h"
#include "cluster/catalog/change_feed.h"
#include "http/api/cache_marks.h"
#include "http/api/large_reads.h"
#include "http/api/read_options.h"
#include "http/api/response_cache.h"
#include "http/api/wait_list.h"
#include "http/server/exchange.h"
#include "registry/snapshot/snapshot.h"
#include "registry/snapshot/topic.h"

namespace pharos::http {

using registry::Topic;

// Who may get the same encoded answer.
enum class Sharing : uint8_t {
  kNone,  // Only requests with the same token that are woken together.
  // Requests with the same permissions, for as long as the whole catalog stays the same.
  kWhileSameSnapshot,
  // The same for as long as the reading's index does, which must then follow every change.
  kWhileSameIndex,
};

// One read of the catalog: what it waits for and how it is answered. Functions of the snapshot and
// of what they hold; called on the thread that the request came to, any number of times.
struct Reading {
  // Any of these changing may change the answer.
  std::vector<Topic> topics;
  // The index at which the answer last changed.
  std::function<uint64_t(const registry::Snapshot&)> index;
  // The answer as JSON; an error is answered as such (http/server/errors.h).
  std::function<absl::Status(const registry::Snapshot&, JsonWriter&)> write;
  Sharing sharing = Sharing::kNone;
  // An estimate for `write` (large_reads.h). If it is high, `write` runs in the pool. Null: low.
  std::function<size_t(const registry::Snapshot&)> cost = nullptr;
  // Of the request it is for; Watchers::Answer sees to it.
  std::shared_ptr<Access> access = nullptr;
};

struct WatcherCounters {
  uint64_t asked = 0, waiting = 0, woken = 0, timed_out = 0, encoded = 0, cached_bytes = 0;
};

class Watchers {
 public:
  // On the loop's thread; what is borrowed outlives this, except that `large_reads` ends first.
  Watchers(Loop& loop, cluster::CatalogAccess& catalog, CacheMarks& cache_marks,
           LargeReads& large_reads, uint64_t seed);
  // On the loop's thread, or once it has ended, this ends; those who wait are forgotten.
  Watchers(const Watchers&) = delete;
  Watchers& operator=(const Watchers&) = delete;

  // Answers at once, or when the reading's index is above options.index or has gone back (the
  // catalog is of another history), or when the wait is over.
  void Answer(const std::shared_ptr<Exchange>& exchange, const ReadOptions& options,
              Reading reading);

  WatcherCounters counters() const;

 private:
  struct Waiter {
    std::shared_ptr<Exchange> exchange;
    Reading reading;
    ReadStyle style;
    uint64_t index;       // What the client has.
    uint64_t read_index;  // The reading's when the wait began.
  };
  // Requests that are answered together, from one snapshot.
  struct Round {
    explicit Round(cluster::CatalogAccess& catalog) : snapshot(catalog.published()) {}

    const Published<registry::Snapshot>::ReadGuard snapshot;
    absl::flat_hash_map<std::string, EncodedBody> encoded;  // By what was asked.
    size_t cost = 0;                                        // Of these.
    uint64_t id = 0;  // Unique in the process; 0 until it is needed.
  };

  void WakeChanged(const std::set<Topic>& topics);
  void WakeExpired(const std::vector<uint64_t>& ids);
  void Remove(uint64_t id);
  void Respond(const std::shared_ptr<Exchange>& exchange, const Reading& reading,
               const ReadStyle& style, Round& round);
  // Any thread.
  ReadResult Encode(const Reading& reading, bool pretty, const registry::Snapshot& snapshot,
                    std::shared_ptr<MemoryShare> share);
  void Cache(const std::string& key, const ReadResult& result);
  void Send(Exchange& exchange, const ReadStyle& style, ReadResult result);

  cluster::CatalogAccess& catalog_;
  CacheMarks& cache_marks_;
  LargeReads& large_reads_;
  cluster::ChangeFeed feed_;
  WaitList wait_list_;
  absl::flat_hash_map<uint64_t, std::unique_ptr<Waiter>> waiters_;
  absl::flat_hash_map<Topic, absl::flat_hash_set<uint64_t>> by_topic_;
  ResponseCache cache_;
  WatcherCounters counters_;
  std::atomic<uint64_t> encoded_ = 0;
};

}  // namespace pharos::http
