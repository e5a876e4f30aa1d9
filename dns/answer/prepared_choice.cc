#include "dns/answer/prepared_choice.h"

#include <numeric>
#include <utility>

#include "registry/records.h"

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
  if (choice.service == nullptr || registry::TakesEveryInstance(selection)) return;
  choice.chosen = std::make_shared<ChosenInstances>(registry::SelectInstances(catalog, selection));
}

// An estimate of the memory that a choice owns.
size_t OwnedBytes(const PreparedChoice& choice) {
  // A pointer, and a position and a sum of weights in each of up to six selections.
  constexpr size_t kInstanceBytes = sizeof(void*) + 6 * (sizeof(uint32_t) + sizeof(uint64_t));
  size_t bytes = choice.resolved.rendered ? choice.resolved.rendered->SpaceUsedLong() : 0;
  if (choice.chosen != nullptr) {
    bytes += sizeof(ChosenInstances) + choice.chosen->instances.size() * kInstanceBytes;
  }
  return bytes;
}

}  // namespace

ChosenInstances::ChosenInstances(std::vector<const registry::Instance*> chosen)
    : instances(std::move(chosen)) {
  std::vector<uint32_t> everyone(instances.size());
  std::iota(everyone.begin(), everyone.end(), 0);
  registry::SelectionPool pool;
  records = registry::MakeRecordSet(registry::InstanceList(instances), everyone, pool);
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
  bytes_.Set(bytes_.value() - node.mapped().bytes);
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
  // With ignored checks, the result depends on single checks, which the service does not hold.
  const bool unchanged = old && old->query_identity == entry.query_identity &&
                         old->service_identity == entry.service_identity &&
                         entry.choice.resolved.definition().service().ignore_check_ids().empty();
  if (unchanged) {
    entry.choice.chosen = old->choice.chosen;
    entry.bytes = old->bytes;
  } else {
    FilterInstances(snapshot, entry.choice);
    // The table is up to half empty.
    entry.bytes =
        2 * sizeof(decltype(entries_)::value_type) + name.size() + OwnedBytes(entry.choice);
  }
  if (bytes_.value() + entry.bytes > bytes_max_) {
    entries_.clear();
    bytes_.Set(0);
  }
  bytes_.Add(entry.bytes);
  return &entries_.emplace(name, std::move(entry)).first->second.choice;
}

}  // namespace pharos::dns
