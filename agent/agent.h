// The agent: its parts, put together as code. Start reading here for how they meet.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include <map>
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "acl/login/verifiers.h"
#include "agent/api/agent_api.h"
#include "agent/expiry/expiry_watch.h"
#include "agent/listen/dns_listener.h"
#include "agent/listen/network_watch.h"
#include "agent/listen/visible_catalog.h"
#include "agent/local/grpc_registrar.h"
#include "agent/local/local_agent.h"
#include "agent/metrics/metrics.h"
#include "agent/pool/pools.h"
#include "agent/pool/user_events.h"
#include "agent/role/role.h"
#include "agent/tokens/acl_replication.h"
#include "agent/watches.h"
#include "agent/web_interface.h"
#include "base/clock.h"
#include "base/mutex.h"
#include "base/sockets/handed_sockets.h"
#include "base/sockets/ip_address.h"
#include "base/storage/store_later.h"
#include "base/subscription.h"
#include "base/threads/loop_heartbeat.h"
#include "cluster/catalog/catalog_access.h"
#include "config/load/load.h"
#include "http/api/api.h"
#include "http/server/server.h"
#include "rpc/server.h"

namespace pharos::agent {

class KeyHolder;
class KeyKeeper;

// All calls on the main thread.
class Agent {
 public:
  // Registers this node and its services. Once DNS or HTTP answers, all ports are open. On
  // error, everything is stopped again. `sockets`: what a process before this one has left open;
  // borrowed until Start returns. `opened` is called when all ports are open, before DNS answers;
  // its error fails the start. It ends with WaitForCurrentCatalog.
  using Opened = std::function<absl::Status(const Agent&)>;
  static absl::StatusOr<std::unique_ptr<Agent>> Start(LoadedConfig loaded,
                                                      HandedSockets* sockets = nullptr,
                                                      const Opened& opened = nullptr);
  // Stops all threads first, and only then destroys the parts.
  ~Agent();

  // Applies the keys that a reload changes. The log names those that wait for a restart, at each
  // reload until then. An error (in words for the operator) leaves everything as it was.
  absl::Status Reload(const LoadedConfig& fresh);

  // What the HTTP API asks of the main thread. `done` is called after the next reload; when it is
  // known whether a restart begins; or between leaving the cluster and exiting.
  enum class Action { kReload, kRestart, kLeave };
  using Done = std::function<void(absl::Status)>;
  // Sends this process SIGHUP, or SIGTERM for kLeave. From any thread.
  void Request(Action action, Done done);
  // Empty if nobody has asked. Call it before acting: later requests need a new action.
  std::vector<Done> TakeRequests(Action action);

  // The steps of a restart, in order. The first stops nothing, and fails if the disk hangs: no
  // program could start then.
  absl::Status PrepareRestart(const LoadedConfig& next);
  // Stops everything but DNS, and keeps its sockets open for the next program.
  void StopForRestart(HandedSockets& sockets);
  // Moves DNS to a child process if possible, and otherwise stops it.
  void ForkStandIn() { dns_.FinishHandOver(); }

  // Before a stop without Leave; as Role::HandOver.
  void HandOver() { role_->HandOver(); }
  bool leave_wanted() const { return leave_wanted_; }
  bool left() const { return left_; }
  // Whether `pharos leave` has succeeded. If it was refused, the cluster still needs this server.
  bool is_retired() const { return is_retired_; }
  // Leaves the servers' cluster and the pools, and waits until that is done.
  void Leave();
  // Why the agent cannot go on; OK while it can. It then asks for its end by SIGTERM to this
  // process.
  absl::Status failure();
  // Where it gossips; port 0: it does not.
  SocketAddress lan_address() const;
  SocketAddress wan_address() const;
  bool IsGossipEncrypted() const;
  // What it runs with.
  const Config& config() const { return loaded_.config; }
  const LoadedConfig& loaded() const { return loaded_; }

  // Returns once each of the threads that questions depend on has had a turn.
  void WaitForThreads();

  // Says in the log what was started.
  void LogStarted() const;
  // One line of the log for each thing that is counted.
  void LogMetrics();

