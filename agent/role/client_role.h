// An agent that follows the catalog of its datacenter's servers: as a copy, or by the parts that it
// is asked for.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "agent/role/role.h"
#include "base/mutex.h"
#include "cluster/paths/server_addresses.h"
#include "cluster/peer/certificate_renewal.h"

namespace pharos::agent {

class ClientRole : public Role {
 public:
  static absl::StatusOr<std::unique_ptr<Role>> Start(const Config& config,
                                                     const std::string& node_id, const Clock& clock,
                                                     acl::AccessControl& access);

  cluster::CatalogAccess& catalog() override { return *catalog_; }
  cluster::PartCache& remote() override { return *remote_; }
  http::Answers answers() const override;
  const cluster::ReplicaCatalog* replica() const override { return replica_; }
  void Hear(Pools::Events& events) override;
  Subscription Begin(const Config& config, LocalAgent& local, Pools* gossip) override;
  Subscription Answer(const http::ApiContext&, std::function<void(http::Api&)>) override {
    return Subscription();
  }
  absl::Status Leave(absl::Duration) override { return absl::OkStatus(); }
  void Stop() override;

 private:
  explicit ClientRole(const Config& config);
  void StartRenewal(const Config& config, std::vector<std::string> join,
                    const acl::AccessControl& access);
  void WatchTokens(const std::string& datacenter, const acl::AccessControl& access);
  void OnMember(const gossip::MemberEvent& event);

  const bool on_demand_;
  const int server_port_;
  cluster::ServerAddresses servers_;  // Of the thread `gossip`.
  std::unique_ptr<cluster::CatalogAccess> catalog_;
  cluster::ReplicaCatalog* replica_ = nullptr;  // That is the catalog, or stands behind it.
  std::shared_ptr<cluster::PartCache> remote_;  // Also the catalog's where that is on demand.
  std::unique_ptr<cluster::CertificateRenewal> renewal_;  // Null without auto_encrypt.
  Mutex mutex_;
  // Of an on-demand agent, while ACLs are on.
  std::unique_ptr<cluster::PartWatcher> tokens_ ABSL_GUARDED_BY(mutex_);
  Subscription policy_;
};

}  // namespace pharos::agent
