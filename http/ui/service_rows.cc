// /v1/ui/services

#include <limits>

#include "http/ui/row_parts.h"
#include "http/ui/steered_name.h"

namespace pharos::http {
namespace {

constexpr size_t kTagsMax = 16;

struct ServiceRow {
  static constexpr uint64_t kPassingRank = 3;

  SortKey key = {};
  SeenService service;
  size_t in_dns = 0, maintenance = 0;
  bool is_api_only = false, resolves = false;
  const registry::Instance* failing = nullptr;  // The first that is not well.

  size_t registered() const { return service.registered(); }
  bool partly() const { return resolves && in_dns < registered(); }
  bool warns() const { return service.passing() < registered(); }
  // What fails more comes first.
  uint64_t rank() const { return !resolves ? 0 : partly() ? 1 : warns() ? 2 : kPassingRank; }
};

ServiceRow MakeRow(const RowSource& source, const SeenService& service) {
  ServiceRow row{.service = service};
  const InDns in_dns(source.config, service, source.questions);
  row.in_dns = in_dns.count();
  row.is_api_only = in_dns.is_api_only();
  row.resolves = ResolutionOf(source, service, in_dns) != Resolution::kNone;
  in_dns.ForEachLeftOut([&](const registry::Instance& instance) {
    const bool rests = StateOf(source.snapshot, instance) == RowState::kMaintenance;
    if (rests) ++row.maintenance;
    const bool first = row.failing == nullptr;
    if (first || (!rests && StateOf(source.snapshot, *row.failing) == RowState::kMaintenance)) {
      row.failing = &instance;
    }
  });
  if (row.failing == nullptr) row.failing = service.FirstFailing();
  return row;
}

bool IsWanted(const ServiceRow& row, std::string_view status) {
  if (status.empty()) return true;
  if (status == "not-in-dns") return !row.resolves;
  if (status == "partly") return row.partly();
  if (status == "critical") return row.service.healthy() < row.registered();
  if (status == "warning") return row.rank() == 2;
  return status == "maintenance" && row.maintenance > 0;
}

void WriteRow(const RowSource& source, const ServiceRow& row, JsonWriter& json) {
  json.BeginObject();
  json.Field("Name", row.service.name());
  ServedFields(row.in_dns, row.is_api_only, json);
  if (IsSteered(source, row.service)) json.BoolField("Steered", true);
  json.UintField("Registered", row.registered());
  json.UintField("Maintenance", row.maintenance);
  json.Field("State", NameOf(!row.resolves    ? RowState::kCritical
                             : row.rank() < 3 ? RowState::kWarning
                                              : RowState::kPassing));
  json.BeginArray("Tags");
  size_t tags = 0;
  row.service.ForEachTag([&](const std::string& tag) {
    if (tags++ < kTagsMax) json.String(tag);
  });
  json.EndArray();
  json.UintField("TagsTotal", tags);
  TimeField("Since", source.history.ServiceSince(row.service.entry().name), json);
  if (row.failing == nullptr) {
    FailingField(nullptr, "", json);
  } else {
    FailingField(WorstOf(source.snapshot, *row.failing), row.failing->node->name, json);
  }
  json.EndObject();
}

}  // namespace

void WriteServices(const RowSource& source, const ListQuery& query, JsonWriter& json) {
  std::vector<ServiceRow> rows;
  size_t not_in_dns = 0, partly = 0, warning = 0, maintenance = 0, all = 0;
  const auto add = [&](const SeenService& service) {
    if (!query.words.empty() && !Fits(query.words, source.snapshot, service)) return;
    ServiceRow row = MakeRow(source, service);
    ++all;
    not_in_dns += !row.resolves ? 1 : 0;
    partly += row.partly() ? 1 : 0;
    warning += row.rank() == 2 ? 1 : 0;
    maintenance += row.maintenance > 0 ? 1 : 0;
    if (!IsWanted(row, query.status)) return;
    row.key = {row.rank(), service.entry().name, {}};
    if (query.sort == "name") row.key.major = 0;
    if (query.sort == "changed") {
      const auto since = source.history.ServiceSince(service.entry().name);
      row.key.major =
          std::numeric_limits<int64_t>::max() - (since ? absl::ToUnixMillis(*since) : 0);
    }
    rows.push_back(row);
  };
  std::vector<std::string_view> suspects;
  const auto add_suspect = [&](const SeenService& service) {
    suspects.push_back(service.entry().name);
    add(service);
  };
  PlainRows plain;
  if (!query.words.empty() || query.sort == "changed") {
    source.ForEachService(add);
  } else if (source.ForEachSuspectService(add_suspect)) {
    plain = FindPlainRows(source.snapshot.service_names(), std::move(suspects),
                          query.sort == "name" ? 0 : ServiceRow::kPassingRank, query.page);
    for (const std::string_view name : plain.names) add(*source.FindService(name));
  }
  all += plain.unlisted();
  if (!query.status.empty()) plain = {};
  const Page<ServiceRow> page = TakePage(rows, query.page);
  json.BeginObject();
  WritePageHead(rows.size() + plain.unlisted(), page.before + plain.before,
                {{"All", all},
                 {"NotInDns", not_in_dns},
                 {"Partly", partly},
                 {"Warning", warning},
                 {"Maintenance", maintenance}},
                page.cursors, json);
  json.BeginArray("Rows");
  for (const ServiceRow* row : page.rows) WriteRow(source, *row, json);
  json.EndArray();
  json.EndObject();
}

}  // namespace pharos::http
