// An agent that keeps the catalog of its datacenter together with the other servers, or alone.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "agent/role/role.h"
#include "agent/tokens/token_keeper.h"
#include "cluster/catalog/server_catalog.h"
#include "cluster/gossip_catalog.h"
#include "cluster/paths/wan_paths.h"
#include "cluster/peer/member_addresses.h"

namespace pharos::agent {

class ServerRole : public Role {
 public:
  static absl::StatusOr<std::unique_ptr<Role>> Start(const Config& config,
                                                     const std::string& node_id, const Clock& clock,
                                                     acl::AccessControl& access);

  cluster::CatalogAccess& catalog() override { return *catalog_; }
  cluster::PartCache& remote() override { return *remote_; }
  http::Answers answers() const override { return http::Answers::kAll; }
  void Hear(Pools::Events& events) override;
  Subscription Begin(const Config& config, LocalAgent& local, Pools* gossip) override;
  Subscription Answer(const http::ApiContext& context,
                      std::function<void(http::Api&)> add_routes) override;
  void HandOver() override { catalog_->HandOver(/*leaves=*/false); }
  absl::Status Leave(absl::Duration timeout) override;
  void Reload(const Config& config) override;
  void Stop() override;

 private:
  ServerRole(const Config& config, std::string node_id, const Clock& clock,
             const acl::AccessControl& access);

  // On the thread `gossip`.
  void NoteMember(const std::string& pool, const gossip::MemberEvent& event);
  void OnWanMember(const gossip::MemberEvent& event);
  void OnServers(const std::vector<PoolServer>& servers);

  const bool in_cluster_;  // An agent in development mode may be no server to others.
  const int server_port_;
  const std::string node_id_;
  const Clock& clock_;
  const acl::AccessControl& access_;
  cluster::WanPaths wan_paths_;
  cluster::MemberAddresses members_;  // Of both pools.
  std::unique_ptr<cluster::ServerCatalog> catalog_;
  std::unique_ptr<cluster::PartCache> remote_;
  Subscription serving_remote_, announcing_datacenters_;
  // Between Begin and the end of its token.
  std::unique_ptr<TokenKeeper> token_keeper_;
  std::unique_ptr<cluster::GossipCatalog> gossip_catalog_;
  Signal<const gossip::MemberEvent&> member_events_;
  Subscription catalog_events_;
};

}  // namespace pharos::agent
