#include "dns/answer/choice/prepared_choice.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "acl/sees.h"
#include "registry/records/records.h"

namespace pharos::dns {
namespace {

// `_<name>._<anything>` as the name of a query (RFC 2782's form); empty if it is not of that form.
std::string_view NameInSrvForm(std::string_view name) {
  const size_t last_dot = name.rfind('.');
  if (last_dot == std::string_view::npos || !name.starts_with('_') || name[last_dot + 1] != '_') {
    return {};
  }
  return name.substr(1, last_dot - 1);
}

// Without `chosen`.
std::optional<PreparedChoice> FindQueryAndService(const registry::Snapshot& queries,
                                                  const registry::Snapshot& catalog,
                                                  std::string_view name) {
  absl::StatusOr<registry::ResolvedQuery> resolved = ResolveQueryName(queries, name);
  if (!resolved.ok()) return std::nullopt;
  const registry::ServiceEntry* const service =
      registry::FindSelected(catalog, resolved->definition().service());
  return PreparedChoice{.resolved = *std::move(resolved), .service = service, .chosen = nullptr};
}

void FilterInstances(const registry::Snapshot& catalog, PreparedChoice& choice) {
  const auto& selection = choice.resolved.definition().service();
  if (choice.service == nullptr || choice.service->is_large() ||
      registry::TakesEveryInstance(selection))
    return;
  choice.chosen = std::make_shared<ChosenInstances>(registry::SelectInstances(catalog, selection));
}

// An estimate of the memory that a choice owns.
size_t OwnedBytes(const PreparedChoice& choice) {
  return (choice.resolved.rendered ? choice.resolved.rendered->SpaceUsedLong() : 0) +
         (choice.chosen != nullptr ? choice.chosen->bytes() : 0);
}

bool FiltersByOneTag(const catalog::v1::PreparedQuery::Selection& selection) {
  return selection.tags_size() == 1 && !selection.tags(0).starts_with('!') &&
         selection.node_meta().empty() && selection.service_meta().empty() &&
         selection.ignore_check_ids().empty();
}

}  // namespace

LargeChoice ChooseInLargeService(const registry::Snapshot& catalog, const PreparedChoice& choice,
                                 std::string_view name, const acl::Authorizer* viewer,
                                 SubsetCache* cache) {
  const registry::ServiceEntry& service = *choice.service;
  const auto& selection = choice.resolved.definition().service();
  if (viewer != nullptr && acl::SeesAll(*viewer)) viewer = nullptr;
  const registry::Include include =
      selection.only_passing() ? registry::Include::kPassing : registry::Include::kHealthy;
  if (viewer == nullptr && registry::TakesEveryInstance(selection)) return {&service.all, include};
  if (viewer == nullptr && FiltersByOneTag(selection)) {
    return {service.FindTag(registry::LowerCase(selection.tags(0))), include};
  }
  const auto filter = [&](const registry::Instance& instance) {
    return registry::IsSelected(catalog, instance, selection) &&
           (viewer == nullptr || acl::Sees(*viewer, instance));
  };
  // Only a template depends on the name.
  const std::string key =
      absl::StrCat("query ", choice.resolved.query->identity.value(), " ", catalog.datacenter(),
                   " ", viewer == nullptr ? "" : viewer->fingerprint(), " ",
                   choice.resolved.rendered ? std::string(name) : "");
  std::shared_ptr<const ChosenInstances> chosen =
      cache == nullptr ? FilterService(service, filter) : cache->Find(key, service, filter);
  const registry::RecordSet* const records = &chosen->records;
  if (records->everyone.size() == 0) return {};
  return {records, registry::Include::kAll, std::move(chosen)};
}

absl::StatusOr<registry::ResolvedQuery> ResolveQueryName(const registry::Snapshot& queries,
                                                         std::string_view name) {
  const std::string_view in_srv_form = NameInSrvForm(name);
  if (!in_srv_form.empty() && queries.FindQueryByName(name) == nullptr) {
    auto resolved = registry::ResolveQuery(queries, in_srv_form);
    if (resolved.ok()) return resolved;
  }
  return registry::ResolveQuery(queries, name);
}

std::optional<PreparedChoice> ChooseByQuery(const registry::Snapshot& queries,
                                            const registry::Snapshot& catalog,
                                            std::string_view name) {
  std::optional<PreparedChoice> choice = FindQueryAndService(queries, catalog, name);
  if (choice) FilterInstances(catalog, *choice);
  return choice;
}

const PreparedChoice* PreparedChoiceCache::Find(const registry::Snapshot& snapshot,
                                                std::string_view name) {
  const absl::string_view key(name.data(), name.size());
  const auto found = entries_.find(key);
  const bool current =
      found != entries_.end() && found->second.snapshot_identity == snapshot.identity();
  return current ? &found->second.choice : Refresh(snapshot, key);
}

std::optional<PreparedChoiceCache::Entry> PreparedChoiceCache::Take(absl::string_view name) {
  auto node = entries_.extract(name);
  if (node.empty()) return std::nullopt;
  SetSize(size_ - node.mapped().bytes);
  return std::move(node.mapped());
}

const PreparedChoice* PreparedChoiceCache::Refresh(const registry::Snapshot& snapshot,
                                                   absl::string_view name) {
  const std::optional<Entry> old = Take(name);
  std::optional<PreparedChoice> choice =
      FindQueryAndService(snapshot, snapshot, {name.data(), name.size()});
  if (!choice) return nullptr;
  if (choice->service == nullptr) return &without_service_.emplace(*std::move(choice));
  Entry entry{.choice = *std::move(choice), .snapshot_identity = snapshot.identity()};
  entry.query_identity = entry.choice.resolved.query->identity.value();
  entry.service_identity = entry.choice.service->identity.value();
  const bool unchanged = old && old->query_identity == entry.query_identity &&
                         old->service_identity == entry.service_identity;
  if (unchanged) {
    entry.choice.chosen = old->choice.chosen;
    entry.bytes = old->bytes;
  } else {
    FilterInstances(snapshot, entry.choice);
    // The table is up to half empty.
    entry.bytes =
        2 * sizeof(decltype(entries_)::value_type) + name.size() + OwnedBytes(entry.choice);
  }
  if (size_ + entry.bytes > bytes_max_) {
    entries_.clear();
    SetSize(0);
  }
  SetSize(size_ + entry.bytes);
  return &entries_.emplace(name, std::move(entry)).first->second.choice;
}

}  // namespace pharos::dns
