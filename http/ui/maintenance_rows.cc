// /v1/ui/maintenance

#include "http/ui/row_parts.h"
#include "registry/records/records.h"

namespace pharos::http {
namespace {

struct MaintenanceRow {
  SortKey key;
  const registry::HealthCheck* check;

  std::string_view node() const { return key.minor; }
};

bool FitsDrained(const RowSource& source, const std::vector<Word>& words, const SeenNode& node,
                 const registry::HealthCheck& check) {
  if (words.empty()) return true;
  if (check.service_id.empty()) return Fits(words, node);
  const registry::Service& service = **node.entry().FindService(check.service_id.get());
  const registry::ServiceEntry& entry =
      *source.snapshot.FindService(registry::LowerCase(service.name));
  return Fits(words, source.snapshot, *entry.FindInstance({&node.node(), &service}));
}

}  // namespace

void WriteMaintenance(const RowSource& source, const ListQuery& query, JsonWriter& json) {
  std::vector<MaintenanceRow> rows;
  source.ForEachFailingNode([&](const SeenNode& node) {
    node.ForEachCheck([&](const registry::HealthCheck& check) {
      if (check.status != registry::Health::kCritical || !IsMaintenance(check)) return;
      if (FitsDrained(source, query.words, node, check))
        rows.push_back({{check.service_id.empty() ? 0U : 1U, node.node().name, check.id}, &check});
    });
  });
  if (source.viewer != nullptr) {
    source.viewer->NoteHidden(acl::Resource::kNode, source.snapshot.node_names());
    source.viewer->NoteHidden(acl::Resource::kService, source.snapshot.service_spellings());
  }
  const Page<MaintenanceRow> page = TakePage(rows, query.page);
  json.BeginObject();
  WritePageHead(rows.size(), page.before, {{"All", rows.size()}}, page.cursors, json);
  json.BeginArray("Rows");
  for (const MaintenanceRow* row : page.rows) {
    json.BeginObject();
    json.Field("Node", row->node());
    json.Field("ID", row->check->service_id.get());
    json.Field("Service", row->check->service_name.get());
    json.Field("Reason", CauseOf(*row->check));
    TimeField("Since", source.history.CheckSince(row->node(), row->check->id), json);
    json.EndObject();
  }
  json.EndArray();
  json.EndObject();
}

}  // namespace pharos::http
