#include "agent/role/client_role.h"

#include <utility>

#include "agent/pool/joined_cluster.h"
#include "agent/pool/left_cluster.h"
#include "agent/role/cluster_setup.h"
#include "agent/tokens/stored_acls.h"
#include "base/status_macros.h"
#include "base/threads/loop_mailbox.h"
#include "cluster/catalog/on_demand_catalog.h"
#include "cluster/members/gossip_tags.h"
#include "cluster/members/node_contacts.h"

namespace pharos::agent {

ClientRole::ClientRole(const Config& config)
    : Role(config), on_demand_(IsOnDemand(config)), server_port_(config.ports.server) {}

absl::StatusOr<std::unique_ptr<Role>> ClientRole::Start(const Config& config,
                                                        const std::string& node_id,
                                                        const Clock& clock,
                                                        acl::AccessControl& access) {
  std::unique_ptr<ClientRole> role(new ClientRole(config));
  LoadStoredAcls(config.data_dir, access);
  DiscardCatalogIfLeft(config);
  cluster::ReplicaOptions options = MakeReplicaOptions(config, role->tls());
  options.node_key = cluster::NodeKey(config.node_name, node_id, config.advertise_addr.ToString());
  options.dns = &role->dns_catalog();
  options.on_acls = [&access, data_dir = config.data_dir](const cluster::ServersAcls& acls) {
    TakeServersAcls(acls.policy, acls.primary_datacenter, data_dir, access);
  };
  options.own_tokens = [&access]() -> std::vector<std::string> {
    if (!access.enabled()) return {};
    return {access.own_token(acl::OwnToken::kAgent), access.own_token(acl::OwnToken::kDns)};
  };
  ASSIGN_OR_RETURN(auto replica, cluster::ReplicaCatalog::Start(options, clock));
  role->replica_ = replica.get();
  cluster::PartCacheOptions parts = MakePartCacheOptions(config, role->tls());
  if (role->on_demand_) parts.dns = options.dns;
  ASSIGN_OR_RETURN(role->remote_, cluster::PartCache::Start(std::move(parts), *replica, clock));
  if (role->on_demand_) {
    role->catalog_ = std::make_unique<cluster::OnDemandCatalog>(config.datacenter,
                                                                std::move(replica), role->remote_);
    const auto watch = [role = role.get(), datacenter = config.datacenter, &access] {
      role->WatchTokens(datacenter, access);
    };
    role->policy_ = access.OnPolicy(watch);
    watch();
  } else {
    role->catalog_ = std::move(replica);
  }
  if (config.cluster.tls.issued) role->StartRenewal(config, options.join, access);
  return std::unique_ptr<Role>(std::move(role));
}

void ClientRole::StartRenewal(const Config& config, std::vector<std::string> join,
                              const acl::AccessControl& access) {
  cluster::CertificateRenewal::Options options = {
      .tls = tls(),
      .file = cluster::IssuedCertificateFile(config.data_dir),
      .node = config.node_name,
      .dns_names = config.cluster.auto_encrypt.dns_san,
      .ip_addresses = config.cluster.auto_encrypt.ip_san,
      .serves = (config.tls.issued && config.ports.https > 0) || config.grpc.tls.issued,
      .join = std::move(join),
      .token = [&access] { return access.own_token(acl::OwnToken::kAgent); },
      .is_connected = [this] { return replica_->replica_counters()->connected != 0; }};
  // As in Consul.
  options.dns_names.emplace_back("localhost");
  options.ip_addresses.insert(options.ip_addresses.end(), {"127.0.0.1", "::1"});
  renewal_ = std::make_unique<cluster::CertificateRenewal>(std::move(options));
}

void ClientRole::WatchTokens(const std::string& datacenter, const acl::AccessControl& access) {
  const MutexLock lock(mutex_);
  tokens_ = access.enabled() ? remote_->Watch(datacenter, registry::Topic::Acl(), [] {}) : nullptr;
}

void ClientRole::Stop() {
  policy_.End();
  if (renewal_ != nullptr) renewal_->Stop();
  remote_->Stop();
  replica_->Stop();
}

http::Answers ClientRole::answers() const {
  return on_demand_ ? http::Answers::kOwnState : http::Answers::kCatalog;
}

void ClientRole::Hear(Pools::Events& events) {
  events.member = [this](const gossip::MemberEvent& event) { OnMember(event); };
  events.joined = [this](const auto&... join) {
    replica_->OnJoin(FindJoinedServers(join..., server_port_));
  };
  events.keys = [this](const auto& keys) { tls().gossip_keys->Set(keys); };
  events.has_server = [this] { return replica_->replica_counters()->connected != 0; };
  events.unreachable = [this](bool is_unreachable) { replica_->SetUnreachable(is_unreachable); };
  events.wants_join = [this] { return replica_->needs_names(); };
  events.cluster_id = [this] { return replica_->cluster_id(); };
}

void ClientRole::OnMember(const gossip::MemberEvent& event) {
  dns_catalog().OnMember(event, MonotonicTime::Now());
  const bool gone = IsGone(event);
  const std::string& name = event.member.name;
  replica_->OnMember({.name = name,
                      .address = event.member.address.ToString(),
                      .cluster_id = event.member.Tag(cluster::kClusterIdTag),
                      .join = JoinOf(event),
                      .has_left = gone});
  const auto address = ServerAddressOf(event.member);
  if (!address) return;
  if (const auto left = gone ? servers_.Remove(name) : servers_.Set(name, *address)) {
    replica_->OnServerGone(*left);
    if (renewal_ != nullptr) renewal_->OnServer(*left, false);
  }
  if (gone) return;
  const bool alive = event.member.status == gossip::MemberStatus::kAlive;
  replica_->OnServer(*address, alive, event.member.Tag(cluster::kClusterIdTag));
  if (renewal_ != nullptr) renewal_->OnServer(*address, alive);
}

Subscription ClientRole::Begin(const Config&, LocalAgent&, Pools* gossip) {
  if (gossip == nullptr) return Subscription();
  // Where a server answers its pool may be joined, whenever that would be tried next.
  const auto mailbox = std::make_shared<LoopMailbox>(gossip->lan()->loop());
  const auto caught_up =
      std::make_shared<Subscription>(catalog_->OnCaughtUp([mailbox, pool = gossip->lan()] {
        LoopMailbox::Post(mailbox, [pool] { pool->JoinAgain(); });
      }));
  return Subscription([mailbox, caught_up] {
    caught_up->End();
    mailbox->Close();
  });
}

}  // namespace pharos::agent
