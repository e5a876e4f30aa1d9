// What a service's name stands for under its resolver and splitter: weighted targets. DNS, xDS,
// gRPC, zone transfers and `explain` all get them from Steer, which is pure. The rules are in
// docs/reference/steering.md.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "absl/container/inlined_vector.h"
#include "absl/status/status.h"
#include "registry/snapshot/config_entry.h"
#include "registry/snapshot/freshness.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::registry {

// How many splits, redirects and failovers one name may lead through in all.
inline constexpr size_t kSteeringStepsMax = 256;

// Why a target's instances were not looked at.
enum class TargetFault : uint8_t {
  kNone,
  kPending,       // Its part of the catalog is still to be fetched.
  kUnreachable,   // That part cannot be had.
  kNoDatacenter,  // Its datacenter does not exist.
  kThirdDatacenter,
  kNoSubset,
  kLoop,
  kTooManySteps,
};

// Borrows from the catalogs and from the question. Names are in lower case.
struct SteeredTarget {
  std::string_view datacenter, service, subset_name;
  const Snapshot* catalog = nullptr;        // Of its datacenter; null if that is not known.
  const ServiceEntry* instances = nullptr;  // The whole service; null if it has no instances.
  const Subset* subset = nullptr;           // Null: all instances.
  Freshness freshness = Freshness::kFresh;
  TargetFault fault = TargetFault::kNone;
  std::string_view loops_from;  // With kLoop: the name of the entry that leads back to it.
  bool is_failover = false;
  double weight = 0;  // The fraction of lookups that the entries give it, if it is healthy.
  double share = 0;   // The fraction that it gets now.
  size_t count = 0, healthy = 0, drained = 0;  // Of its instances.

  bool only_passing() const { return subset != nullptr && subset->only_passing; }
};

struct TargetShare {
  size_t target;  // In Steering::targets.
  double share;
};

struct Steering {
  // The heaviest target that has any instances, and a primary before its failover. nullopt: none.
  std::optional<size_t> FindHeaviestWithInstances() const;
  // The same among the targets with an instance that is not drained, for `panic_threshold`.
  std::optional<size_t> FindHeaviestUndrained() const;
  // Whether a target that might have answered is not known to be empty. Stale data counts as known
  // only in the agent's own datacenter.
  bool IsUncertain(std::string_view own_datacenter) const;

  // In the order of the entries. A failover follows its primary, and only if that is not healthy.
  absl::InlinedVector<SteeredTarget, 4> targets;
  // The targets that answer, each once, the heaviest first. The shares add up to 1.
  absl::InlinedVector<TargetShare, 4> shares;
  bool is_split = false;  // A splitter has made these shares.
};

struct SteeringQuestion {
  std::string_view datacenter, service;  // In lower case.
  bool has_tag = false;                  // Then only redirects are followed.
  bool lists_unused = false;             // Targets of weight 0 are listed too.
};

// The catalogs, as whoever asks sees them.
class SteeringInput {
 public:
  struct Source {
    const Snapshot* catalog = nullptr;  // Null exactly if there is a fault.
    Freshness freshness = Freshness::kFresh;
    TargetFault fault = TargetFault::kNone;
  };

  // The catalog that has the service's instances and entries.
  virtual Source Find(std::string_view datacenter, std::string_view service) = 0;
  // An entry whose name may not be read does not exist.
  virtual bool MayRead(std::string_view datacenter, const ConfigEntry& entry) = 0;
  // Sets `count` and `healthy` of a target whose service has instances. It becomes targets[index].
  virtual void Count(size_t index, SteeredTarget& target) = 0;

 protected:
  ~SteeringInput() = default;
};

Steering Steer(const SteeringQuestion& question, SteeringInput& input);

// InvalidArgument if the name, or one that leads to it, has a loop, too many steps, or a subset
// that does not exist in this datacenter.
absl::Status CheckSteering(const Snapshot& catalog, const std::string& lower_name);

// An instance of a target in an answer that has all targets. What several targets have in common is
// one `record`.
struct TargetMember {
  size_t target;  // In `shares`.
  size_t record;
  uint16_t weight;  // Its own.
};
// The weight of each record: every share is divided among its members by their own weights, and the
// largest result is scaled to 65535. Only a weight of 0 gives 0.
std::vector<uint16_t> DivideShares(std::span<const TargetShare> shares,
                                   std::span<const TargetMember> members, size_t record_count);

// For people: `web, subset v2, in dc2`. `datacenter` is left out.
std::string DescribeTarget(const SteeredTarget& target, std::string_view datacenter);
// Empty for kNone.
std::string_view DescribeFault(TargetFault fault);

}  // namespace pharos::registry
