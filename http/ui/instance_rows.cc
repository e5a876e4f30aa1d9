// /v1/ui/instances

#include <algorithm>

#include "http/api/catalog_read.h"
#include "http/ui/lost_names.h"
#include "http/ui/row_parts.h"
#include "http/ui/steered_name.h"
#include "registry/records/records.h"

namespace pharos::http {
namespace {

struct InstanceRow {
  SortKey key = {};
  const registry::Instance* instance = nullptr;
  SeenService service;
  bool in_dns = true;
  RowState state = RowState::kPassing;
};

bool IsWanted(const InstanceRow& row, std::string_view status) {
  if (status.empty()) return true;
  if (status == "left-out") return !row.in_dns;
  return status == NameOf(row.state);
}

// Those of a service, or of every service that has one on the node.
template <typename Visit>
void ForEachInstance(const RowSource& source, const InstancesOf& of, Visit visit) {
  if (!of.service.empty()) {
    const std::optional<SeenService> service = source.FindService(of.service);
    if (!service) return;
    service->ForEach([&](const registry::Instance& instance) { visit(*service, instance); });
    return;
  }
  const std::optional<SeenNode> node = source.FindNode(of.node);
  if (!node) return;
  node->ForEachService([&](const registry::Service& own) {
    const std::optional<SeenService> service = source.FindService(registry::LowerCase(own.name));
    if (!service) return;
    const registry::Instance* const found = service->entry().FindInstance({&node->node(), &own});
    if (found != nullptr) visit(*service, *found);
  });
}

void WriteRow(const RowSource& source, const InstanceRow& row, JsonWriter& json) {
  const registry::Instance& instance = *row.instance;
  const registry::Service& service = *instance.service;
  const registry::NodeEntry& node = EntryOf(source.snapshot, *instance.node);
  const std::vector<const registry::HealthCheck*> checks = ChecksOf(node, service);
  const InDns served(source.config, row.service, source.questions);
  json.BeginObject();
  json.Field("ID", service.id);
  json.Field("Service", service.name);
  json.Field("Node", instance.node->name);
  json.Field("Address", service.address.empty() ? instance.node->address : service.address);
  json.UintField("Port", service.port);
  json.StringsField("Tags", service.tags);
  json.PairsField("Meta", service.meta);
  json.UintField("Weight", instance.srv_weight);
  json.BoolField("InDns", row.in_dns && !served.is_api_only());
  if (served.is_api_only()) json.BoolField("ApiOnly", row.in_dns);
  if (IsSteered(source, row.service)) json.BoolField("Steered", true);
  json.Field("State", NameOf(row.state));
  json.UintField("Checks", checks.size());
  json.UintField("CriticalChecks", std::ranges::count_if(checks, [](const auto* check) {
                   return IsCritical(*check);
                 }));
  TimeField("Since", source.history.InstanceSince(instance.node->name, service.id), json);
  FailingField(WorstOf(checks), instance.node->name, json);
  // What clients get of the service all the same.
  ServedFields(served.count(), served.is_api_only(), json, "Service");
  json.UintField("ServiceRegistered", row.service.registered());
  json.EndObject();
}

void WriteNotResolving(const RowSource& source, const SeenService& service, JsonWriter& json) {
  LostNames names(source);
  const registry::ServiceEntry& entry = service.entry();
  json.BeginArray("NotResolving");
  if (names.Resolves(entry.name, "")) {
    service.ForEachTag([&](const std::string& tag) {
      if (names.HasTagName(entry, tag) && !names.Resolves(entry.name, tag))
        json.String(WithTag(tag, service.name()));
    });
  } else {
    json.String(service.name());
  }
  json.EndArray();
}

}  // namespace

void WriteInstanceRows(const RowSource& source, const InstancesOf& of, const ListQuery& query,
                       JsonWriter& json) {
  std::vector<InstanceRow> rows;
  size_t all = 0, left_out = 0, warning = 0, maintenance = 0;
  std::optional<SeenService> last;
  std::optional<InDns> in_dns;
  ForEachInstance(source, of, [&](const SeenService& service, const registry::Instance& instance) {
    if (!last || &last->entry() != &service.entry()) {
      in_dns.emplace(source.config, service, source.questions);
    }
    last = service;
    if (!query.words.empty() && !Fits(query.words, source.snapshot, instance)) {
      return;
    }
    InstanceRow row{.instance = &instance,
                    .service = service,
                    .in_dns = in_dns->Has(instance),
                    .state = StateOf(source.snapshot, instance)};
    ++all;
    left_out += row.in_dns ? 0 : 1;
    warning += row.state == RowState::kWarning ? 1 : 0;
    maintenance += row.state == RowState::kMaintenance ? 1 : 0;
    if (!IsWanted(row, query.status)) return;
    // Somebody without an address passes, and is left out nevertheless.
    const bool odd = !row.in_dns && row.state == RowState::kPassing;
    row.key = {odd ? 0 : static_cast<uint64_t>(row.state), instance.node->name,
               instance.service->id};
    rows.push_back(row);
  });
  const Page<InstanceRow> page = TakePage(rows, query.page);
  json.BeginObject();
  WritePageHead(
      rows.size(), page.before,
      {{"All", all}, {"LeftOut", left_out}, {"Warning", warning}, {"Maintenance", maintenance}},
      page.cursors, json);
  if (!of.service.empty() && last) {
    ServedFields(in_dns->count(), in_dns->is_api_only(), json);
    if (IsSteered(source, *last)) json.BoolField("Steered", true);
    json.UintField("Registered", last->registered());
    json.BeginArray("ServiceTags");
    last->ForEachTag([&json](const std::string& tag) { json.String(tag); });
    json.EndArray();
    WriteNotResolving(source, *last, json);
  }
  json.BeginArray("Rows");
  for (const InstanceRow* row : page.rows) WriteRow(source, *row, json);
  json.EndArray();
  json.EndObject();
}

}  // namespace pharos::http
