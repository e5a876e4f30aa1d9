// `pharos maint`: takes the node or a service out of the answers, and back. Also `info` and
// `monitor`, which only show.

#include <nlohmann/json.hpp>
#include <string>

#include "absl/strings/str_format.h"
#include "base/status_macros.h"
#include "base/text/url.h"
#include "cli/client/api_command.h"
#include "cli/client/list_view.h"

namespace pharos::agent {
namespace {

using nlohmann::json;

constexpr std::string_view kServicePrefix = "_service_maintenance:";

absl::Status ListMaintenance(const ApiClient& client, std::ostream& out) {
  ASSIGN_OR_RETURN(const json checks, client.GetJson("agent/checks"));
  for (const auto& [id, check] : checks.items()) {
    if (id == "_node_maintenance") {
      PrintLine(out << "Node:\n", "  Name:   ", check.value("Node", ""));
    } else if (id.starts_with(kServicePrefix)) {
      PrintLine(out << "Service:\n", "  ID:     ", id.substr(kServicePrefix.size()));
    } else {
      continue;
    }
    PrintLine(out, "  Reason: ", check.value("Notes", ""));
    out << "\n";
  }
  return absl::OkStatus();
}

std::vector<std::string> CellsOfDrained(const json& row) {
  return {row.value("Node", ""), row.value("Service", ""), row.value("ID", ""),
          TimeCell(row, "Since"), row.value("Reason", "")};
}

absl::StatusOr<int> Maintain(const ApiClient& client, const ParsedFlags& parsed,
                             const Streams& streams) {
  std::ostream& out = streams.out;
  const bool enable = parsed.Has("enable"), disable = parsed.Has("disable");
  const std::string service(parsed.Last("service")), reason(parsed.Last("reason"));
  if (enable && disable) {
    return absl::InvalidArgumentError("Only one of -enable or -disable may be specified");
  }
  if (parsed.Has("all") && (enable || disable)) {
    return absl::InvalidArgumentError(
        "-all only lists, and cannot be used with -enable or -disable");
  }
  if (!parsed.Has("all") && !(parsed.Last("filter").empty() && parsed.Last("format").empty())) {
    return absl::InvalidArgumentError("-filter and -format require -all");
  }
  if (!enable && !disable) {
    if (!service.empty() || !reason.empty()) {
      return absl::InvalidArgumentError("-service and -reason require -enable or -disable");
    }
    if (parsed.Has("all")) {
      return ShowList(client, parsed,
                      {.path = "maintenance",
                       .none = "No nodes or instances in maintenance match.",
                       .heading = {"Node", "Service", "ID", "Since", "Reason"},
                       .cells = CellsOfDrained},
                      streams);
    }
    RETURN_IF_ERROR(ListMaintenance(client, out));
    return kExitOk;
  }
  const std::string path = service.empty() ? "agent/maintenance"
                                           : "agent/service/maintenance/" + EncodePathPart(service);
  RETURN_IF_ERROR(client.Put(path, {{"enable", enable ? "true" : "false"}, {"reason", reason}}));
  const char* now = enable ? "enabled" : "disabled";
  if (service.empty()) {
    out << "Node maintenance is now " << now << "\n";
  } else {
    out << absl::StrFormat("Service maintenance is now %s for \"%s\"\n", now, service);
  }
  return kExitOk;
}

absl::StatusOr<int> ShowInfo(const ApiClient& client, const ParsedFlags&, std::ostream& out) {
  // nlohmann's objects are sorted by key.
  ASSIGN_OR_RETURN(const json self, client.GetJson("agent/self"));
  const json sections = self.value("Stats", json::object());
  for (const auto& [section, values] : sections.items()) {
    out << section << ":\n";
    for (const auto& [key, value] : values.items()) {
      PrintLine(out << "\t", key, " = ", value.get<std::string>());
    }
  }
  return kExitOk;
}

absl::StatusOr<int> Monitor(const ApiClient& client, const ParsedFlags& parsed, std::ostream& out) {
  QueryPairs query = {{"loglevel", std::string(parsed.Last("log-level", "INFO"))}};
  if (parsed.Has("log-json")) query.emplace_back("logjson", "true");
  RETURN_IF_ERROR(client.Stream("agent/monitor", query, [&out](std::string_view piece) {
    out << piece << std::flush;
    return out.good();
  }));
  return kExitOk;
}

}  // namespace

int RunMaint(Arguments arguments, const Streams& streams) {
  return RunApiCommand(
      "Usage: pharos maint [options]\n\n"
      "  Enables or disables maintenance mode for the node or a service. Without\n"
      "  options, lists what is in maintenance mode on this node.",
      {{"all", "", "List what is in maintenance mode in the whole datacenter."},
       kFilterFlag,
       kFormatFlag,
       {"enable", "", "Enable maintenance mode."},
       {"disable", "", "Disable maintenance mode."},
       {"reason", "text", "Reason for the maintenance."},
       {"service", "id", "Apply to this service instead of the node."}},
      "Error accessing maintenance mode", arguments, streams,
      [&streams](const ApiClient& client, const ParsedFlags& parsed, std::ostream&) {
        return Maintain(client, parsed, streams);
      });
}

int RunInfo(Arguments arguments, const Streams& streams) {
  return RunApiCommand("Usage: pharos info [options]\n\n  Shows agent statistics.", {},
                       "Error querying agent", arguments, streams, ShowInfo);
}

int RunMonitor(Arguments arguments, const Streams& streams) {
  return RunApiCommand(
      "Usage: pharos monitor [options]\n\n  Streams the agent's log.",
      {{"log-level", "level", "Log level: TRACE, DEBUG, INFO, WARN or ERR. Default: INFO."},
       {"log-json", "", "Print the log as JSON."}},
      "Error starting monitor", arguments, streams, Monitor);
}

}  // namespace pharos::agent
