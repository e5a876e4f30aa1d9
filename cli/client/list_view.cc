#include "cli/client/list_view.h"

#include <algorithm>
#include <set>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_format.h"
#include "absl/time/time.h"
#include "base/status_macros.h"

namespace pharos::agent {
namespace {

using nlohmann::json;

constexpr size_t kPageRows = 1000;  // The most that the agent sends.
constexpr uint64_t kBehindMs = 10'000;

void AddWarnings(const ApiClient& client, const ApiReply& reply, std::set<std::string>& warnings) {
  const auto header = [&reply](const char* name) {
    const auto found = reply.headers.find(name);
    return found == reply.headers.end() ? std::string() : found->second;
  };
  uint64_t silent_ms = 0;
  if (header("x-consul-knownleader") == "false" ||
      (absl::SimpleAtoi(header("x-consul-lastcontact"), &silent_ms) && silent_ms >= kBehindMs)) {
    warnings.insert("the agent has no contact with a leader, so this may be outdated");
  }
  if (reply.is_filtered()) {
    warnings.insert("results are filtered by ACLs, and include only what the token may read");
  } else if (client.options().token.empty() && header("x-consul-default-acl-policy") == "deny") {
    warnings.insert("no ACL token was given, so results may be hidden");
  }
}

// The first page, with the rows of the others appended.
absl::StatusOr<json> ReadList(const ApiClient& client, const ParsedFlags& parsed,
                              const ListView& view, std::set<std::string>& warnings) {
  json list, rows = json::array();
  std::string after;
  do {
    QueryPairs query = view.query;
    for (const char* name : {"filter", "status", "sort"})
      query.emplace_back(name, parsed.Last(name));
    query.emplace_back("limit", std::to_string(std::min(kPageRows, view.limit - rows.size())));
    query.emplace_back("after", after);
    query.emplace_back("stale", "");
    ASSIGN_OR_RETURN(const ApiReply reply, client.Get("ui/" + view.path, query));
    json page = json::parse(reply.body, nullptr, false);
    if (!page.is_object() || !page["Rows"].is_array())
      return absl::DataLossError("the response is not a list of rows");
    AddWarnings(client, reply, warnings);
    for (json& row : page["Rows"]) rows.push_back(std::move(row));
    after = page.value("Next", "");
    if (list.is_null()) list = std::move(page);
  } while (!after.empty() && rows.size() < view.limit);
  list["Rows"] = std::move(rows);
  for (const char* paging : {"Before", "Previous", "Next"}) list.erase(paging);
  if (!after.empty()) {
    warnings.insert(absl::StrFormat("only %d of %d rows are shown; raise -limit for more",
                                    list["Rows"].size(), list.value("Total", uint64_t{0})));
  }
  return list;
}

absl::Status PrintList(const json& list, const ListView& view, bool as_json, std::ostream& out) {
  std::vector<std::string> summary;
  if (view.summary) {
    ASSIGN_OR_RETURN(summary, view.summary(list));
  }
  if (as_json) {
    Verbatim(out) << list.dump(4) << "\n";
    return absl::OkStatus();
  }
  for (const std::string& line : summary) PrintLine(out, line);
  if (!summary.empty()) out << "\n";
  if (list["Rows"].empty()) {
    PrintLine(out, view.none);
    return absl::OkStatus();
  }
  std::vector<std::vector<std::string>> rows = {view.heading};
  for (const json& row : list["Rows"]) {
    for (std::string& cell : rows.emplace_back(view.cells(row))) {
      if (cell.empty()) cell = "-";
    }
  }
  PrintTable(rows, out);
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<int> ShowList(const ApiClient& client, const ParsedFlags& parsed,
                             const ListView& view, const Streams& streams) {
  ASSIGN_OR_RETURN(const bool as_json, WantsJson(parsed));
  std::set<std::string> warnings;
  ASSIGN_OR_RETURN(const json list, ReadList(client, parsed, view, warnings));
  const absl::Status printed = PrintList(list, view, as_json, streams.out);
  for (const std::string& warning : warnings) streams.err << "Warning: " << warning << "\n";
  RETURN_IF_ERROR(printed);
  return kExitOk;
}

std::string TimeCell(const json& row, const char* member) {
  const json value = row.value(member, json());
  absl::Time time;
  if (!value.is_string() ||
      !absl::ParseTime(absl::RFC3339_full, value.get<std::string>(), &time, nullptr)) {
    return "";
  }
  return absl::FormatTime(absl::RFC3339_sec, time, absl::LocalTimeZone());
}

std::string FailingCell(const json& row) {
  const json check = row.value("Failing", json());
  if (!check.is_object()) return "";
  std::string text = check.value("Name", "");
  if (text.empty()) text = check.value("CheckID", "");
  const std::string output = check.value("Output", "");
  return output.empty() ? text : text + ": " + output;
}

}  // namespace pharos::agent
