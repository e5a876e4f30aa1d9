// Configuration entries as the catalog keeps them: ingress gateways, and the resolvers and
// splitters that steer a service's name (registry/steering/steering.h).
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "proto/catalog.pb.h"
#include "registry/records/identity.h"
#include "registry/records/types.h"

namespace pharos {
template <typename Record>
class Filter;
}

namespace pharos::registry {

enum class EntryKind : uint8_t { kGateway, kResolver, kSplitter };
inline constexpr std::array kEntryKinds = {EntryKind::kGateway, EntryKind::kResolver,
                                           EntryKind::kSplitter};
inline constexpr std::array kSteeringKinds = {EntryKind::kResolver, EntryKind::kSplitter};

// As in the HTTP API, such as "service-resolver".
std::string_view EntryKindName(EntryKind kind);
std::optional<EntryKind> ParseEntryKind(std::string_view name);

EntryKind EntryKindOf(const catalog::v1::ConfigEntry& definition);
const std::string& EntryName(const catalog::v1::ConfigEntry& definition);
// The other services that it refers to, as they are spelled there, each once.
std::vector<std::string> ReferredServices(const catalog::v1::ConfigEntry& definition);

// The sum of a splitter's weights.
inline constexpr uint32_t kSplitWeightSum = 10'000;
// The key of the failover for all subsets that have none of their own.
inline constexpr char kEverySubset[] = "*";

// In lower case.
struct Destination {
  std::string service;
  std::string subset;      // Empty: what the service's name means.
  std::string datacenter;  // Empty: that of the entry.
};

struct Subset {
  bool Has(const Instance& instance) const;

  std::string name;
  std::shared_ptr<const Filter<Instance>> filter;  // Null: all instances.
  bool only_passing = false;
  Identity identity;
};

struct ConfigEntry : RefCounted {
  struct Split {
    uint32_t weight;
    Destination to;
  };

  const std::string& name() const { return EntryName(definition); }
  // Whether it can change what its name stands for. Subsets alone do not.
  bool Steers() const;
  // Null if there is none.
  const Subset* FindSubset(std::string_view subset) const;
  const std::vector<Destination>* FindFailover(std::string_view subset) const;

  EntryKind kind = EntryKind::kGateway;
  catalog::v1::ConfigEntry definition;
  uint64_t create_index = 0;
  uint64_t modify_index = 0;

  // Of a resolver.
  std::vector<Subset> subsets;  // Sorted by name.
  std::string default_subset;
  std::optional<Destination> redirect;
  std::map<std::string, std::vector<Destination>, std::less<>> failover;
  // Of a splitter.
  std::vector<Split> splits;
};

// The record of a definition, without indexes. InvalidArgument for a filter that cannot be parsed.
absl::StatusOr<std::unique_ptr<ConfigEntry>> MakeConfigEntry(
    const catalog::v1::ConfigEntry& definition);

// What a command does to an entry of any kind.
struct EntryChange {
  static EntryChange Set(catalog::v1::ConfigEntry definition);

  EntryKind kind;
  std::string name;
  std::optional<catalog::v1::ConfigEntry> definition = std::nullopt;  // nullopt: it is deleted.
};
// nullopt for any other command, and for an entry of an unknown kind.
std::optional<EntryChange> EntryChangeOf(const catalog::v1::Command& command);
catalog::v1::Command EntryCommand(EntryChange change);

}  // namespace pharos::registry
