// /v1/ui/changes

#include <algorithm>

#include "http/ui/row_parts.h"

namespace pharos::http {
namespace {

using What = Change::What;

bool IsFailure(What what) { return what == What::kCritical || what == What::kWarning; }

bool IsWanted(const Change& change, std::string_view status) {
  if (status.empty()) return true;
  return status == "failed" ? IsFailure(change.what) : status == WordOf(change.what);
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
  json.Field("State", change.state ? NameOf(*change.state) : "left");
  json.Field("From", change.from);
  json.Field("To", change.to);
  json.Field("Detail", change.DetailFor(viewer));
  json.EndObject();
}

struct ChangeRow {
  // The newest first.
  explicit ChangeRow(const Change& of) : key{~of.sequence, {}, {}}, change(&of) {}

  SortKey key;
  const Change* change;
};

struct Listing {
  void Count(What what, size_t count) {
    all += count;
    failed += IsFailure(what) ? count : 0;
    registered += what == What::kRegistered ? count : 0;
    deregistered += what == What::kDeregistered ? count : 0;
  }

  std::vector<ChangeRow> rows;
  size_t total = 0, skipped = 0;  // Those that are skipped come before `rows`.
  size_t all = 0, failed = 0, registered = 0, deregistered = 0;
};

Listing ListFitting(const RowSource& source, const ListQuery& query) {
  Listing listing;
  for (const Change& change : source.history.changes()) {
    if (!IsSeen(change, source.viewer) || !Fits(query.words, change, source.viewer)) continue;
    listing.Count(change.what, 1);
    if (IsWanted(change, query.status)) listing.rows.emplace_back(change);
  }
  listing.total = listing.rows.size();
  return listing;
}

// Without a filter, it takes one row more than a page holds on each side of the page's start.
Listing ListAll(const History& history, const PageOptions& options) {
  Listing listing;
  for (uint8_t what = 0; what <= static_cast<uint8_t>(What::kMaintenanceEnded); ++what)
    listing.Count(What{what}, history.CountOf(What{what}));
  const std::deque<Change>& changes = history.changes();
  const std::optional<SortKey> after = FromCursor(options.after);
  auto at = std::partition_point(changes.rbegin(), changes.rend(), [&](const Change& change) {
    return after && !(*after < ChangeRow(change).key);
  });
  listing.total = changes.size();
  const size_t earlier = std::min(static_cast<size_t>(at - changes.rbegin()), options.limit + 1);
  at -= static_cast<std::ptrdiff_t>(earlier);
  listing.skipped = static_cast<size_t>(at - changes.rbegin());
  for (; at != changes.rend() && listing.rows.size() <= earlier + options.limit; ++at)
    listing.rows.emplace_back(*at);
  return listing;
}

}  // namespace

void WriteChanges(const RowSource& source, const ListQuery& query, JsonWriter& json) {
  const bool is_filtered =
      source.viewer != nullptr || !query.words.empty() || !query.status.empty();
  const Listing listing =
      is_filtered ? ListFitting(source, query) : ListAll(source.history, query.page);
  const Page<ChangeRow> page = TakePage(listing.rows, query.page);
  json.BeginObject();
  WritePageHead(listing.total, listing.skipped + page.before,
                {{"All", listing.all},
                 {"Failed", listing.failed},
                 {"Registered", listing.registered},
                 {"Deregistered", listing.deregistered}},
                page.cursors, json);
  TimeField("KeptSince", source.history.kept_since(), json);
  json.BeginArray("Rows");
  for (const ChangeRow* row : page.rows) WriteRow(*row->change, source.viewer, json);
  json.EndArray();
  json.EndObject();
}

}  // namespace pharos::http
