// The results of large reads that are being encoded or whose bodies are still in use, so that all
// HTTP threads share them. It keeps none of them alive.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "absl/container/flat_hash_map.h"
#include "absl/functional/function_ref.h"
#include "base/mutex.h"
#include "http/api/response_cache.h"
#include "http/server/message.h"

namespace pharos::kv {
struct Store;
}

namespace pharos::http {

struct ReadResult {
  Response response;  // Without the headers that all reads have.
  bool has_cut = false;
  uint64_t index = 0;
  ResponseCache::Version version;
  // Set for a list of keys that is too long for a body. Each reader gets a stream of it.
  std::shared_ptr<const kv::Store> store = nullptr;
  size_t stream_bytes = 0;  // The memory of such a stream.
};

// Any thread. Owned by a shared_ptr.
class SharedResults : public std::enable_shared_from_this<SharedResults> {
 public:
  using Make = absl::FunctionRef<std::optional<ReadResult>()>;
  // Calls `make` unless there is a result for `key`. Waits while another thread makes it.
  std::optional<ReadResult> Get(const std::string& key, Make make);

 private:
  struct Entry;
  std::shared_ptr<Entry> FindOrAdd(const std::string& key);
  void RemoveIfUnused(const std::string& key);

  Mutex mutex_;
  absl::flat_hash_map<std::string, std::weak_ptr<Entry>> entries_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace pharos::http
