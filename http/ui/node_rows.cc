// /v1/ui/nodes

#include "absl/container/flat_hash_map.h"
#include "http/ui/row_parts.h"
#include "registry/records/records.h"

namespace pharos::http {
namespace {

constexpr std::string_view kNodeHealth = "serfHealth";

struct NodeRow {
  SortKey key = {};
  SeenNode node;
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
    if (check.status == registry::Health::kPassing) return;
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

// Counts the instances of a node that clients get.
class ServedCounter {
 public:
  struct Counts {
    size_t in_dns = 0, api_only = 0;
  };

  explicit ServedCounter(const RowSource& source) : source_(source) {}

  Counts Of(const SeenNode& node) {
    Counts counts;
    node.ForEachService([&](const registry::Service& service) {
      const registry::ServiceEntry& entry =
          *source_.snapshot.FindService(registry::LowerCase(service.name));
      auto found = by_service_.find(&entry);
      if (found == by_service_.end()) {
        const SeenService seen(entry, source_.viewer);
        found = by_service_.try_emplace(&entry, source_.config, seen, source_.questions).first;
      }
      const InDns& served = found->second;
      if (served.Has(*entry.FindInstance({&node.node(), &service})))
        ++(served.is_api_only() ? counts.api_only : counts.in_dns);
    });
    return counts;
  }

 private:
  const RowSource& source_;
  // Making one may read all instances of the service.
  absl::flat_hash_map<const registry::ServiceEntry*, InDns> by_service_;
};

void WriteNodeRow(const NodeRow& row, ServedCounter::Counts served, const RowSource& source,
                  const Distances& distances, JsonWriter& json) {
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
  json.UintField("InDns", served.in_dns);
  if (served.api_only > 0) json.UintField("ApiOnly", served.api_only);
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
  std::vector<NodeRow> rows;
  size_t all = 0, failed = 0, failing = 0, warning = 0, maintenance = 0;
  const auto rank_of = [&query](RowState state) {
    return query.sort == "name" ? 0 : static_cast<uint64_t>(state) + 1;
  };
  const auto add = [&](const SeenNode& node) {
    if (!Fits(query.words, node)) return;
    NodeRow row = MakeRow(node);
    const RowState state = row.state();
    ++all;
    failed += row.failed() ? 1 : 0;
    failing += state == RowState::kCritical ? 1 : 0;
    warning += state == RowState::kWarning ? 1 : 0;
    maintenance += row.drained ? 1 : 0;
    if (!IsNodeWanted(row, query.status)) return;
    row.key = {row.failed() ? 0 : rank_of(state), node.node().name, {}};
    rows.push_back(row);
  };
  const Access* const viewer = source.viewer;
  if (viewer != nullptr)
    viewer->NoteHidden(acl::Resource::kService, source.snapshot.service_spellings());
  PlainRows plain;
  if (!query.words.empty() || (viewer != nullptr && !viewer->SeesAll(acl::Resource::kNode))) {
    source.ForEachNode(add);
  } else {
    std::vector<std::string_view> others;
    source.ForEachFailingNode([&](const SeenNode& node) {
      others.push_back(node.node().name);
      add(node);
    });
    plain = FindPlainRows(source.snapshot.node_names(), std::move(others),
                          rank_of(RowState::kPassing), query.page);
    for (const std::string_view name : plain.names)
      add(*source.FindNode(registry::LowerCase(name)));
  }
  all += plain.unlisted();
  if (!query.status.empty()) plain = {};
  const Page<NodeRow> page = TakePage(rows, query.page);
  json.BeginObject();
  WritePageHead(rows.size() + plain.unlisted(), page.before + plain.before,
                {{"All", all},
                 {"Failed", failed},
                 {"Failing", failing},
                 {"Warning", warning},
                 {"Maintenance", maintenance}},
                page.cursors, json);
  json.BeginArray("Rows");
  ServedCounter served(source);
  for (const NodeRow* row : page.rows)
    WriteNodeRow(*row, served.Of(row->node), source, distances, json);
  json.EndArray();
  json.EndObject();
}

}  // namespace pharos::http
