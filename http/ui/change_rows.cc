// /v1/ui/changes

#include "http/ui/row_parts.h"

namespace pharos::http {
namespace {

using What = Change::What;

bool IsFailure(What what) {
  return what == What::kCritical || what == What::kWarning || what == What::kMaintenance;
}

bool IsWanted(const Change& change, std::string_view status) {
  if (status.empty()) return true;
  return status == "failed" ? IsFailure(change.what) : status == WordOf(change.what);
}

// That of a node which comes or goes counts all its instances, also those that a viewer may not
// see.
std::string_view DetailOf(const Change& change, const Access* viewer) {
  const bool counts = change.what == What::kRegistered || change.what == What::kDeregistered;
  return counts && viewer != nullptr ? std::string_view() : change.detail;
}

bool Fits(const Change& change, const Access* viewer, const std::vector<Word>& words) {
  const auto has = [&](const Word& word) {
    switch (word.about) {
      case Word::About::kService:
        return Holds(change.service, word.value) && change.service.size() == word.value.size();
      case Word::About::kNode:
        return Holds(change.node, word.value) && change.node.size() == word.value.size();
      case Word::About::kName:
        return Holds(change.name, word.value) || Holds(change.service, word.value) ||
               Holds(change.node, word.value);
      default:
        return Holds(DetailOf(change, viewer), word.value) || Holds(change.to, word.value);
    }
  };
  for (const Word& word : words) {
    if (has(word) == word.without) return false;
  }
  return true;
}

bool IsSeen(const Change& change, const Access* viewer) {
  return viewer == nullptr || (viewer->SeesNode(change.node) &&
                               (change.service.empty() || viewer->SeesService(change.service)));
}

void WriteRow(const Change& change, const Access* viewer, JsonWriter& json) {
  json.BeginObject();
  TimeField("Time", change.time, json);
  json.UintField("Index", change.index);
  json.Field("Kind", change.kind == Change::Kind::kNode ? "node" : "instance");
  json.Field("Name", change.name);
  json.Field("Service", change.service);
  json.Field("Node", change.node);
  json.Field("Change", WordOf(change.what));
  json.Field("From", change.from);
  json.Field("To", change.to);
  json.Field("Detail", DetailOf(change, viewer));
  json.EndObject();
}

struct ChangeRow {
  SortKey key = {};
  const Change* change = nullptr;
};

}  // namespace

void WriteChanges(const RowSource& source, const ListQuery& query, JsonWriter& json) {
  std::vector<ChangeRow> rows;
  size_t all = 0, failed = 0, registered = 0, deregistered = 0;
  for (const Change& change : source.history.changes()) {
    if (!IsSeen(change, source.viewer) || !Fits(change, source.viewer, query.words)) continue;
    ++all;
    failed += IsFailure(change.what) ? 1 : 0;
    registered += change.what == What::kRegistered ? 1 : 0;
    deregistered += change.what == What::kDeregistered ? 1 : 0;
    // The newest first.
    if (IsWanted(change, query.status)) rows.push_back({{~change.sequence, {}, {}}, &change});
  }
  const Page<ChangeRow> page = TakePage(rows, query.page);
  json.BeginObject();
  WritePageHead(rows.size(), page.before,
                {{"All", all},
                 {"Failed", failed},
                 {"Registered", registered},
                 {"Deregistered", deregistered}},
                page.next, json);
  TimeField("KeptSince", source.history.started(), json);
  json.BeginArray("Rows");
  for (const ChangeRow* row : page.rows) WriteRow(*row->change, source.viewer, json);
  json.EndArray();
  json.EndObject();
}

}  // namespace pharos::http
