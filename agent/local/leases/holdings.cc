#include "agent/local/leases/holdings.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_format.h"
#include "base/text/text.h"
#include "http/json/service_body.h"
#include "registry/records/records.h"
#include "rpc/calls/instances.h"
#include "rpc/requests/errors.h"
#include "rpc/requests/validate.h"

namespace pharos::agent {

using discovery::v1::InstanceSpec;

ServiceDefinition MakeDefinition(const InstanceSpec& instance) {
  ServiceDefinition service;
  service.id = rpc::IdOf(instance);
  service.name = instance.service();
  service.tags.assign(instance.tags().begin(), instance.tags().end());
  service.address = instance.address();
  service.port = static_cast<int>(instance.port());
  service.meta.assign(instance.meta().begin(), instance.meta().end());
  std::sort(service.meta.begin(), service.meta.end());
  if (instance.has_weights()) {
    service.weight_passing = static_cast<int>(instance.weights().passing());
    service.weight_warning = static_cast<int>(instance.weights().warning());
  }
  service.locality = {instance.locality().region(), instance.locality().zone()};
  return service;
}

uint64_t FingerprintOf(const InstanceSpec& instance) {
  return StableHash(http::ServiceDefinitionJson(MakeDefinition(instance)));
}

size_t ListedBytes(const InstanceSpec& instance) {
  constexpr size_t kFieldBytes = 6;  // Its field's number and its length.
  return instance.ByteSizeLong() + kFieldBytes;
}

absl::Status IdInUse(const std::string& id, std::string_view by) {
  return rpc::WithReason(
      absl::AlreadyExistsError(absl::StrFormat(
          "instance \"%s\" is registered by %s; choose another ID", rpc::Excerpt(id), by)),
      "ID_IN_USE");
}

const std::string& Holding::id() const { return rpc::IdOf(instance); }

void Holdings::CountAliases(const std::string& key, const Holding& holding, int change) {
  for (const std::string& each : holding.aliases) {
    const std::string alias = registry::LowerCase(each);
    std::map<std::string, int>& counts = aliases_[alias];
    counts[key] += change;
    if (counts[key] == 0) counts.erase(key);
    if (counts.empty()) aliases_.erase(alias);
  }
}

void Holdings::Put(Lease& lease, const std::string& key, Holding holding) {
  lease.bytes += ListedBytes(holding.instance);
  CountAliases(key, holding, 1);
  const auto [at, is_new] = lease.instances.try_emplace(key);
  std::vector<Lease*>& owners = owners_[key];
  if (is_new) {
    ++size_;
  } else {
    lease.bytes -= ListedBytes(at->second.instance);
    CountAliases(key, at->second, -1);
    std::erase(owners, &lease);
  }
  const auto precedes = [&, is_last = is_new](const Lease* other) {
    const uint64_t revision = other->instances.at(key).revision;
    return revision > holding.revision || (is_last && revision == holding.revision);
  };
  owners.insert(std::ranges::partition_point(owners, precedes), &lease);
  at->second = std::move(holding);
}

void Holdings::Drop(Lease& lease, const std::string& key) {
  const auto dropped = lease.instances.extract(key);
  if (dropped.empty()) return;
  lease.bytes -= ListedBytes(dropped.mapped().instance);
  CountAliases(dropped.key(), dropped.mapped(), -1);
  --size_;
  const auto owners = owners_.find(dropped.key());
  std::erase(owners->second, &lease);
  if (owners->second.empty()) owners_.erase(owners);
}

bool Holdings::Has(const std::string& id) const {
  return owners_.contains(registry::LowerCase(id));
}

std::vector<Lease*> Holdings::OwnersOf(const std::string& key) const {
  const auto found = owners_.find(key);
  return found == owners_.end() ? std::vector<Lease*>() : found->second;
}

const Holding* Holdings::Best(const std::string& key) const {
  const auto found = owners_.find(key);
  if (found == owners_.end()) return nullptr;
  const auto health = [](const Holding& of) { return rpc::FromMessage(of.instance.health()); };
  const Holding* best = nullptr;
  for (const Lease* lease : found->second) {
    const Holding& holding = lease->instances.at(key);
    if (best == nullptr || health(holding) < health(*best)) best = &holding;
    if (health(*best) == registry::Health::kPassing) break;
  }
  return best;
}

std::vector<std::string> Holdings::KeysOfAlias(const std::string& alias) const {
  const auto found = aliases_.find(registry::LowerCase(alias));
  if (found == aliases_.end()) return {};
  std::vector<std::string> keys;
  for (const auto& [key, count] : found->second) keys.push_back(key);
  std::ranges::stable_sort(keys, {}, [this](const std::string& key) { return Best(key)->arrival; });
  return keys;
}

absl::Status Holdings::Claim(const InstanceSpec& instance, const Lease* lease,
                             const std::string& host) const {
  const std::string& id = rpc::IdOf(instance);
  const std::string key = registry::LowerCase(id);
  if (!Has(key)) return absl::OkStatus();
  const uint64_t fingerprint = FingerprintOf(instance);
  bool is_shared = false, is_same_instance = lease != nullptr && lease->instances.contains(key);
  for (const Lease* other : owners_.at(key)) {
    // A holder that is away has no say, so that a restarted process can take its place.
    if (other == lease || !other->is_connected()) continue;
    // Without an address, or with a container's, programs on two hosts only seem to describe the
    // same instance.
    const Holding& holding = other->instances.at(key);
    const bool is_containers = holding.placement && holding.placement->own == instance.address() &&
                               other->holder.host.empty();
    if ((instance.address().empty() || is_containers) && other->holder.host != host)
      return IdInUse(id, "a lease holder on another host");
    is_shared = true;
    const InstanceSpec& held = holding.instance;
    is_same_instance |= holding.initial == fingerprint ||
                        (held.service() == instance.service() &&
                         held.address() == instance.address() && held.port() == instance.port());
  }
  if (!is_shared || (is_same_instance && Best(key)->id() == id)) return absl::OkStatus();
  return IdInUse(id, "another lease holder, which gives its name, address or port differently");
}

uint64_t Holdings::NextRevision(const std::string& key, uint64_t fingerprint,
                                bool is_new_holder) const {
  const std::vector<Lease*> owners = OwnersOf(key);
  if (owners.empty()) return 0;
  const Holding& newest = owners.front()->instances.at(key);
  if (FingerprintOf(newest.instance) == fingerprint) return newest.revision;
  // A worker that restarts must not undo what has been changed since the others started.
  for (const Lease* other : owners) {
    const Holding& holding = other->instances.at(key);
    if (is_new_holder && holding.initial == fingerprint) return holding.initial_revision;
  }
  return newest.revision + 1;
}

}  // namespace pharos::agent
