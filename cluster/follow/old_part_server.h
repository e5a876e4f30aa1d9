// Serves the Watch calls of agents of 0.6.0: one call for each part, which is sent whole after each
// change. This file goes when kOldestRelease moves on. Any thread.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "base/memory_budget.h"
#include "base/mutex.h"
#include "cluster/follow/change_ring.h"
#include "cluster/follow/part_feed.h"
#include "proto/peer.pb.h"

namespace pharos::cluster {

class OldWatch {
 public:
  virtual ~OldWatch() = default;
  // A serialized WatchResponse, or null if there is no news. An error ends the call.
  virtual absl::StatusOr<SharedOctets> Next() = 0;
};

// It outlives its watches.
class OldPartServer {
 public:
  explicit OldPartServer(OpenPart open) : open_(std::move(open)) {}

  // `client` is as in MemoryShare. `ready` is called on any thread, also after the watch has ended.
  absl::StatusOr<std::unique_ptr<OldWatch>> Watch(const peer::v1::WatchRequest& request,
                                                  bool only_direct, const std::string& client,
                                                  std::function<void()> ready);

 private:
  struct Whole;
  struct Call;

  const OpenPart open_;
  Mutex mutex_;
  // Calls with the same request share each response.
  std::map<std::string, std::weak_ptr<Whole>> wholes_ ABSL_GUARDED_BY(mutex_);
  // One share for all calls of a client, so that thousands of them do not fill the reserve.
  std::map<std::string, MemoryShare> shares_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace pharos::cluster
