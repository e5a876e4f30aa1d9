// The catalog for agents of older versions, without what they cannot read
// (cluster/compat/log_version.h). The first release knows no ACLs.
#pragma once

#include <deque>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "cluster/follow/catalog_stream.h"
#include "cluster/follow/part_watcher.h"

namespace pharos::cluster {

// Metadata of a call that follows the catalog: who asks reads the log up to that version
// (log_version in proto/peer.proto). The first release says nothing.
inline constexpr const char* kReadsLogVersion = "pharos-log-version";

class OlderFollower {
 public:
  OlderFollower(std::unique_ptr<CatalogStream::Follower> follower, uint32_t log_version);

  // As Follower::Next. An image that must be rewritten is sent once all of it is here.
  std::vector<SharedOctets> Next();

 private:
  void Take(const SharedOctets& message);
  absl::Status QueueImage();

  std::unique_ptr<CatalogStream::Follower> follower_;
  const uint32_t log_version_;
  bool rewrites_image_ = false;
  std::string image_;
  std::deque<SharedOctets> queue_;  // At most an image, and what came with its end.
};

// The same for a part of the catalog.
std::unique_ptr<PartWatcher> WatchForOlder(std::unique_ptr<PartWatcher> watcher);

}  // namespace pharos::cluster
