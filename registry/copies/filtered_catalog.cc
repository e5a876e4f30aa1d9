#include "registry/copies/filtered_catalog.h"

#include <atomic>
#include <utility>

#include "registry/command.h"
#include "registry/copies/image.h"

namespace pharos::registry {
namespace {

std::atomic<uint64_t> all_filtered_bytes{0};

}  // namespace

FilteredCatalog::FilteredCatalog(std::string datacenter, Filter filter)
    : filter_(std::move(filter)), copy_(std::move(datacenter)) {
  copy_.SkipSteeringChecks();
  // Removes what is not there: so that the catalog has an index, and is not taken for none at all.
  Apply(DeregisterOf("-", "", ""));
}

FilteredCatalog::~FilteredCatalog() { all_filtered_bytes -= bytes_; }

uint64_t FilteredCatalog::AllBytes() { return all_filtered_bytes; }

std::unique_ptr<const Snapshot> FilteredCatalog::MakeSnapshot() {
  std::unique_ptr<const Snapshot> snapshot = copy_.MakeSnapshot();
  const uint64_t before = std::exchange(bytes_, size_.Update(*snapshot));
  all_filtered_bytes += bytes_ - before;
  return snapshot;
}

absl::Status FilteredCatalog::Update(const Snapshot& before, const Snapshot& after) {
  after.ForEachChangedNode(
      before, [this](const std::string& name, auto* was, auto* is) { UpdateNode(name, was, is); });
  UpdateQueries(after);
  after.entries().ForEachChanged(
      before.entries(), [this](const std::string&, auto* was, auto* is) { UpdateEntry(was, is); });
  return std::exchange(status_, absl::OkStatus());
}

bool FilteredCatalog::Shows(const Service* service) const {
  return service != nullptr && filter_.service(*service);
}

bool FilteredCatalog::Shows(const NodeEntry& node, const HealthCheck* check) const {
  if (check == nullptr || check->service_id.empty()) return check != nullptr;
  const Ref<const Service>* const service = node.FindService(check->service_id);
  return service != nullptr && Shows(service->get());
}

void FilteredCatalog::UpdateNode(const std::string& lower_name, const NodeEntry* before,
                                 const NodeEntry* after) {
  const auto shows = [this](const NodeEntry* entry) {
    return entry != nullptr && filter_.node(*entry->node);
  };
  if (!shows(after)) {
    if (shows(before)) Apply(DeregisterOf(lower_name, "", ""));
    return;
  }
  const NodeEntry none;
  const NodeEntry& shown = shows(before) ? *before : none;
  catalog::v1::Command command;
  catalog::v1::Register& change = *command.mutable_register_();
  CopyNode(*after->node, *change.mutable_node());
  std::set<const HealthCheck*> checks;
  ForEachChanged(shown.services, after->services, [&](auto* was, auto* is) {
    if (!Shows(is)) {
      if (Shows(was)) Apply(DeregisterOf(lower_name, was->id.str(), ""));
      return;
    }
    CopyService(*is, *change.add_services());
    if (Shows(was)) return;
    for (const HealthCheck* check : after->ChecksOf(is->id)) checks.insert(check);
  });
  ForEachChanged(shown.checks, after->checks, [&](auto* was, auto* is) {
    if (Shows(*after, is)) {
      checks.insert(is);
    } else if (Shows(shown, was)) {
      Apply(DeregisterOf(lower_name, "", was->id));
    }
  });
  for (const HealthCheck* check : checks) CopyCheck(*check, *change.add_checks());
  Apply(command);
}

void FilteredCatalog::UpdateQueries(const Snapshot& from) {
  if (from.queries_index() == queries_index_) return;
  queries_index_ = from.queries_index();
  for (const std::string& id : std::exchange(queries_, {})) {
    catalog::v1::Command command;
    command.mutable_delete_prepared_query()->set_id(id);
    Apply(command);
  }
  from.ForEachQuery([this](const PreparedQuery& query) {
    catalog::v1::Command command;
    command.mutable_set_prepared_query()->set_create(true);
    *command.mutable_set_prepared_query()->mutable_query() = query.definition;
    queries_.insert(query.definition.id());
    Apply(command);
  });
}

void FilteredCatalog::UpdateEntry(const ConfigEntry* before, const ConfigEntry* after) {
  if (after != nullptr &&
      (after->kind == EntryKind::kGateway || filter_.steered_name(after->name()))) {
    Apply(EntryCommand(EntryChange::Set(after->definition)));
  } else if (before != nullptr) {
    Apply(EntryCommand({before->kind, before->name()}));
  }
}

void FilteredCatalog::Apply(const catalog::v1::Command& command) {
  status_.Update(copy_.Apply(++index_, command));
}

}  // namespace pharos::registry
