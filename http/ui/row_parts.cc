#include "http/ui/row_parts.h"

#include "absl/container/flat_hash_set.h"
#include "http/api/catalog_read.h"

namespace pharos::http {

void RowSource::ForEachService(absl::FunctionRef<void(const SeenService&)> visit) const {
  for (const registry::ServiceEntry* entry :
       ServicesSeenBy(snapshot, viewer == nullptr ? *Access::Everything() : *viewer)) {
    const SeenService service(*entry, viewer);
    if (service.registered() > 0) visit(service);
  }
}

void RowSource::ForEachNode(absl::FunctionRef<void(const SeenNode&)> visit) const {
  snapshot.ForEachNode([&](const registry::NodeEntry& entry) {
    if (viewer == nullptr || viewer->SeesNode(entry.node->name)) visit(SeenNode(entry, viewer));
  });
}

void RowSource::ForEachFailingNode(absl::FunctionRef<void(const SeenNode&)> visit) const {
  snapshot.ForEachFailingNode([&](const registry::NodeEntry& entry) {
    if (viewer == nullptr || viewer->SeesNode(entry.node->name)) visit(SeenNode(entry, viewer));
  });
}

bool RowSource::ForEachSuspectService(absl::FunctionRef<void(const SeenService&)> visit) const {
  if (viewer != nullptr || questions != nullptr) {
    ForEachService(visit);
    return false;
  }
  absl::flat_hash_set<const registry::ServiceEntry*> suspects;
  snapshot.ForEachIrregularService([&suspects](const auto& entry) { suspects.insert(&entry); });
  for (const registry::EntryKind kind : registry::kSteeringKinds) {
    snapshot.entries().ForEach(kind, [&](const std::string& name, const auto&) {
      if (const auto* const entry = snapshot.FindService(name)) suspects.insert(entry);
    });
  }
  for (const registry::ServiceEntry* entry : suspects) visit(SeenService(*entry));
  return true;
}

std::optional<SeenService> RowSource::FindService(std::string_view lower_name) const {
  const registry::ServiceEntry* const entry = snapshot.FindService(lower_name);
  if (entry == nullptr) return std::nullopt;
  const SeenService service(*entry, viewer);
  return service.registered() > 0 ? std::optional(service) : std::nullopt;
}

std::optional<SeenNode> RowSource::FindNode(std::string_view lower_name) const {
  const registry::NodeEntry* const entry = snapshot.FindNode(lower_name);
  const bool seen = entry != nullptr && (viewer == nullptr || viewer->SeesNode(entry->node->name));
  return seen ? std::optional(SeenNode(*entry, viewer)) : std::nullopt;
}

RowState StateOf(const registry::Snapshot& snapshot, const registry::Instance& instance) {
  if (instance.health == registry::Health::kPassing) return RowState::kPassing;
  if (instance.health == registry::Health::kWarning) return RowState::kWarning;
  return StateOf(WorstOf(snapshot, instance));
}

void TimeField(std::string_view name, std::optional<absl::Time> time, JsonWriter& json) {
  json.Key(name);
  if (!time) return json.Null();
  json.String(absl::FormatTime("%Y-%m-%dT%H:%M:%E3SZ", *time, absl::UTCTimeZone()));
}

void ServedFields(size_t count, bool is_api_only, JsonWriter& json, const std::string& prefix) {
  json.UintField(prefix + "InDns", is_api_only ? 0 : count);
  if (is_api_only) json.UintField(prefix + "ApiOnly", count);
}

void FailingField(const registry::HealthCheck* check, std::string_view node, JsonWriter& json) {
  json.Key("Failing");
  if (check == nullptr) return json.Null();
  json.BeginObject();
  json.Field("Node", node);
  json.Field("CheckID", check->id);
  json.Field("Name", check->name);
  json.Field("ServiceID", check->service_id.get());
  json.Field("Status", IsMaintenance(*check) ? "maintenance" : HealthName(check->status));
  json.Field("Output", CauseOf(*check));
  json.EndObject();
}

const registry::HealthCheck* WorstOf(const registry::Snapshot& snapshot,
                                     const registry::Instance& instance) {
  return WorstOf(ChecksOf(EntryOf(snapshot, *instance.node), *instance.service));
}

void WritePageHead(size_t total, size_t before, const std::vector<StateCount>& states,
                   const Cursors& cursors, JsonWriter& json) {
  json.UintField("Total", total);
  json.UintField("Before", before);
  json.BeginObject("States");
  for (const StateCount& state : states) json.UintField(state.name, state.count);
  json.EndObject();
  json.Field("Previous", cursors.previous);
  json.Field("Next", cursors.next);
}

}  // namespace pharos::http
