#include "registry/snapshot/config_entry.h"

#include <algorithm>
#include <set>
#include <utility>

#include "absl/strings/str_format.h"
#include "base/filter/parse.h"
#include "base/status_macros.h"
#include "registry/records/record_schemas.h"
#include "registry/records/records.h"

namespace pharos::registry {
namespace {

Destination MakeDestination(const std::string& own_name, const std::string& service,
                            const std::string& subset, const std::string& datacenter) {
  return {LowerCase(service.empty() ? own_name : service), subset, LowerCase(datacenter)};
}

Destination MakeDestination(const std::string& own_name, const catalog::v1::ServiceTarget& given) {
  return MakeDestination(own_name, given.service(), given.subset(), given.datacenter());
}

std::vector<Destination> MakeFailover(const std::string& own_name,
                                      const catalog::v1::ServiceResolver::Failover& given) {
  std::vector<Destination> order;
  for (const auto& target : given.targets()) order.push_back(MakeDestination(own_name, target));
  for (const std::string& datacenter : given.datacenters())
    order.push_back(MakeDestination(own_name, given.service(), given.subset(), datacenter));
  if (order.empty())
    order.push_back(MakeDestination(own_name, given.service(), given.subset(), ""));
  return order;
}

absl::Status FillSubset(const catalog::v1::ServiceResolver::Subset& given, Subset& subset) {
  subset.only_passing = given.only_passing();
  if (given.filter().empty()) return absl::OkStatus();
  absl::StatusOr<Filter<Instance>> filter = ParseFilter(given.filter(), kInstanceSchema);
  if (!filter.ok()) {
    return absl::InvalidArgumentError(absl::StrFormat(
        "Subsets[\"%s\"].Filter is invalid: %s; expected an expression about Service or Node",
        subset.name, std::string(filter.status().message())));
  }
  subset.filter = std::make_shared<const Filter<Instance>>(*std::move(filter));
  return absl::OkStatus();
}

absl::Status FillResolver(const catalog::v1::ServiceResolver& given, ConfigEntry& entry) {
  std::set<std::string> names;
  for (const auto& each : given.subsets()) names.insert(each.first);
  entry.subsets.reserve(names.size());
  for (const std::string& name : names) {
    Subset& subset = entry.subsets.emplace_back();
    subset.name = name;
    RETURN_IF_ERROR(FillSubset(given.subsets().at(name), subset));
  }
  entry.default_subset = given.default_subset();
  if (given.has_redirect()) entry.redirect = MakeDestination(given.name(), given.redirect());
  for (const auto& [subset, failover] : given.failover())
    entry.failover[subset] = MakeFailover(given.name(), failover);
  return absl::OkStatus();
}

}  // namespace

std::string_view EntryKindName(EntryKind kind) {
  if (kind == EntryKind::kGateway) return "ingress-gateway";
  return kind == EntryKind::kResolver ? "service-resolver" : "service-splitter";
}

std::optional<EntryKind> ParseEntryKind(std::string_view name) {
  for (const EntryKind kind : kEntryKinds) {
    if (EntryKindName(kind) == name) return kind;
  }
  return std::nullopt;
}

EntryKind EntryKindOf(const catalog::v1::ConfigEntry& definition) {
  if (definition.has_resolver()) return EntryKind::kResolver;
  return definition.has_splitter() ? EntryKind::kSplitter : EntryKind::kGateway;
}

const std::string& EntryName(const catalog::v1::ConfigEntry& definition) {
  if (definition.has_resolver()) return definition.resolver().name();
  return definition.has_splitter() ? definition.splitter().name() : definition.gateway().name();
}

std::vector<std::string> ReferredServices(const catalog::v1::ConfigEntry& definition) {
  std::set<std::string> names = {definition.resolver().redirect().service()};
  for (const auto& [subset, failover] : definition.resolver().failover()) {
    names.insert(failover.service());
    for (const auto& target : failover.targets()) names.insert(target.service());
  }
  for (const auto& split : definition.splitter().splits()) names.insert(split.service());
  names.erase("");
  names.erase(EntryName(definition));
  // A gateway may let in a service that has its own name.
  for (const auto& listener : definition.gateway().listeners()) {
    for (const auto& service : listener.services()) names.insert(service.name());
  }
  return {names.begin(), names.end()};
}

bool Subset::Has(const Instance& instance) const {
  return filter == nullptr || filter->Matches(instance);
}

bool ConfigEntry::Steers() const {
  return !splits.empty() || redirect || !default_subset.empty() || !failover.empty();
}

const Subset* ConfigEntry::FindSubset(std::string_view subset) const {
  const auto found = std::ranges::lower_bound(subsets, subset, std::less<>(), &Subset::name);
  return found != subsets.end() && found->name == subset ? &*found : nullptr;
}

const std::vector<Destination>* ConfigEntry::FindFailover(std::string_view subset) const {
  auto found = failover.find(subset);
  if (found == failover.end()) found = failover.find(kEverySubset);
  return found == failover.end() ? nullptr : &found->second;
}

absl::StatusOr<std::unique_ptr<ConfigEntry>> MakeConfigEntry(
    const catalog::v1::ConfigEntry& definition) {
  auto entry = std::make_unique<ConfigEntry>();
  entry->kind = EntryKindOf(definition);
  entry->definition = definition;
  RETURN_IF_ERROR(FillResolver(definition.resolver(), *entry));
  entry->splits.reserve(static_cast<size_t>(definition.splitter().splits_size()));
  for (const auto& split : definition.splitter().splits()) {
    entry->splits.push_back(
        {split.weight(), MakeDestination(entry->name(), split.service(), split.subset(), "")});
  }
  return entry;
}

EntryChange EntryChange::Set(catalog::v1::ConfigEntry definition) {
  EntryChange change{EntryKindOf(definition), EntryName(definition)};
  change.definition = std::move(definition);
  return change;
}

std::optional<EntryChange> EntryChangeOf(const catalog::v1::Command& command) {
  if (command.has_set_ingress_gateway()) {
    catalog::v1::ConfigEntry definition;
    *definition.mutable_gateway() = command.set_ingress_gateway();
    return EntryChange::Set(std::move(definition));
  }
  if (command.has_delete_ingress_gateway())
    return EntryChange{EntryKind::kGateway, command.delete_ingress_gateway().name()};
  if (command.set_entry().has_resolver() || command.set_entry().has_splitter())
    return EntryChange::Set(command.set_entry());
  const std::optional<EntryKind> kind = ParseEntryKind(command.delete_entry().kind());
  if (!kind || kind == EntryKind::kGateway) return std::nullopt;
  return EntryChange{*kind, command.delete_entry().name()};
}

catalog::v1::Command EntryCommand(EntryChange change) {
  catalog::v1::Command command;
  if (change.kind == EntryKind::kGateway && change.definition) {
    command.mutable_set_ingress_gateway()->Swap(change.definition->mutable_gateway());
  } else if (change.kind == EntryKind::kGateway) {
    command.mutable_delete_ingress_gateway()->set_name(change.name);
  } else if (change.definition) {
    *command.mutable_set_entry() = *std::move(change.definition);
  } else {
    command.mutable_delete_entry()->set_kind(std::string(EntryKindName(change.kind)));
    command.mutable_delete_entry()->set_name(change.name);
  }
  return command;
}

}  // namespace pharos::registry
