#include "agent/role/client_role.h"

#include <utility>

#include "agent/role/cluster_setup.h"
#include "base/loop_mailbox.h"
#include "base/status_macros.h"
#include "cluster/on_demand_catalog.h"

namespace pharos::agent {

absl::StatusOr<std::unique_ptr<Role>> ClientRole::Start(const Config& config, const Clock& clock) {
  std::unique_ptr<ClientRole> role(new ClientRole(IsOnDemand(config)));
  ASSIGN_OR_RETURN(auto replica, cluster::ReplicaCatalog::Start(MakeReplicaOptions(config), clock));
  role->replica_ = replica.get();
  ASSIGN_OR_RETURN(role->remote_,
                   cluster::PartCache::Start(MakePartCacheOptions(config), *replica, clock));
  if (role->on_demand_) {
    role->catalog_ = std::make_unique<cluster::OnDemandCatalog>(config.datacenter,
                                                                std::move(replica), role->remote_);
  } else {
    role->catalog_ = std::move(replica);
  }
  return std::unique_ptr<Role>(std::move(role));
}

const registry::SharedFreshness& ClientRole::freshness() const {
  return on_demand_ ? remote_->own_freshness() : replica_->freshness();
}

http::Answers ClientRole::answers() const {
  return on_demand_ ? http::Answers::kOwnState : http::Answers::kCatalog;
}

void ClientRole::Hear(Pools::Events& events) {
  events.member = [this](const gossip::MemberEvent& event) { OnMember(event); };
}

void ClientRole::OnMember(const gossip::MemberEvent& event) {
  const auto address = ServerAddressOf(event.member);
  if (!address) return;
  const bool gone = IsGone(event);
  const std::string& name = event.member.name;
  if (const auto left = gone ? servers_.Remove(name) : servers_.Set(name, *address)) {
    replica_->OnServerGone(*left);
  }
  if (!gone) replica_->OnServer(*address, event.member.status == gossip::MemberStatus::kAlive);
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
