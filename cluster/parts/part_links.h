// An agent's subscriptions to parts of catalogs, over one WatchParts call to each server. All on
// one loop, which the listener is called on, but never from within these functions.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <tuple>
#include <utility>

#include "absl/status/status.h"
#include "base/threads/loop.h"
#include "cluster/paths/path_finder.h"
#include "cluster/paths/server_connections.h"
#include "cluster/peer/peer_channel.h"
#include "proto/peer.pb.h"
#include "registry/snapshot/topic.h"

namespace pharos::cluster {

class PartLinks {
 public:
  using Key = std::pair<std::string, registry::Topic>;  // With the datacenter.
  // What the server lacked room for, if that is why a subscription has ended.
  enum class Lack : uint8_t { kNone, kCall, kDatacenter };
  struct Listener {
    std::function<void(const Key&, const peer::v1::PartUpdate&)> on_update;
    std::function<void(const Key&, const absl::Status& why, Lack)> on_ended;
  };

  // What is borrowed outlives this, and `calls` is stopped before the loop.
  PartLinks(Loop& loop, PeerCalls& calls, ServerConnections& servers, Listener listener)
      : loop_(loop), calls_(calls), servers_(servers), listener_(std::move(listener)) {}

  // Returns the subscription's ID, or 0 if no call can be made. `viewer` is as in PartsRequest.
  uint64_t Subscribe(const Path& path, const std::string& viewer, const Key& key);
  // The listener hears no more of it.
  void Unsubscribe(uint64_t id);

 private:
  class Link;
  // The server's datacenter and address, whether it is a neighbor, and the viewer.
  using Route = std::tuple<std::string, std::string, bool, std::string>;
  struct Subscribed {
    Key key;
    std::shared_ptr<Link> link;
  };

  void OnResponse(const peer::v1::PartsResponse& response);
  void OnUpdate(const peer::v1::PartUpdate& update);
  void OnEnded(uint64_t id, const absl::Status& why, Lack lack = Lack::kNone);
  void OnLinkEnded(Link& link, const absl::Status& why);
  // Later subscriptions get a new link.
  void Retire(const Link& link);

  Loop& loop_;
  PeerCalls& calls_;
  ServerConnections& servers_;
  const Listener listener_;
  std::map<Route, std::shared_ptr<Link>> links_;
  std::map<uint64_t, Subscribed> subscriptions_;
  uint64_t last_id_ = 0;
};

}  // namespace pharos::cluster
