// Connections to servers of any datacenter, by address, shared by all who ask them.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <utility>

#include "base/mutex.h"
#include "cluster/paths/path_finder.h"
#include "cluster/peer/peer_tls.h"

namespace pharos::cluster {

// With `channel` and `stub` (server_connection.h).
struct ServerConnection;

class ServerConnections {
 public:
  // So many are kept; beyond, those that nobody uses are closed.
  static constexpr size_t kMax = 256;

  explicit ServerConnections(PeerTls tls) : tls_(std::move(tls)) {}

  // From any thread. Null where the TLS files cannot be used.
  std::shared_ptr<ServerConnection> To(const Path& path);

 private:
  const PeerTls tls_;
  Mutex mutex_;
  // By datacenter and address: a connection is verified for one datacenter.
  std::map<std::pair<std::string, std::string>, std::shared_ptr<ServerConnection>> connections_
      ABSL_GUARDED_BY(mutex_);
};

}  // namespace pharos::cluster
