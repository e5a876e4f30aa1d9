#include "agent/local/container_instances.h"

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "base/log.h"
#include "registry/command.h"
#include "registry/records.h"
#include "rpc/validate.h"

namespace pharos::agent {
namespace {

using registry::LowerCase;
using rpc::IdAtAddress;

bool IsInContainer(const Leases::Holding& holding, const Placement& container) {
  return holding.placement && holding.placement->own == container.own &&
         holding.placement->host == container.host;
}

// The instance that the holder means by `id`. Null if the lease has none.
const Leases::Holding* FindHolding(const Leases::Lease* lease, const std::string& id,
                                   const rpc::HolderPlace& place) {
  if (lease == nullptr) return nullptr;
  const auto& held = lease->instances;
  if (const auto exact = held.find(LowerCase(id)); exact != held.end()) return &exact->second;
  const std::string prefix = LowerCase(IdAtAddress(id, ""));
  for (auto each = held.lower_bound(prefix); each != held.end() && each->first.starts_with(prefix);
       ++each) {
    const std::string address = each->first.substr(prefix.size());
    const std::optional<Placement>& placement = each->second.placement;
    // A stored lease may lack placements.
    if (placement ? placement->has_default_id : address == place.own || address == place.host)
      return &each->second;
  }
  return nullptr;
}

std::string IdAtPort(const discovery::v1::InstanceSpec& instance, const std::string& address) {
  return rpc::IdAtPort(instance.service(), address, instance.port());
}

std::string UsualId(const discovery::v1::InstanceSpec& instance, const std::string& host) {
  return host.empty() ? rpc::IdOf(instance) : IdAtAddress(instance.service(), host);
}

}  // namespace

Placements ContainerInstances::ApplyDefaults(discovery::v1::HoldOpen& open,
                                             const rpc::Registrar::Holder& holder) const {
  if (!holder.place.is_container) return {};
  std::set<std::string> reserved, drained;
  for (const auto& carried : open.maintenance().instances()) {
    if (!carried.reason().empty()) drained.insert(carried.id());
  }
  // That address does not cover instances that were added later.
  const bool had_own =
      open.instances_size() == 1 && open.maintenance().node_address() == holder.place.own;
  for (const InstanceSpec& instance : open.instances())
    reserved.insert(LowerCase(rpc::IdOf(instance)));
  Placements placements;
  for (InstanceSpec& instance : *open.mutable_instances()) {
    reserved.erase(LowerCase(rpc::IdOf(instance)));
    // It would drain a container that only seems to be the same instance.
    if (drained.contains(LowerCase(rpc::IdOf(instance)))) {
      const std::string usual = LowerCase(UsualId(instance, holder.place.host));
      for (const Lease* other : leases_.OwnersOf(usual)) {
        const std::optional<Placement>& known = other->instances.at(usual).placement;
        if (known && !known->is_final() && known->own != holder.place.own) reserved.insert(usual);
      }
    }
    const Placement placement =
        Place(instance, leases_.Find(open.lease_id()), holder, reserved, had_own);
    placements[*reserved.insert(LowerCase(rpc::IdOf(instance))).first] = placement;
  }
  return placements;
}

Placements ContainerInstances::ApplyDefaults(discovery::v1::HoldRequest& request,
                                             rpc::Registrar::Session session) const {
  const Lease* const lease = leases_.FindSession(session);
  if (lease == nullptr || !lease->holder.place.is_container) return {};
  const auto translate = [lease](auto& message) {
    if (const Leases::Holding* const held = FindHolding(lease, message.id(), lease->holder.place))
      message.set_id(rpc::IdOf(held->instance));
  };
  if (request.has_deregister()) translate(*request.mutable_deregister());
  if (request.has_health()) translate(*request.mutable_health());
  if (!request.has_register_()) return {};
  InstanceSpec& instance = *request.mutable_register_()->mutable_instance();
  const Placement placement = Place(instance, lease, lease->holder, {}, false);
  return {{LowerCase(rpc::IdOf(instance)), placement}};
}

Placement ContainerInstances::Place(InstanceSpec& instance, const Lease* lease,
                                    const rpc::Registrar::Holder& holder,
                                    const std::set<std::string>& reserved, bool had_own) const {
  const std::string given = rpc::IdOf(instance);
  Placement placement{.own = holder.place.own,
                      .host = holder.place.host,
                      .has_default_id = absl::EqualsIgnoreCase(given, instance.service())};
  const Leases::Holding* const held = FindHolding(lease, given, holder.place);
  if (held != nullptr && placement.has_default_id)
    instance.set_id(given + rpc::IdOf(held->instance).substr(given.size()));
  if (held != nullptr && held->placement && rpc::IdOf(held->instance) == given &&
      held->instance.service() == instance.service()) {
    placement.has_default_id |= held->placement->has_default_id;
  }
  if (!instance.address().empty()) {
    placement.state = Placement::State::kExplicit;
    return placement;
  }
  if (holder.place.is_configured) placement.state = Placement::State::kConfigured;
  if (held == nullptr && placement.has_default_id) {
    for (const std::string& id : DefaultIds(instance, placement)) {
      instance.set_id(id);
      ChooseAddress(instance, lease, had_own, placement);
      if (!reserved.contains(LowerCase(id)) && Fits(instance, lease, holder, placement))
        return placement;
    }
    instance.set_id(given);
  }
  ChooseAddress(instance, lease, had_own, placement);
  return placement;
}

std::vector<std::string> ContainerInstances::DefaultIds(const InstanceSpec& instance,
                                                        const Placement& placement) const {
  const std::string& service = instance.service();
  const std::string own = IdAtAddress(service, placement.own);
  // Those of its container's other workers, and those that it had when it was drained.
  std::vector<std::string> ids;
  for (const std::string& key : leases_.KeysOfAlias(own)) {
    for (const Lease* other : leases_.OwnersOf(key)) {
      const Leases::Holding& holding = other->instances.at(key);
      if (!IsInContainer(holding, placement)) continue;
      const bool is_same_port = holding.instance.port() == instance.port();
      ids.insert(is_same_port ? ids.begin() : ids.end(), rpc::IdOf(holding.instance));
      break;
    }
  }
  std::vector<std::string> of_other_containers;
  for (const auto& [id, subject] : agent_.maintenance().DefaultIdsOf(service)) {
    if (!subject.Matches(instance.port(), placement)) continue;
    if (!subject.former_id.empty() && leases_.CheckFree(subject.former_id).ok())
      ids.push_back(subject.former_id);
    (subject.Includes(placement) ? ids : of_other_containers).push_back(id);
  }
  ids.insert(ids.end(), of_other_containers.begin(), of_other_containers.end());
  if (leases_.Holds(own) || agent_.maintenance().ReasonOf(own)) ids.push_back(own);

  ids.insert(ids.end(),
             {UsualId(instance, placement.host), own,
              IdAtPort(instance, placement.host.empty() ? placement.own : placement.host)});
  return ids;
}

void ContainerInstances::ChooseAddress(InstanceSpec& instance, const Lease* lease, bool had_own,
                                       Placement& placement) const {
  using enum Placement::State;
  if (placement.state == kConfigured) return instance.set_address(placement.host);
  const std::string key = LowerCase(rpc::IdOf(instance));
  const Maintenance::Subject* const drained = agent_.maintenance().SubjectOf(rpc::IdOf(instance));
  bool is_own = had_own || (drained != nullptr && drained->address == placement.own &&
                            drained->Includes(placement));
  placement.state = kGuessed;
  for (const Lease* other : leases_.OwnersOf(key)) {
    const Leases::Holding& known = other->instances.at(key);
    const Placement::State state = known.placement ? known.placement->state : kInherited;
    if (state == kExplicit || (!known.placement && !other->lacks_placements)) continue;
    const bool has_own = known.instance.address() == placement.own;
    is_own |= has_own;
    // This holder may be a new container with the address of one that is gone.
    if (other != lease && other->session == 0) continue;
    if (state == kAnswered && IsInContainer(known, placement) &&
        known.instance.port() == instance.port()) {
      is_own = has_own;
      placement.state = kAnswered;
      break;
    }
    if (has_own && state != kGuessed) placement.state = kInherited;
  }
  instance.set_address(is_own ? placement.own : placement.host);
}

bool ContainerInstances::Fits(const InstanceSpec& instance, const Lease* lease,
                              const rpc::Registrar::Holder& holder,
                              const Placement& placement) const {
  const std::string key = LowerCase(instance.id());
  if (key.size() > registry::kNameBytesMax || (lease != nullptr && lease->instances.contains(key)))
    return false;
  bool has_worker = false, has_other_endpoint = false;
  for (const Lease* other : leases_.OwnersOf(key)) {
    if (other->session == 0) continue;
    const Leases::Holding& holding = other->instances.at(key);
    has_worker |= IsInContainer(holding, placement);
    has_other_endpoint |= holding.instance.address() != instance.address();
    // A container that has failed over from another host may have the same address.
    has_other_endpoint |= other->maintenance.is_fallback() && instance.address() == placement.own;
  }
  const Maintenance::Subject* const drained = agent_.maintenance().SubjectOf(instance.id());
  if (drained != nullptr && !drained->Matches(instance.port(), placement)) {
    // The successor of an only container gets its ID, which files and scripts name. The maintenance
    // moves to another.
    has_other_endpoint |= drained->has_neighbors || !drained->has_default_id ||
                          !drained->MayBeOn(placement.host) || !leases_.CheckFree(key).ok();
  }
  return (has_worker || !has_other_endpoint) && leases_.Claim(instance, lease, holder.host).ok();
}

const Leases::Lease* ContainerInstances::FindUntested(const std::string& key,
                                                      const Placement& container) const {
  for (const Lease* lease : leases_.OwnersOf(key)) {
    const Leases::Holding& holding = lease->instances.at(key);
    if (lease->session != 0 && IsInContainer(holding, container) &&
        !holding.placement->is_final() && holding.instance.port() != 0) {
      return lease;
    }
  }
  return nullptr;
}

void ContainerInstances::TestPorts(const Placements& placements) {
  for (const auto& entry : placements) {
    const std::string& key = entry.first;
    const Placement& placement = entry.second;
    const Lease* const lease = FindUntested(key, placement);
    if (lease == nullptr) continue;
    const bool is_inherited = placement.state == Placement::State::kInherited;
    tester_.Start(
        absl::StrCat(placement.host, " ", placement.own, " ", key),
        {.host = placement.host.empty() ? agent_.node().address() : placement.host,
         .own = lease->holder.place.is_own_ambiguous ? "" : placement.own,
         .port = static_cast<uint16_t>(lease->instances.at(key).instance.port()),
         .preferred = is_inherited ? PortTest::Side::kOwn : PortTest::Side::kHost,
         .is_wanted = [this, key, placement] { return FindUntested(key, placement) != nullptr; },
         .done = [this, key, placement](PortTest::Side side) { OnAnswer(key, placement, side); }});
  }
}

void ContainerInstances::OnAnswer(const std::string& key, const Placement& container,
                                  PortTest::Side side) {
  const InstanceSpec before = FindUntested(key, container)->instances.at(key).instance;
  const std::string& address = side == PortTest::Side::kOwn ? container.own : container.host;
  const bool has_changed = before.address() != address;
  if (has_changed) {
    PHAROS_LOG(kInfo, "agent", "Changed the address of service %s to %s, where port %d answers",
               rpc::IdOf(before), address.empty() ? agent_.node().address() : address,
               before.port());
  }
  // Containers that seemed to share a published port are different instances after all. This one
  // keeps the ID if the others can give it up.
  const bool separates = has_changed && side == PortTest::Side::kOwn && container.has_default_id;
  const Maintenance::Subject* const drained = agent_.maintenance().SubjectOf(rpc::IdOf(before));
  bool keeps_id = drained == nullptr || drained->Includes(container);
  const std::vector<Lease*> owners = leases_.OwnersOf(key);
  for (const Lease* lease : owners) {
    const Leases::Holding& holding = lease->instances.at(key);
    keeps_id &= IsInContainer(holding, container) ||
                (lease->session != 0 && holding.placement && !holding.placement->is_final());
  }
  // Its other workers may have been separated already.
  const std::string own_key = LowerCase(IdAtAddress(before.service(), container.own));
  for (const Lease* lease : leases_.OwnersOf(own_key))
    keeps_id &= own_key == key || lease->instances.at(own_key).instance.port() != before.port();

  for (const Lease* lease : owners) {
    Leases::Holding holding = lease->instances.at(key);
    const bool is_tested = IsInContainer(holding, container);
    if (!holding.placement || holding.placement->is_final()) continue;
    if (is_tested) {
      holding.instance.set_address(address);
      holding.placement->state = Placement::State::kAnswered;
    }
    if (separates && is_tested != keeps_id) {
      Separate(*lease, holding.instance, *holding.placement);
    } else if (is_tested) {
      leases_.Move(lease->id, key, holding.instance, *holding.placement);
    }
  }
}

void ContainerInstances::Separate(const Lease& lease, InstanceSpec instance,
                                  const Placement& placement) {
  const std::string before = rpc::IdOf(instance);
  for (const std::string& id : {IdAtAddress(instance.service(), placement.own),
                                IdAtPort(instance, placement.own), before}) {
    instance.set_id(id);
    // No token is checked here, so the ID must not be another service's.
    const auto is_same_service = [&](const Lease* other) {
      return other->instances.at(LowerCase(id)).instance.service() == instance.service();
    };
    if (Fits(instance, &lease, lease.holder, placement) &&
        std::ranges::all_of(leases_.OwnersOf(LowerCase(id)), is_same_service)) {
      break;
    }
  }
  leases_.Move(lease.id, LowerCase(before), instance, placement);
  TestPorts({{LowerCase(instance.id()), placement}});
}

}  // namespace pharos::agent
