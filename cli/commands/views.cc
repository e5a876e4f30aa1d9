// `pharos services list`, `pharos services show` and `pharos changes`: the lists of the web
// interface in a terminal.

#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "base/status_macros.h"
#include "cli/client/list_view.h"

namespace pharos::agent {
namespace {

using nlohmann::json;
using Texts = std::vector<std::string>;

// Such as `2/3`, for a service's row or its list of instances.
std::string ServedCell(const json& service) {
  const bool is_api_only = service.contains("ApiOnly");
  const std::string count =
      absl::StrFormat("%d/%d", service.value(is_api_only ? "ApiOnly" : "InDns", uint64_t{0}),
                      service.value("Registered", uint64_t{0}));
  if (is_api_only) return count + " (API only)";
  // A steered name need not resolve to the service's own healthy instances.
  return service.value("Steered", false) ? "steered; " + count + " healthy" : count;
}

Texts CellsOfService(const json& row) {
  Texts tags = row.value("Tags", Texts());
  if (const size_t total = row.value("TagsTotal", size_t{0}); total > tags.size())
    tags.push_back(absl::StrFormat("+%d more", total - tags.size()));
  const json failing = row.value("Failing", json());
  return {row.value("Name", ""),
          row.value("State", ""),
          ServedCell(row),
          absl::StrJoin(tags, ","),
          TimeCell(row, "Since"),
          failing.is_object() ? failing.value("Node", "") + ": " + FailingCell(row) : ""};
}

Texts CellsOfInstance(const json& row) {
  std::string address = row.value("Address", "");
  if (const int port = row.value("Port", 0); port != 0) {
    if (address.find(':') != std::string::npos) address = "[" + address + "]";
    absl::StrAppendFormat(&address, ":%d", port);
  }
  const char* served = row.value("Steered", false) ? "steered" : "yes";
  if (!row.value("InDns", false)) served = row.value("ApiOnly", false) ? "API only" : "no";
  return {row.value("ID", ""),
          row.value("Node", ""),
          address,
          row.value("State", ""),
          served,
          absl::StrJoin(row.value("Tags", Texts()), ","),
          TimeCell(row, "Since"),
          FailingCell(row)};
}

Texts CellsOfChange(const json& row) {
  const std::string what = row.value("Change", "");
  return {TimeCell(row, "Time"),
          row.value("Node", ""),
          row.value("Service", ""),
          row.value("Kind", "") == "node" ? "" : row.value("Name", ""),
          what,
          row.value("State", ""),
          what == "changed" ? row.value("To", "") + ", was " + row.value("From", "")
                            : row.value("Detail", "")};
}

// A steered name has targets, and may have no instances of its own.
absl::StatusOr<Texts> Summarize(const ApiClient& client, const std::string& name,
                                const json& list) {
  Texts lines;
  if (list.contains("Registered")) lines.push_back("In DNS: " + ServedCell(list));
  if (const Texts lost = list.value("NotResolving", Texts()); !lost.empty())
    lines.push_back("Not resolving: " + absl::StrJoin(lost, ", "));
  if (lines.empty() || list.value("Steered", false)) {
    ASSIGN_OR_RETURN(const json steering,
                     client.GetJson("ui/targets", {{"service", name}, {"stale", ""}}));
    for (const json& target : steering.value("Targets", json::array())) {
      const std::string fault = target.value("Fault", "");
      lines.push_back(absl::StrFormat(
          "Target: %s, %g %% of lookups, %s", target.value("Name", ""), target.value("Share", 0.0),
          fault.empty() ? absl::StrFormat("%d/%d healthy", target.value("Healthy", uint64_t{0}),
                                          target.value("Instances", uint64_t{0}))
                        : fault));
    }
  }
  if (lines.empty())
    return absl::NotFoundError(absl::StrFormat("no service \"%s\" was found", name));
  return lines;
}

}  // namespace

int RunServicesList(Arguments arguments, const Streams& streams) {
  return RunApiCommand(
      "Usage: pharos services list [options]\n\n"
      "  Lists the datacenter's services with their health, the failing ones first.",
      {kFilterFlag,
       kFormatFlag,
       {"sort", "status|name|changed", "Order of the rows. Default: status."},
       {"status", "state", "Only not-in-dns, partly, critical, warning or maintenance."}},
      "Error listing services", arguments, streams,
      [&streams](const ApiClient& client, const ParsedFlags& parsed, std::ostream&) {
        return ShowList(
            client, parsed,
            {.path = "services",
             .none = "No services match.",
             .heading = {"Service", "State", "In DNS", "Tags", "Changed", "First failing check"},
             .cells = CellsOfService},
            streams);
      });
}

int RunServicesShow(Arguments arguments, const Streams& streams) {
  return RunApiCommand(
      "Usage: pharos services show [options] NAME\n\n"
      "  Lists the instances of a service, and why DNS excludes some of them.",
      {kFilterFlag,
       kFormatFlag,
       {"status", "state", "Only left-out, critical, maintenance, warning or passing."}},
      "Error showing the service", arguments, streams,
      [&streams](const ApiClient& client, const ParsedFlags& parsed,
                 std::ostream&) -> absl::StatusOr<int> {
        if (parsed.arguments.size() != 1 || parsed.arguments[0].empty())
          return absl::InvalidArgumentError("expected the name of one service");
        const std::string& name = parsed.arguments[0];
        return ShowList(
            client, parsed,
            {.path = "instances",
             .query = {{"service", name}},
             .none = "No instances match.",
             .heading = {"ID", "Node", "Address", "State", "In DNS", "Tags", "Since",
                         "Failing check"},
             .cells = CellsOfInstance,
             .summary = [&](const json& list) { return Summarize(client, name, list); }},
            streams);
      },
      Operands::kAnywhere);
}

int RunChanges(Arguments arguments, const Streams& streams) {
  return RunApiCommand(
      "Usage: pharos changes [options]\n\n"
      "  Lists recent registrations, deregistrations and changes of health, the newest\n"
      "  first.",
      {kFilterFlag,
       kFormatFlag,
       {"limit", "rows", "The most changes to list. Default: 100."},
       {"status", "type", "Only failed, or one type such as registered or deregistered."}},
      "Error listing changes", arguments, streams,
      [&streams](const ApiClient& client, const ParsedFlags& parsed,
                 std::ostream&) -> absl::StatusOr<int> {
        size_t limit = 0;
        if (!absl::SimpleAtoi(std::string(parsed.Last("limit", "100")), &limit) || limit == 0)
          return BadFlag(parsed, "limit", "a number above 0");
        return ShowList(client, parsed,
                        {.path = "changes",
                         .limit = limit,
                         .none = "No changes match.",
                         .heading = {"Time", "Node", "Service", "ID", "Change", "State", "Detail"},
                         .cells = CellsOfChange,
                         .summary =
                             [](const json& list) {
                               return Texts{"Known since: " + TimeCell(list, "KeptSince")};
                             }},
                        streams);
      });
}

}  // namespace pharos::agent
