// What this agent knows of datacenters: of each, the parts of its catalog that were asked for.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/containers/persistent_map.h"
#include "registry/snapshot/freshness.h"
#include "registry/snapshot/snapshot.h"
#include "registry/snapshot/topic.h"

namespace pharos::registry {

// One part: how far it may be believed, and when it was last used, so that what nobody uses can be
// let go.
struct PartUse {
  std::atomic<int64_t> used_ns{0};
  std::atomic<Freshness> freshness{Freshness::kFresh};
};
using PartUses = PersistentMap<Topic, std::shared_ptr<PartUse>>;

// Published as a whole (base/threads/published.h); made and freed on one thread. Shared are those
// parts of it that did not change from one to the next.
struct RemoteCatalogs {
  struct Datacenter {
    std::shared_ptr<const Snapshot> snapshot;  // Null until some part is there.
    std::shared_ptr<const PartUses> parts;     // Those that are in it; null as well.
    Freshness freshness = Freshness::kFresh;

    // kExpired if the whole datacenter is; otherwise kAbsent if the part is not there.
    Freshness FreshnessOf(const Topic& part) const {
      if (freshness == Freshness::kExpired) return freshness;
      if (parts == nullptr) return Freshness::kAbsent;
      const auto* const found = parts->Find(part);
      if (found == nullptr) return Freshness::kAbsent;
      return std::max(freshness, (*found)->freshness.load(std::memory_order_relaxed));
    }
  };
  // In lower case; those that are known to exist. This agent's own is among them only where it has
  // no more of that than parts.
  std::map<std::string, Datacenter, std::less<>> datacenters;
  std::vector<std::string> nearest;  // The others, the nearest first.
  bool complete = true;              // Else there may be more that were not heard of yet.

  const Datacenter* Find(std::string_view lower_name) const {
    const auto found = datacenters.find(lower_name);
    return found == datacenters.end() ? nullptr : &found->second;
  }
};

}  // namespace pharos::registry
