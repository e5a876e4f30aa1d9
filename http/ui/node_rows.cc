// /v1/ui/nodes

#include "absl/container/flat_hash_map.h"
#include "http/ui/row_parts.h"

namespace pharos::http {
namespace {

constexpr std::string_view kNodeHealth = "serfHealth";

struct NodeRow {
  SortKey key = {};
  SeenNode node;
  size_t left_out = 0, api_only = 0;
  const registry::HealthCheck* worst = nullptr;  // Null: all pass.
  const registry::HealthCheck* pool = nullptr;   // What gossip says; null: it has no agent.
  bool drained = false;                          // The node itself is in maintenance.
  bool critical = false, warning = false;        // Some check is.

  bool failed() const { return pool != nullptr && pool->status == registry::Health::kCritical; }
  RowState state() const {
    if (critical) return RowState::kCritical;
    if (drained) return RowState::kMaintenance;
    return warning ? RowState::kWarning : RowState::kPassing;
  }
};

// What excludes the whole node comes before what excludes one service.
int GravityOf(const registry::HealthCheck& check) {
  const int of_node = check.service_id.empty() ? 1 : 0;
  if (IsCritical(check)) return check.id == kNodeHealth ? 6 : 4 + of_node;
  if (IsMaintenance(check)) return 1 + 2 * of_node;
  return check.status == registry::Health::kWarning ? 2 : 0;
}

NodeRow MakeRow(const SeenNode& node) {
  NodeRow row{.node = node};
  node.ForEachCheck([&](const registry::HealthCheck& check) {
    if (check.id == kNodeHealth && check.service_id.empty()) row.pool = &check;
    row.drained |= IsMaintenance(check) && check.service_id.empty();
    row.critical |= IsCritical(check);
    row.warning |= check.status == registry::Health::kWarning;
    if (GravityOf(check) > (row.worst == nullptr ? 0 : GravityOf(*row.worst))) row.worst = &check;
  });
  return row;
}

bool IsNodeWanted(const NodeRow& row, std::string_view status) {
  if (status.empty()) return true;
  if (status == "failed") return row.failed();
  if (status == "failing") return row.critical;
  if (status == "maintenance") return row.drained;
  return status == NameOf(row.state());
}

void WriteNodeRow(const NodeRow& row, const RowSource& source, const Distances& distances,
                  JsonWriter& json) {
  const registry::Node& node = row.node.node();
  const size_t instances = row.node.service_count();
  json.BeginObject();
  json.Field("Node", node.name);
  json.Field("ID", node.id);
  json.Field("Address", node.address);
  // Without an agent nobody in the pool knows it.
  json.Field("Member", row.pool == nullptr ? "none" : row.failed() ? "failed" : "alive");
  json.Field("State", NameOf(row.state()));
  json.BoolField("Maintenance", row.drained);
  json.BoolField("Server", row.node.AnyService([](const registry::Service& service) {
    return service.id.str() == "consul";
  }));
  json.UintField("Instances", instances);
  json.UintField("InDns", instances - row.left_out - row.api_only);
  if (row.api_only > 0) json.UintField("ApiOnly", row.api_only);
  json.PairsField("Meta", node.meta);
  const absl::Duration distance = distances.To(node);
  json.Key("RoundTripMs");
  if (distance == absl::InfiniteDuration()) {
    json.Null();
  } else {
    json.Double(absl::ToDoubleMilliseconds(distance));
  }
  TimeField(
      "Since",
      row.worst == nullptr ? std::nullopt : source.history.CheckSince(node.name, row.worst->id),
      json);
  FailingField(row.worst, node.name, json);
  json.EndObject();
}

}  // namespace

void WriteNodes(const RowSource& source, const ListQuery& query, const Distances& distances,
                JsonWriter& json) {
  absl::flat_hash_map<const registry::Node*, size_t> left_out, api_only;
  source.ForEachService([&](const SeenService& service) {
    const InDns served(source.config, service, source.questions);
    served.ForEachLeftOut(
        [&](const registry::Instance& instance) { ++left_out[instance.node.get()]; });
    if (!served.is_api_only()) return;
    service.ForEach([&](const registry::Instance& instance) {
      if (served.Has(instance)) ++api_only[instance.node.get()];
    });
  });
  std::vector<NodeRow> rows;
  size_t all = 0, failed = 0, failing = 0, warning = 0, maintenance = 0;
  source.ForEachNode([&](const SeenNode& node) {
    if (!Fits(query.words, node)) return;
    NodeRow row = MakeRow(node);
    if (const auto found = left_out.find(&node.node()); found != left_out.end()) {
      row.left_out = found->second;
    }
    if (const auto found = api_only.find(&node.node()); found != api_only.end()) {
      row.api_only = found->second;
    }
    const RowState state = row.state();
    ++all;
    failed += row.failed() ? 1 : 0;
    failing += state == RowState::kCritical ? 1 : 0;
    warning += state == RowState::kWarning ? 1 : 0;
    maintenance += row.drained ? 1 : 0;
    if (!IsNodeWanted(row, query.status)) return;
    const uint64_t rank = row.failed() ? 0 : static_cast<uint64_t>(state) + 1;
    row.key = {query.sort == "name" ? 0 : rank, node.node().name, {}};
    rows.push_back(row);
  });
  const Page<NodeRow> page = TakePage(rows, query.page);
  json.BeginObject();
  WritePageHead(rows.size(), page.before,
                {{"All", all},
                 {"Failed", failed},
                 {"Failing", failing},
                 {"Warning", warning},
                 {"Maintenance", maintenance}},
                page.next, json);
  json.BeginArray("Rows");
  for (const NodeRow* row : page.rows) WriteNodeRow(*row, source, distances, json);
  json.EndArray();
  json.EndObject();
}

}  // namespace pharos::http
