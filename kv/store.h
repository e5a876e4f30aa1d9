// Keys and sessions as readers see them: one immutable value. Any thread may read it under a guard
// or a pin (base/threads/published.h); only the writer's thread copies or destroys one.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/containers/persistent_list.h"
#include "kv/entry_list.h"
#include "proto/kv.pb.h"

namespace pharos::kv {

struct Session : RefCounted {
  v1::Session definition;
};
using Sessions = PersistentList<Ref<const Session>>;

struct Store {
  EntryList keys;
  // They keep the index of a prefix from falling when its newest key is deleted.
  EntryList tombstones;
  EntryList tree_tombstones;  // Each for all keys that began with its key.
  // An entry for each locked key, whose own key is the session's ID followed by that key.
  EntryList locks;
  // Keys that cannot be locked, each with the session that held it and the delay in ms as flags.
  EntryList lock_delays;
  // The servers' own secrets, such as DNSSEC keys. Transactions and the HTTP API cannot reach them.
  EntryList internal;
  Sessions sessions;                             // By ID.
  size_t session_bytes = 0, session_checks = 0;  // Sums over all sessions.

  uint64_t keys_index = 0, sessions_index = 0;  // Of the last change of any.
  // Indexes here are those of the log plus this. It keeps them growing after a restore from a
  // cluster whose log was longer.
  uint64_t index_offset = 0;
  uint64_t restore_index = 0;  // When a backup was last restored.
  // Set in the empty store that is published while a snapshot replaces a large one. Readers must
  // wait for the next publication.
  bool is_loading = false;

  // False until the first change. Only a store in use needs servers that know of keys.
  bool is_in_use() const { return keys_index != 0 || sessions_index != 0 || internal.size() > 0; }
  // Null if there is none.
  const v1::Session* FindSession(std::string_view id) const;
  // X-Consul-Index for a read of all keys with a prefix. It looks at them all.
  uint64_t PrefixIndex(std::string_view prefix) const;
};

inline size_t CountChecks(const v1::Session& session) {
  return static_cast<size_t>(session.checks_size()) +
         static_cast<size_t>(session.node_checks_size()) +
         static_cast<size_t>(session.service_checks_size());
}
Sessions::Point LowerBound(const Sessions& sessions, std::string_view id);
// The key of an entry in Store::locks.
std::string LockKey(std::string_view session, std::string_view key);

// What a publication changed, for those who wait.
struct Changes {
  // Beyond this, only `many` is set.
  static constexpr size_t kBytesMax = size_t{1} << 20;

  std::vector<std::string> keys, trees;  // Written or deleted keys, and deleted prefixes.
  size_t bytes = 0;
  bool sessions = false;
  bool many = false;  // Anything may have changed.

  bool empty() const { return keys.empty() && trees.empty() && !sessions && !many; }
  void AddKey(std::string_view key) { Add(keys, key); }
  void AddTree(std::string_view prefix) { Add(trees, prefix); }
  void Append(const Changes& later);

 private:
  void Add(std::vector<std::string>& names, std::string_view name);
};

// The keys that share their text up to and including the first slash.
struct PrefixSize {
  std::string prefix;
  size_t keys = 0, bytes = 0;
};
// Those with the most keys first. `bytes` stays 0, and only the first few thousand prefixes are
// compared, so that the cost does not depend on the number of keys.
std::vector<PrefixSize> LargestPrefixes(const Store& store, size_t count);

}  // namespace pharos::kv
