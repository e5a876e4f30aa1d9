// The calls that other agents have open at this server, so that a planned stop can send those
// agents elsewhere without failing any. Any thread.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>

#include "base/mutex.h"
#include "base/subscription.h"
#include "base/times.h"

namespace pharos::cluster {

class OpenCalls {
 public:
  enum class Kind : uint8_t {
    kCatalogStream,  // A client agent sends its other calls to the server that has this one.
    kWatch,          // It waits for a change, and can do that at any server.
    kRequest,        // It ends soon, and may have an effect.
  };

  // The call is open until the token ends. `refuse` ends it early, and is not used for a request.
  // nullopt: the call is to be refused at once.
  std::optional<Subscription> Add(Kind kind, std::function<void()> refuse);
  // Ends the catalog streams, so that their agents move. Then refuses all calls, and waits for the
  // requests in flight. Returns by `deadline`.
  void Drain(MonotonicTime deadline);
  // Ends the open calls, and admits new ones.
  void End(Kind kind);

 private:
  struct Calls {
    bool are_refused = false;
    std::map<uint64_t, std::function<void()>> open;
  };

  Calls& Of(Kind kind) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    return calls_[static_cast<size_t>(kind)];
  }
  void Refuse(Kind kind);
  bool IsIdle();

  Mutex mutex_;
  std::array<Calls, 3> calls_ ABSL_GUARDED_BY(mutex_);  // By kind.
  uint64_t last_number_ ABSL_GUARDED_BY(mutex_) = 0;
  MonotonicTime last_request_ ABSL_GUARDED_BY(mutex_) = MonotonicTime::InfinitePast();
};

}  // namespace pharos::cluster
