// What an agent is to the catalog of its datacenter: a server keeps it with the others, a client
// follows one of them. Chosen once, at the start; the rest of the agent needs not know which.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "acl/access_control.h"
#include "agent/local/local_agent.h"
#include "agent/pool/pools.h"
#include "base/clock.h"
#include "base/subscription.h"
#include "cluster/catalog/catalog_access.h"
#include "cluster/catalog/replica_catalog.h"
#include "cluster/members/dns_catalog.h"
#include "cluster/parts/part_cache.h"
#include "config/config.h"
#include "http/api/api.h"

namespace pharos::agent {

// On the main thread, unless it says otherwise.
class Role {
 public:
  // That of the configuration. `clock` and `access` outlive it. An error leaves nothing
  // running.
  static absl::StatusOr<std::unique_ptr<Role>> Start(const Config& config,
                                                     const std::string& node_id, const Clock& clock,
                                                     acl::AccessControl& access);
  virtual ~Role() = default;
  // Ends its threads, after the tokens of Begin and Answer have ended.
  virtual void Stop() = 0;

  virtual cluster::CatalogAccess& catalog() = 0;
  cluster::DnsCatalog& dns_catalog() { return dns_catalog_; }
  // Parts of other datacenters' catalogs; of a client on demand, of its own as well.
  virtual cluster::PartCache& remote() = 0;
  // Which requests the catalog is enough for.
  virtual http::Answers answers() const = 0;
  // How a client does with the servers; null: it is none.
  virtual const cluster::ReplicaCatalog* replica() const { return nullptr; }
  // Whether there is no more of the catalog than the parts that were asked for.
  bool is_on_demand() const { return answers() == http::Answers::kOwnState; }

  // Adds what it has to hear of the pools, which start after this and end before it.
  virtual void Hear(Pools::Events& events) = 0;
  // Does what is to be done for as long as the agent is in its pools (null: it is in none). The
  // token ends before all that is given.
  virtual Subscription Begin(const Config& config, LocalAgent& local, Pools* gossip) = 0;
  // Answers requests of other agents for what only servers have; `add_routes` adds the routes that
  // `context` does not know. The token ends before what they use.
  virtual Subscription Answer(const http::ApiContext& context,
                              std::function<void(http::Api&)> add_routes) = 0;
  // Before a planned stop: a server passes its work on to the others, if they keep a quorum.
  virtual void HandOver() {}
  // Takes a server out of its cluster, for at most `timeout`; what fails is said in the log.
  virtual absl::Status Leave(absl::Duration timeout) = 0;
  // Takes the keys of a new configuration that concern it, except those of TLS.
  virtual void Reload(const Config&) {}
  // Of all connections to and from other agents.
  const cluster::PeerTls& tls() const { return tls_; }

 protected:
  explicit Role(const Config& config);

 private:
  const cluster::PeerTls tls_;
  cluster::DnsCatalog dns_catalog_;
};

}  // namespace pharos::agent
