#include "agent/local/leases/address_chooser.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/log/log.h"
#include "registry/records/records.h"

namespace pharos::agent {
namespace {

bool EndsRound(PortTest::Next next) { return next >= PortTest::Next::kLater; }

const std::string& AddressAt(PortTest::Side side, const Placement& container) {
  return side == PortTest::Side::kOwn ? container.own : container.host;
}

Placement GuessedPlacement(const rpc::HolderPlace& place) {
  return {place.own, place.host.value_or("")};
}

}  // namespace

void AddressChooser::Choose(discovery::v1::HoldRequest request, const rpc::FactsByKey& facts,
                            const rpc::HolderPlace& place, const std::string& lease_id, Then then) {
  const auto choice =
      std::make_shared<Choice>(Choice{std::move(request), place, lease_id, {}, 0, std::move(then)});
  // An earlier stream must not take the lease from this one.
  if (const auto earlier = waiting_.extract(lease_id)) Finish(*earlier.mapped());
  if (choice->request.has_open()) {
    for (auto& instance : *choice->request.mutable_open()->mutable_instances())
      AddItem(choice, instance, facts);
  } else {
    AddItem(choice, *choice->request.mutable_register_()->mutable_instance(), facts);
  }
  if (choice->waiting == 0) return Finish(*choice);
  if (choice->request.has_open() && !lease_id.empty()) waiting_[lease_id] = choice;
  tester_.After(kFirstWait, [this, choice] { Finish(*choice); });
}

void AddressChooser::AddItem(const std::shared_ptr<Choice>& choice,
                             discovery::v1::InstanceSpec& instance, const rpc::FactsByKey& facts) {
  const std::string key = registry::LowerCase(instance.id());
  if (!facts.at(key).is_address_guessed) return;
  const bool is_own = instance.address() == choice->place.own;
  const PortTest::Side side = is_own ? PortTest::Side::kOwn : PortTest::Side::kHost;
  const Item& item =
      choice->items.emplace_back(Item{&instance, key, facts.at(key).names.by_address, side, side});
  if (!choice->place.is_configured && instance.port() != 0 && FindKnown(*choice, item) == nullptr)
    WaitForFirstResult(choice, choice->items.size() - 1);
}

const Holding* AddressChooser::FindKnown(const Choice& choice, const Item& item) const {
  std::vector<std::string> keys = leases_.holdings().KeysOfAlias(item.by_address);
  keys.insert(keys.begin(), item.key);
  for (const std::string& key : keys) {
    for (const Lease* lease : leases_.holdings().OwnersOf(key)) {
      // Any other holder may be an earlier container that had the same address.
      if (lease->id != choice.lease_id && (key != item.key || !lease->is_connected())) continue;
      const Holding& known = lease->instances.at(key);
      if (known.placement && known.placement->IsSameContainer(GuessedPlacement(choice.place)) &&
          known.placement->state != Placement::State::kConfigured &&
          known.instance.port() == item.instance->port()) {
        return &known;
      }
    }
  }
  return nullptr;
}

PortTester::Target AddressChooser::MakeTarget(const Choice& choice, const Item& item) const {
  const std::string host = choice.place.host.value_or("");
  PortTester::Target target;
  target.host = host.empty() ? leases_.node_address() : host;
  if (!choice.place.is_own_ambiguous) target.own = choice.place.own;
  target.port = static_cast<uint16_t>(item.instance->port());
  target.preferred = item.preferred;
  return target;
}

void AddressChooser::WaitForFirstResult(const std::shared_ptr<Choice>& choice, size_t index) {
  choice->items[index].is_waiting = true;
  ++choice->waiting;
  PortTester::Target target = MakeTarget(*choice, choice->items[index]);
  target.is_wanted = [choice, index] { return choice->then && choice->items[index].is_waiting; };
  target.on_reply = [this, choice, index](PortTest::Next next, PortTest::Side best) {
    Item& item = choice->items[index];
    item.best = best;
    item.is_decided = next == PortTest::Next::kDecided;
    item.is_waiting = !EndsRound(next);
    if (!item.is_waiting && --choice->waiting == 0) Finish(*choice);
  };
  tester_.Start(absl::StrCat(++last_test_), std::move(target));
}

void AddressChooser::Finish(Choice& choice) {
  const Then then = std::exchange(choice.then, nullptr);
  if (then == nullptr) return;
  if (choice.request.has_open()) waiting_.erase(choice.lease_id);
  Placements placements;
  for (const Item& item : choice.items) {
    Placement& placement = placements[item.key] = GuessedPlacement(choice.place);
    item.instance->set_address(AddressAt(item.best, placement));
    if (choice.place.is_configured) {
      placement.state = Placement::State::kConfigured;
    } else if (const Holding* const known = FindKnown(choice, item)) {
      placement = known->placement.value_or(placement);
      item.instance->set_address(known->instance.address());
    } else if (item.is_decided) {
      placement.state = Placement::State::kAnswered;
    }
    if (placement.state == Placement::State::kGuessed && item.instance->port() != 0)
      KeepTesting(choice, item, placement);
  }
  then(std::exchange(choice.request, {}), placements);
}

std::vector<Lease*> AddressChooser::FindGuessed(const std::string& key, const Placement& container,
                                                uint32_t port) const {
  std::vector<Lease*> owners = leases_.holdings().OwnersOf(key);
  std::erase_if(owners, [&](const Lease* lease) {
    const Holding& holding = lease->instances.at(key);
    return holding.placement != container || holding.instance.port() != port;
  });
  return owners;
}

void AddressChooser::KeepTesting(const Choice& choice, const Item& item,
                                 const Placement& placement) {
  PortTester::Target target = MakeTarget(choice, item);
  const uint16_t port = target.port;
  target.is_wanted = [this, key = item.key, placement, port] {
    return std::ranges::any_of(FindGuessed(key, placement, port), &Lease::is_connected);
  };
  target.on_reply = [this, key = item.key, placement, port](PortTest::Next next,
                                                            PortTest::Side best) {
    if (!EndsRound(next)) return;
    Placement result = placement;
    if (next == PortTest::Next::kDecided) result.state = Placement::State::kAnswered;
    const std::string& address = AddressAt(best, placement);
    const std::vector<Lease*> leases = FindGuessed(key, placement, port);
    if (const Holding& before = leases.front()->instances.at(key);
        before.instance.address() != address) {
      PHAROS_LOG(kInfo, "agent", "Changed the address of service %s to %s after a test of port %d",
                 before.id(), address.empty() ? leases_.node_address() : address, port);
    }
    for (Lease* lease : leases) leases_.Move(*lease, key, address, result);
  };
  tester_.Start(absl::StrCat(placement.host, " ", placement.own, " ", port, " ", item.key),
                std::move(target));
}

std::string AddressChooser::Explain(const std::string& id) const {
  const std::string key = registry::LowerCase(id);
  const Holding* const held = leases_.holdings().Best(key);
  if (held == nullptr) return "";
  const std::string& address = held->instance.address();
  const Lease& lease = *leases_.holdings().OwnersOf(key).front();
  std::string why = "which the program has set";
  if (held->placement) {
    why = ExplainPlacement(*held->placement, address, held->instance.port());
  } else if (address.empty()) {
    why = "the node's address";
  } else if (!lease.is_connected()) {
    why = "as before its program disconnected";
  } else if (address == lease.holder.place.own) {
    why = "the program's own address";
  }
  return absl::StrFormat("\"%s\" has %s, %s", id,
                         address.empty() ? leases_.node_address() : address, why);
}

}  // namespace pharos::agent