  // Where further changes of the catalog are proposed.
  cluster::CatalogAccess& catalog() { return role_->catalog(); }
  const std::string& node_id() const { return node_id_; }
  // Where DNS is answered.
  std::vector<SocketAddress> dns_addresses(Transport transport = Transport::kUdp) const {
    return dns_.addresses(transport);
  }
  // Where HTTP and HTTPS are.
  std::vector<http::Listen> http_addresses() const;

 private:
  Agent();
  absl::Status StartParts(HandedSockets* sockets, const Opened& opened);
  absl::Status StartGossip();
  void PrepareDnssec();
  absl::Status StartHttp();
  absl::Status StartGrpc();
  // Checks the TLS settings of a reload; what is returned applies them.
  absl::StatusOr<std::function<void()>> PrepareTls(const Config& next);
  // Warns of listen addresses that the machine does not have, for as long as that is so.
  void WatchListenAddresses();
  // What everybody may ask of a server, whichever agent they ask.
  void AddCatalogRoutes(http::Api& api) const;
  void AddRoutes(http::Api& api) const;
  http::ApiContext MakeApiContext();
  // What questions are answered from, unless a token hides some of it.
  VisibleCatalog::Source whole_catalog() const;
  // As the coordinates of the pool's nodes estimate them; null without a pool.
  std::function<dns::RoundTrips(const std::string&)> RoundTripsByGossip();
  // On the control loop, every few seconds: says in the log why the others take this node for
  // dead, or for another.
  void WatchStanding();
  // As CheckRunner::Drain.
  void DrainRequests(std::function<void()> done);
  void StopParts();
  // On the thread `gossip`.
  void OnUserEvent(const gossip::UserEvent& event);

  Subscription flushes_writes_{FlushWritesAtStop};  // First, so that it ends after all parts.
  // Each part closes its handles when it stops. The loop stops last.
  Loop control_{"control", Loop::Visits::kAllowed};
  LoadedConfig loaded_;
  std::string node_id_;
  RealClock clock_;
  std::atomic<bool> leave_wanted_ = false, left_ = false, is_retired_ = false;
  bool restart_keeps_api_ = false;
  Mutex mutex_;
  std::map<Action, std::vector<Done>> requests_ ABSL_GUARDED_BY(mutex_);
  absl::Status failure_ ABSL_GUARDED_BY(mutex_);
  std::unique_ptr<acl::AccessControl> access_;
  http::CacheMarks cache_marks_;
  UserEvents events_;
  acl::Verifiers verifiers_{clock_};
  // Of the control loop: how often it was found wanting, one time after the other.
  int out_of_standing_ = 0;
  std::unique_ptr<Metrics> metrics_;
  std::unique_ptr<AgentApi> api_;
  // For work of the agent and its routes on the threads `control` and `gossip`.
  std::shared_ptr<LoopMailbox> to_control_, to_gossip_;

  std::unique_ptr<Role> role_;
  std::unique_ptr<WebInterface> web_;
  std::unique_ptr<LocalAgent> local_;
  // Of a server whose tokens, policies and roles are another datacenter's.
  std::unique_ptr<AclReplication> acl_replication_;
  std::unique_ptr<Pools> gossip_;            // Null: no pool.
  std::unique_ptr<VisibleCatalog> visible_;  // Null: everybody may ask for everything.
  NetworkWatch network_{control_};
  DnsListener dns_;
  std::unique_ptr<KeyKeeper> key_keeper_;  // Null on a client agent.
  std::unique_ptr<KeyHolder> key_holder_;
  std::unique_ptr<http::Server> http_;
  std::unique_ptr<GrpcRegistrar> registrar_;
  std::unique_ptr<rpc::Server> grpc_;
  std::unique_ptr<ExpiryWatch> expiry_;
  std::unique_ptr<LoopHeartbeat> heartbeat_;
  std::unique_ptr<Watches> watches_;
  // Each part is added when it starts. This must stay the last member.
  StopList stops_;
};

}  // namespace pharos::agent
