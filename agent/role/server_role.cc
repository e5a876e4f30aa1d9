#include "agent/role/server_role.h"

#include <set>
#include <utility>

#include "absl/strings/numbers.h"
#include "agent/pool/joined_cluster.h"
#include "agent/role/cluster_setup.h"
#include "agent/tokens/stored_acls.h"
#include "base/log/fault.h"
#include "base/log/log.h"
#include "base/status_macros.h"
#include "cluster/members/gossip_tags.h"
#include "cluster/unused_cluster.h"
#include "http/api/forwarded_requests.h"

namespace pharos::agent {

namespace {

// Who has no token may not even read, and port 8300 asks for none. Certificates say more than
// addresses, which may be translated on the way.
bool LetsInByAddress(const Config& config, const acl::AccessControl& access) {
  const ClusterConfig& peers = config.cluster;
  const bool shows_certificates =
      peers.verify_incoming && !peers.tls.cert_file.empty() && !peers.tls.key_file.empty();
  const bool may_deny = access.policy() == acl::Policy::kDeny || MayJoinCluster(config);
  return may_deny && config.ports.serf_lan > 0 && !shows_certificates;
}

// As PartsRequest.viewer. Agents that deny by default filter other datacenters' names themselves.
std::string ViewerElsewhere(const acl::AccessControl& access) {
  if (access.policy() == acl::Policy::kDeny) return "";
  const std::string secret = access.own_token(acl::OwnToken::kDns);
  return acl::DigestOf(secret.empty() ? acl::kAnonymousSecret : secret);
}

bool ExpectsOtherServers(const Config& config) {
  const bool joins = !config.cluster.retry_join.empty() || !config.gossip.lan.start_join.empty();
  return !config.bootstrap && (config.bootstrap_expect > 1 || joins);
}

}  // namespace

ServerRole::ServerRole(const Config& config, std::string node_id, const Clock& clock,
                       const acl::AccessControl& access)
    : Role(config),
      in_cluster_(config.server),
      server_port_(config.ports.server),
      node_id_(std::move(node_id)),
      clock_(clock),
      access_(access),
      wan_paths_(config.datacenter, config.node_name, config.data_dir,
                 config.gossip.wan.is_restart_in_place) {
  // Until the WAN pool says otherwise, a datacenter that is not known may still exist.
  wan_paths_.SetComplete(!config.server || config.ports.serf_lan <= 0 ||
                         config.ports.serf_wan <= 0);
}

absl::StatusOr<std::unique_ptr<Role>> ServerRole::Start(const Config& config,
                                                        const std::string& node_id,
                                                        const Clock& clock,
                                                        acl::AccessControl& access) {
  std::unique_ptr<ServerRole> role(new ServerRole(config, node_id, clock, access));
  cluster::ServerCatalogOptions options = MakeServerCatalogOptions(config, node_id, role->tls());
  if (ExpectsOtherServers(config)) RETURN_IF_ERROR(cluster::SetUnusedClusterAside(options, clock));
  options.access = &access;
  options.has_stored_acls = LoadStoredAcls(config.data_dir, access);
  // Stored settings would end the learning, so they wait until the server has met the others.
  const bool learns_policy =
      !options.has_stored_acls && access.own_policy() < access.options().remembers_up_to;
  options.inherit_acls = [&access, data_dir = config.data_dir](const cluster::InheritedAcls& acls) {
    access.RememberPolicy(acls.lasting);
    TakeServersAcls(acls.policy, acls.primary_datacenter, data_dir, access);
  };
  options.dns = &role->dns_catalog();
  options.is_node_id_temporary = CurrentFaults().contains(FaultKind::kNodeIdUnknown);
  options.runs_without_data = !config.bootstrap || !config.dns.recursors.empty();
  if (LetsInByAddress(config, access)) {
    role->members_.Set("self", config.advertise_addr);
    options.admits = [role = role.get()](const IpAddress& address) {
      return role->access_.policy() != acl::Policy::kDeny || role->members_.Has(address);
    };
  }
  ASSIGN_OR_RETURN(role->catalog_, cluster::ServerCatalog::Start(std::move(options), clock));
  if (!learns_policy) StoreAcls(config.data_dir, access);
  if (config.ports.serf_lan > 0) role->catalog_->ExpectPool();
  cluster::PartCacheOptions parts = MakePartCacheOptions(config, role->tls());
  parts.viewer = [&access] { return ViewerElsewhere(access); };
  ASSIGN_OR_RETURN(role->remote_,
                   cluster::PartCache::Start(std::move(parts), role->wan_paths_, clock));
  role->serving_remote_ = role->catalog_->ServeRemote(*role->remote_);
  role->announcing_datacenters_ =
      role->remote_->OnDatacenters([&catalog = *role->catalog_] { catalog.PulseSoon(); });
  return std::unique_ptr<Role>(std::move(role));
}

void ServerRole::Hear(Pools::Events& events) {
  events.member = [this](const gossip::MemberEvent& event) {
    NoteMember("lan/", event);
    catalog_->OnMember(event);
    dns_catalog().OnMember(event, MonotonicTime::Now());
    member_events_.Emit(event);
  };
  events.wan_member = [this](const gossip::MemberEvent& event) { OnWanMember(event); };
  events.distance = [this](const std::string& datacenter, absl::Duration round_trip) {
    wan_paths_.SetDistance(datacenter, round_trip);
  };
  events.wan_complete = [this](bool complete) { wan_paths_.SetComplete(complete); };
  if (!in_cluster_) return;
  events.servers = [this](const std::vector<PoolServer>& servers) { OnServers(servers); };
  events.keys = [this](const auto& keys) { tls().gossip_keys->Set(keys); };
  events.cluster_id = [this] { return catalog_->cluster_id(); };
  events.confirmed_unix_ms = [this] { return catalog_->confirmed_at(); };
  events.joined = [this](const auto&, gossip::JoinReason reason,
                         const gossip::JoinedAddresses& addresses) {
    const bool has_joined =
        std::ranges::any_of(addresses, [](const auto& each) { return each.second; });
    if (reason == gossip::JoinReason::kCommand && has_joined) catalog_->OnJoinCommand();
  };
  events.wan_joined = [this, confirm = events.joined](const auto&... join) {
    confirm(join...);
    wan_paths_.OnJoin(FindJoinedServers(join..., server_port_));
  };
  events.wants_wan_join = [this] { return wan_paths_.NeedsNames(); };
  events.is_leader = [this] { return catalog_->is_leader(); };
}

void ServerRole::NoteMember(const std::string& pool, const gossip::MemberEvent& event) {
  if (IsGone(event)) {
    members_.Remove(pool + event.member.name);
  } else {
    members_.Set(pool + event.member.name, event.member.address.ip);
  }
}

void ServerRole::OnWanMember(const gossip::MemberEvent& event) {
  NoteMember("wan/", event);
  const auto address = ServerAddressOf(event.member);
  if (!address) return;
  const std::string datacenter = event.member.Tag("dc");
  const std::string& name = event.member.name;
  wan_paths_.SetMemberJoin(name, JoinOf(event));
  if (IsGone(event)) {
    wan_paths_.RemoveServer(datacenter, name);
  } else {
    int64_t confirmed = 0;
    if (!absl::SimpleAtoi(event.member.Tag(cluster::kConfirmedTag), &confirmed)) confirmed = 0;
    wan_paths_.SetServer(datacenter, name, *address,
                         event.member.status == gossip::MemberStatus::kAlive,
                         event.member.Tag(cluster::kClusterIdTag), confirmed);
  }
}

void ServerRole::OnServers(const std::vector<PoolServer>& servers) {
  std::set<std::string> departed;
  std::vector<std::string> neighbours;
  for (const PoolServer& each : servers) {
    if (each.left) {
      departed.insert(each.node_id);
      continue;
    }
    // One that does not know its ID may be this server.
    if (!each.node_id.empty() && each.node_id != node_id_) neighbours.push_back(each.address);
    catalog_->membership().Learn(each.address);
  }
  wan_paths_.SetNeighbours(neighbours);
  catalog_->membership().SetDeparted(std::move(departed));
}

Subscription ServerRole::Begin(const Config& config, LocalAgent& local, Pools* gossip) {
  if (access_.enabled()) {
    // A -dev agent is a guest in the cluster that it joins.
    const auto may_bootstrap = [this, is_guest = config.dev_mode] {
      return !is_guest && !access_.is_secondary();
    };
    token_keeper_ = std::make_unique<TokenKeeper>(
        local.loop(), *catalog_, clock_, config.acl.initial_management_token, may_bootstrap);
  }
  if (gossip != nullptr && in_cluster_) {
    gossip_catalog_ = std::make_unique<cluster::GossipCatalog>(
        local.loop(), *catalog_,
        cluster::GossipCatalog::Sources{
            .read_members =
                [gossip](auto done) { gossip->ReadMembers(*gossip->lan(), std::move(done)); },
            .is_leader = [this] { return catalog_->is_leader() && catalog_->sees_pool(); },
            .contacts = [this] { return catalog_->contacts(); },
            .gossip_works = [gossip] { return gossip->is_answered_steadily(); }},
        cluster::GossipCatalogOptions{.node_name = config.node_name,
                                      .datacenter = config.datacenter,
                                      .failed_kept = config.gossip.lan.reconnect_timeout});
    catalog_events_ = member_events_.Add(
        [this](const gossip::MemberEvent& event) { gossip_catalog_->OnEvent(event); });
  }
  return Subscription([this] {
    catalog_events_.End();
    gossip_catalog_.reset();
    token_keeper_.reset();
  });
}

Subscription ServerRole::Answer(const http::ApiContext& context,
                                std::function<void(http::Api&)> add_routes) {
  const auto forwarded = std::make_shared<http::ForwardedRequests>(context, std::move(add_routes));
  return catalog_->ServeHttp(
      {.serve = [forwarded](auto connection) { forwarded->Serve(std::move(connection)); },
       .answer_old = [forwarded](auto call) { return forwarded->AnswerOld(std::move(call)); }});
}

void ServerRole::Reload(const Config& config) {
  if (token_keeper_ != nullptr)
    token_keeper_->SetInitialManagement(config.acl.initial_management_token);
}

void ServerRole::Stop() {
  announcing_datacenters_.End();
  serving_remote_.End();
  remote_->Stop();
  catalog_->Stop();
}

absl::Status ServerRole::Leave(absl::Duration timeout) {
  if (!in_cluster_) return absl::OkStatus();
  PHAROS_LOG(kInfo, "agent.server", "server starting leave");
  absl::Status left = catalog_->Leave(timeout);
  if (!left.ok()) {
    PHAROS_LOG(kError, "agent.server", "This server could not leave the cluster: %s",
               std::string(left.message()));
  }
  return left;
}

}  // namespace pharos::agent
