// Answers what other agents relay to this server, on a thread of its own: by the same routes as
// everybody's but for those about the agent itself, or by relaying it to another datacenter.
#pragma once

#include <functional>
#include <memory>

#include "absl/container/flat_hash_set.h"
#include "base/threads/loop.h"
#include "base/threads/loop_mailbox.h"
#include "cluster/catalog/agent_desk.h"
#include "cluster/relay/http_relay.h"
#include "http/api/api.h"
#include "http/api/relay_session.h"
#include "http/api/snapshot_transfer.h"

namespace pharos::http {

class ForwardedRequests {
 public:
  // `add_routes` adds further ones to it.
  ForwardedRequests(const ApiContext& context, const std::function<void(Api&)>& add_routes);
  // Closes the connections, and answers all that is left with an error.
  ~ForwardedRequests();

  // As AgentDesk::HttpHandler. Any thread.
  void Serve(cluster::RelayConnection connection);
  std::function<void()> AnswerOld(cluster::OldHttpCall call);

 private:
  class ForwardedExchange;

  // As RelayedHandler.
  std::function<void()> Handle(RelayedRequest request, RelayedDone done);

  // Of the loop.
  std::unique_ptr<Api> api_;
  std::unique_ptr<SnapshotTransfers> transfers_;
  std::unique_ptr<cluster::HttpRelay> relay_;
  absl::flat_hash_set<std::unique_ptr<RelaySession>> sessions_;
  std::unique_ptr<Loop> loop_;
  std::shared_ptr<LoopMailbox> mailbox_;
};

}  // namespace pharos::http
