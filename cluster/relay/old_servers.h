// Sends relayed HTTP requests to servers that accept no RelayLink: each is one gRPC call with a
// whole response.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>

#include "base/threads/loop_mailbox.h"
#include "base/times.h"
#include "cluster/paths/server_connections.h"
#include "cluster/peer/peer_channel.h"
#include "cluster/relay/relay_client.h"

namespace pharos::cluster {

// On the loop's thread.
class OldServers {
 public:
  OldServers(Loop& loop, ServerConnections& servers)
      : servers_(servers), mailbox_(std::make_shared<LoopMailbox>(loop)) {}
  // The open calls are not answered.
  ~OldServers();

  // The server counts as old for a minute, or until a call fails, as it does during an upgrade.
  void Add(const std::string& address);
  bool Has(const std::string& address) const;
  // As RelayClient::Start, but a canceled call is still answered.
  std::function<void()> Start(const Path& path,
                              std::shared_ptr<const peer::v1::HttpRequest> request,
                              const RelayTerms& terms, RelayClient::Done done);

 private:
  ServerConnections& servers_;
  const std::shared_ptr<LoopMailbox> mailbox_;
  PeerCalls calls_;
  std::map<std::string, MonotonicTime> old_until_;
};

}  // namespace pharos::cluster
