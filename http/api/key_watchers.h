// Reads of keys and sessions on one HTTP thread of a server, including those that block.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "base/mutex.h"
#include "base/subscription.h"
#include "base/threads/loop.h"
#include "base/threads/loop_mailbox.h"
#include "cluster/catalog/catalog_access.h"
#include "http/api/key_list.h"
#include "http/api/large_reads.h"
#include "http/api/read_options.h"
#include "http/api/wait_list.h"
#include "kv/store.h"

namespace pharos::http {

struct KeyReading {
  enum class Kind : uint8_t { kKey, kPrefix, kSessions };
  Kind kind = Kind::kKey;
  std::string name;  // The key or the prefix.
  // The response, without the headers that all reads have. It may depend only on its arguments and
  // on the request's path and query. For a long list, it is called in the pool.
  std::function<Response(const kv::Store&, const Access&)> respond;
  // Optional, if the index also moves for other changes: a read waits until this changes too.
  std::function<uint64_t(const kv::Store&)> digest = nullptr;
  bool is_one_session = false;
  std::optional<KeyList> list = std::nullopt;  // What `respond` writes, if it can be streamed.
};

class KeyWatchers {
 public:
  // On the loop's thread. `catalog` has keys() and outlives this; `large_reads` ends first. Reads
  // that are not stale end once there has been no leader for `hold`.
  KeyWatchers(Loop& loop, cluster::CatalogAccess& catalog, LargeReads& large_reads,
              absl::Duration hold);
  ~KeyWatchers();
  KeyWatchers(const KeyWatchers&) = delete;
  KeyWatchers& operator=(const KeyWatchers&) = delete;

  // Answers at once, or when the reading has changed since options.index, or when the wait is over.
  void Answer(const std::shared_ptr<Exchange>& exchange, const ReadOptions& options,
              KeyReading reading);
  // For other reads. Calls `read` with the store: at once, or after a snapshot has been loaded.
  void WithStore(std::function<void(const kv::Store&)> read);

 private:
  struct Waiter {
    std::shared_ptr<Exchange> exchange;
    KeyReading reading;
    ReadStyle style;
    uint64_t index = 0;  // A higher one ends the wait.
    bool was_missing = false;
    uint64_t restore_index = 0, digest = 0;
  };
  using ByName = std::map<std::string, std::set<uint64_t>, std::less<>>;
  // One version of the store, with what has been worked out from it for several requests.
  class Round;

  void OnChanges(const kv::Changes& changes);  // On the raft thread.
  void WakeChanged();
  std::set<uint64_t> Concerned(const kv::Changes& changes) const;
  void WakeExpired(const std::vector<uint64_t>& ids);
  void RespondWithStream(const Waiter& reader, const ReadResult& result);
  void RespondToAll(std::vector<Waiter> waiters);
  // For a read that has found kv::Store::is_loading.
  void RetrySoon(std::function<void()> retry);
  void EndWithoutLeader();
  Waiter Take(uint64_t id);
  ByName& IndexOf(KeyReading::Kind kind);
  void SetWanted(bool wanted);

  cluster::CatalogAccess& catalog_;
  LargeReads& large_reads_;
  const absl::Duration hold_;
  WaitList wait_list_;
  LoopTimer leader_timer_, retry_timer_;
  std::vector<std::function<void()>> retries_;  // At most one for each request.
  std::map<uint64_t, Waiter> waiters_;
  ByName by_key_, by_prefix_, of_sessions_;
  std::shared_ptr<LoopMailbox> mailbox_;
  Mutex mutex_;
  bool wanted_ ABSL_GUARDED_BY(mutex_) = false;
  kv::Changes changes_ ABSL_GUARDED_BY(mutex_);  // Not empty: WakeChanged is on its way.
  Subscription subscription_;
};

}  // namespace pharos::http
