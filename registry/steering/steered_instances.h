// The instances of a steered name, listed one by one, for readers that want all of them. It takes
// time in proportion to the services' sizes. DNS uses its prepared records instead.
#pragma once

#include <cstdint>
#include <functional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/random.h"
#include "registry/records/selection.h"
#include "registry/snapshot/remote_catalogs.h"
#include "registry/steering/steering.h"

namespace pharos::registry {

// The catalogs, and what the reader sees of them. Everything is borrowed.
struct SteeringView {
  const Snapshot& own;
  // Null: no other datacenter exists. If it has the agent's own, it is used in place of `own`.
  const RemoteCatalogs* remote = nullptr;
  Include include = Include::kHealthy;  // Which instances count as healthy.
  // Null: all. `service` is spelled as in its entry.
  std::function<bool(std::string_view datacenter, const std::string& service)> may_read = nullptr;
  std::function<bool(std::string_view datacenter, const Instance&)> accepts = nullptr;
};

struct WeightedInstance {
  const Instance* instance;
  size_t target;    // The heaviest one that has it, in Steering::targets.
  uint16_t weight;  // As in its SRV record.
};

struct SteeredInstances {
  // The healthy instances of the targets that answer, each once, target by target.
  std::vector<WeightedInstance> Weigh() const;
  // Keeps at most `limit` healthy instances, chosen at random. The targets take turns, and the
  // first is drawn by share. Returns whether any were left out.
  bool KeepRandom(size_t limit, Random& random);

  Steering steering;
  // For each target, its healthy instances in the order of the catalog.
  std::vector<std::vector<const Instance*>> healthy;
  // The datacenters and services whose Topic::Service the result depends on. A target with
  // TargetFault::kPending needs its topic fetched.
  std::set<std::pair<std::string, std::string>> inputs;
};

SteeredInstances ListSteered(const SteeringQuestion& question, const SteeringView& view);

}  // namespace pharos::registry
