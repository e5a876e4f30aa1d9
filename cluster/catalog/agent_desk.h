// What a server does for other agents: those of its datacenter that are no servers follow its
// catalog, propose changes and ask how new their reads have to be; those of other datacenters watch
// parts of it; both send HTTP requests on. Has a thread of its own, `peer`, which tells
// them that there is something new.
#pragma once

#include <grpcpp/impl/service_type.h>

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "base/mutex.h"
#include "base/octets.h"
#include "base/sockets/socket.h"
#include "base/subscription.h"
#include "base/threads/loop.h"
#include "cluster/catalog/catalog_access.h"
#include "cluster/follow/catalog_service.h"
#include "cluster/follow/catalog_stream.h"
#include "cluster/parts/local_parts.h"
#include "cluster/peer/peer_tls.h"
#include "registry/snapshot/freshness.h"

namespace pharos::cluster {

class PartCache;

// A connection that begins a RelayLink, and what decides on its requests. The references outlive
// the HttpHandler.
struct RelayConnection {
  Socket socket;
  const PeerTls& tls;
  const std::string& closed;  // As for MakePeerGate.
  const std::string& datacenter;
  OpenCalls& calls;
  const std::function<ServersAcls()>& acls;
};

class AgentDesk : private CatalogEvents {
 public:
  // Both are called on any thread.
  struct HttpHandler {
    std::function<void(RelayConnection)> serve;
    std::function<std::function<void()>(OldHttpCall)> answer_old;  // As CatalogEvents::OnHttp.
  };

  // The server that it works for; all of it outlives this.
  struct Server {
    std::string datacenter;
    std::shared_ptr<const GossipKeys> gossip_keys;
    CatalogAccess& catalog;
    const registry::SharedFreshness& freshness;
    // Whether disks are why it is stale, so that another server is unlikely to do better. Any
    // thread.
    std::function<bool()> is_held_up_by_disks;
    std::function<ServersAcls()> acls;  // Any thread.
    PartFeed::ResolveViewer resolve_viewer;
    // Makes an image of the catalog without secrets, and calls back on any thread.
    std::function<void(CatalogStream::ImageDone)> make_image;
    // Calls back on any thread with the index that a read in this mode has to see.
    std::function<void(ReadMode, std::function<void(absl::StatusOr<uint64_t>)>)> read_index;
  };
  explicit AgentDesk(Server server);
  // Tells nobody anything any more; not from the thread.
  void Stop();
  Loop& loop() { return loop_; }

  // To be added to a gRPC server, which ends before this.
  std::unique_ptr<grpc::Service> MakeService() {
    return MakeCatalogService(stream_, *this, calls_, server_.datacenter, server_.acls);
  }
  // After the policy or the primary datacenter has changed. On the catalog's thread.
  void OnAclsChanged();
  // As OpenCalls::Drain. Not from the catalog's thread.
  void SendAgentsAway(MonotonicTime deadline) { calls_.Drain(deadline); }

  // As ServerCatalog has them. From any thread.
  Subscription ServeRemote(PartCache& remote);
  Subscription ServeHttp(HttpHandler handler);
  // Closes the connection while the server is starting or stopping.
  void OnRelayLink(Socket socket, const PeerTls& tls, const std::string& closed);

  // What happens to the catalog; on its thread.
  void SetClusterId(const std::string& cluster_id) { stream_.SetClusterId(cluster_id); }
  void OnApplied(uint64_t index, Octets entry, uint64_t previous_fingerprint) {
    stream_.OnApplied(index, entry, previous_fingerprint);
  }
  std::vector<uint64_t> Contacts() const { return stream_.Contacts(); }
  void OnRestored(uint64_t index) { stream_.OnRestored(index); }
  void OnEarlierEntries(const EarlierEntries& earlier) { stream_.OnEarlierEntries(earlier); }
  void OnPublished();
  // As LocalParts::SetStaleSince.
  void SetStaleSince(uint64_t since_ms) {
    parts_.SetStaleSince(since_ms);
    if (parts_.NeedsWake()) Wake();
  }
  // How the server stands, but for what is known of other datacenters, which is added.
  void Tell(peer::v1::Pulse pulse);

  const CatalogStreamCounters& counters() const { return stream_.counters(); }
  CatalogStreamCounters& counters() { return stream_.counters(); }

 private:
  // CatalogEvents; on gRPC's threads.
  std::optional<std::function<void()>> OnHttp(OldHttpCall call) override;
  absl::StatusOr<std::unique_ptr<PartReader>> OnWatch(const std::string& datacenter,
                                                      const registry::Topic& topic,
                                                      std::shared_ptr<PartAudience> audience,
                                                      uint64_t id) override;
  void OnClientWrite(peer::v1::WriteRequest request,
                     std::function<void(peer::v1::WriteResult)> done) override;
  void OnClientRead(bool consistent, std::function<void(peer::v1::ReadIndexResult)> done) override;
  void OnClientWaits(const std::string& connection) override;

  void Wake();
  bool MayServe(const registry::Topic& topic) const;
  void WakeFollowers();  // On the thread.

  const Server server_;
  CatalogStream stream_;
  LocalParts parts_;
  OpenCalls calls_;
  // What was last known of other datacenters; it holds while the server stops. Catalog's thread.
  peer::v1::Pulse datacenters_;
  Mutex mutex_;
  PartCache* remote_ ABSL_GUARDED_BY(mutex_) = nullptr;
  HttpHandler http_ ABSL_GUARDED_BY(mutex_);
  std::atomic<bool> wake_posted_{false};
  std::unique_ptr<LoopTimer> timer_;  // Of the thread; null once it is stopping.
  Loop loop_;
};

}  // namespace pharos::cluster
