// `pharos operator`: the cluster's servers, for who looks after them.

#include <iostream>
#include <nlohmann/json.hpp>
#include <string>

#include "absl/strings/str_format.h"
#include "agent/data_dir.h"
#include "agent/node_id.h"
#include "base/status_macros.h"
#include "base/storage/file_owner.h"
#include "base/text/go_duration.h"
#include "base/times.h"
#include "cli/client/api_command.h"
#include "cli/client/rolling.h"
#include "cluster/raft/storage/data_directory.h"

namespace pharos::agent {
namespace {

using nlohmann::json;

absl::StatusOr<int> ListPeers(const ApiClient& client, const ParsedFlags&, std::ostream& out) {
  ASSIGN_OR_RETURN(const json value, client.GetJson("operator/raft/configuration"));
  std::vector<std::vector<std::string>> rows = {
      {"Node", "ID", "Address", "State", "Voter", "RaftProtocol", "Commit Index"}};
  for (const json& server : value.value("Servers", json::array())) {
    // Only the leader knows it of other servers.
    const uint64_t index = server.value("LastIndex", uint64_t{0});
    rows.push_back({server.value("Node", ""), server.value("ID", ""), server.value("Address", ""),
                    server.value("Leader", false) ? "leader" : "follower",
                    server.value("Voter", false) ? "true" : "false",
                    server.value("ProtocolVersion", ""),
                    index == 0 ? "unknown" : absl::StrFormat("%d", index)});
  }
  PrintTable(rows, out);
  return kExitOk;
}

absl::StatusOr<int> RemovePeer(const ApiClient& client, const ParsedFlags& parsed,
                               std::ostream& out) {
  const std::string id(parsed.Last("id")), address(parsed.Last("address"));
  if (id.empty() == address.empty()) {
    return absl::InvalidArgumentError("expected either -id or -address");
  }
  RETURN_IF_ERROR(client
                      .Send("DELETE", "operator/raft/peer",
                            {{id.empty() ? "address" : "id", id.empty() ? address : id}})
                      .status());
  out << absl::StrFormat("Removed peer with %s \"%s\"\n", id.empty() ? "address" : "id",
                         id.empty() ? address : id);
  return kExitOk;
}

absl::StatusOr<int> TransferLeader(const ApiClient& client, const ParsedFlags& parsed,
                                   std::ostream& out) {
  QueryPairs query;
  if (!parsed.Last("id").empty()) query.emplace_back("id", std::string(parsed.Last("id")));
  RETURN_IF_ERROR(client.Send("POST", "operator/raft/transfer-leader", query).status());
  out << "Success\n";
  return kExitOk;
}

absl::StatusOr<int> Recover(const ApiClient&, const ParsedFlags& parsed, std::ostream& out) {
  const std::string data_dir(parsed.Last("data-dir"));
  if (data_dir.empty()) return absl::InvalidArgumentError("-data-dir is required");
  if (!parsed.Has("yes")) {
    return absl::InvalidArgumentError(
        "this makes the server in -data-dir the only server in its cluster. Data held only by the "
        "other servers is lost. Add -yes to confirm");
  }
  PrepareDataDir(data_dir);
  ASSIGN_OR_RETURN(const std::string node_id, ReadNodeId(data_dir));
  const auto directory = cluster::DataDirectory::Open(data_dir, node_id);
  const absl::Status begun =
      directory.ok() ? (*directory)->BeginRecovery(WallTime::Now()) : directory.status();
  // Also what was written before it failed.
  RETURN_IF_ERROR(GiveToOwnerOf(data_dir));
  RETURN_IF_ERROR(begun);
  out << "This server will start as the only server in its cluster. Start it, and keep the data "
         "of the others until `pharos status` shows that it is healthy\n";
  return kExitOk;
}

absl::StatusOr<int> GetConfig(const ApiClient& client, const ParsedFlags&, std::ostream& out) {
  ASSIGN_OR_RETURN(const json value, client.GetJson("operator/autopilot/configuration"));
  for (const char* name : {"CleanupDeadServers", "LastContactThreshold", "MaxTrailingLogs",
                           "MinQuorum", "ServerStabilizationTime", "RedundancyZoneTag",
                           "DisableUpgradeMigration", "UpgradeVersionTag"}) {
    const auto found = value.find(name);
    if (found == value.end()) continue;
    const std::string text = found->is_string() ? found->get<std::string>() : found->dump();
    PrintLine(out, name, " = ", found->is_string() && text.empty() ? "\"\"" : text);
  }
  return kExitOk;
}

absl::StatusOr<int> SetConfig(const ApiClient& client, const ParsedFlags& parsed,
                              std::ostream& out) {
  ASSIGN_OR_RETURN(json value, client.GetJson("operator/autopilot/configuration"));
  if (!value.is_object()) return absl::InternalError("the agent's response is not a JSON object");
  const struct {
    const char *flag, *name;
    bool text;
  } kFlags[] = {{"cleanup-dead-servers", "CleanupDeadServers", false},
                {"last-contact-threshold", "LastContactThreshold", true},
                {"max-trailing-logs", "MaxTrailingLogs", false},
                {"min-quorum", "MinQuorum", false},
                {"server-stabilization-time", "ServerStabilizationTime", true}};
  for (const auto& flag : kFlags) {
    if (parsed.Last(flag.flag).empty()) continue;
    const std::string given(parsed.Last(flag.flag));
    value[flag.name] = flag.text ? json(given) : json::parse(given, nullptr, false);
    if (value[flag.name].is_discarded()) {
      return BadFlag(flag.flag, given, "a number, true or false");
    }
  }
  const std::string index = absl::StrFormat("%d", value.value("ModifyIndex", uint64_t{0}));
  ASSIGN_OR_RETURN(const ApiReply put, client.Send("PUT", "operator/autopilot/configuration",
                                                   {{"cas", index}}, value.dump()));
  if (!put.body.starts_with("true")) {
    return absl::AbortedError("the configuration was changed concurrently; try again");
  }
  out << "Configuration updated!\n";
  return kExitOk;
}

absl::StatusOr<int> ShowState(const ApiClient& client, const ParsedFlags& parsed,
                              std::ostream& out) {
  ASSIGN_OR_RETURN(const bool as_json, WantsJson(parsed));
  ASSIGN_OR_RETURN(const json value, client.GetJson("operator/autopilot/state"));
  if (as_json) {
    Verbatim(out) << value.dump(4) << "\n";
    return kExitOk;
  }
  out << absl::StrFormat("Healthy:           %s\nFailure Tolerance: %d\nLeader:            %s\n",
                         value.value("Healthy", false) ? "true" : "false",
                         value.value("FailureTolerance", 0), value.value("Leader", ""));
  std::vector<std::vector<std::string>> rows = {
      {"Name", "ID", "Address", "Status", "Healthy", "Last Contact", "Last Index"}};
  const json servers = value.value("Servers", json::object());
  for (const auto& [id, server] : servers.items()) {
    const std::string contact = server.value("LastContact", "");
    // Only a leader hears from the other servers.
    const bool is_known = contact != FormatGoDuration(absl::InfiniteDuration());
    rows.push_back(
        {server.value("Name", ""), id, server.value("Address", ""), server.value("Status", ""),
         server.value("Healthy", false) ? "true" : "false", is_known ? contact : "unknown",
         is_known ? absl::StrFormat("%d", server.value("LastIndex", uint64_t{0})) : "unknown"});
  }
  PrintTable(rows, out);
  for (const std::string& problem : value.value("Problems", std::vector<std::string>())) {
    out << FormatProse({{"Problem:", problem}});
  }
  return kExitOk;
}

absl::StatusOr<int> ShowInstances(const ApiClient& client, const ParsedFlags& parsed,
                                  std::ostream& out) {
  const bool billable = parsed.Has("billable"), connect = parsed.Has("connect");
  if (billable && connect) {
    return absl::InvalidArgumentError("-billable and -connect cannot be used together");
  }
  ASSIGN_OR_RETURN(const bool as_json, WantsJson(parsed));
  ASSIGN_OR_RETURN(const json value, client.GetJson("operator/usage"));
  if (!value.is_object()) return absl::InternalError("the agent's response is not a JSON object");
  if (as_json) {
    Verbatim(out) << value.dump(4) << "\n";
    return kExitOk;
  }
  uint64_t services = 0, instances = 0;
  json of_mesh = json::object();
  const json datacenters = value.value("Usage", json::object());
  for (const auto& [datacenter, usage] : datacenters.items()) {
    services += usage.value("Services", uint64_t{0});
    instances += usage.value("BillableServiceInstances", uint64_t{0});
    of_mesh = usage.value("ConnectServiceInstances", json::object());
  }
  if (!connect) {
    out << absl::StrFormat("Billable Service Instances Total: %d\n\nBillable Services\n",
                           instances);
    out << FormatTable({{"Services", "Service instances"},
                        {absl::StrFormat("%d", services), absl::StrFormat("%d", instances)}});
  }
  if (billable) return kExitOk;
  if (!connect) out << "\n";
  std::vector<std::vector<std::string>> rows = {{"Type", "Service instances"}};
  for (const char* kind : {"connect-native", "connect-proxy", "ingress-gateway", "mesh-gateway",
                           "terminating-gateway"}) {
    rows.push_back({kind, absl::StrFormat("%d", of_mesh.value(kind, uint64_t{0}))});
  }
  out << "Connect Services\n" << FormatTable(rows);
  return kExitOk;
}

Runner RaftCommands() {
  return Subcommands(
      "operator raft",
      {{"list-peers", "Lists the Raft peers",
        ApiCommand("Usage: pharos operator raft list-peers [options]\n\n"
                   "  Lists the servers in the Raft configuration.",
                   {}, "Error getting peers", ListPeers)},
       {"recover", "Recovers a cluster from a single surviving server",
        ApiCommand(
            "Usage: pharos operator raft recover -data-dir DIR -yes\n\n"
            "  Recovers from the loss of a majority of servers by making one stopped server\n"
            "  the only server in its cluster.",
            {{"data-dir", "dir", "Data directory of the server with the most recent data."},
             {"yes", "", "Confirm that the other servers are permanently lost."}},
            "Error recovering", Recover)},
       {"remove-peer", "Removes a failed server",
        ApiCommand(
            "Usage: pharos operator raft remove-peer [options]\n\n"
            "  Removes a failed server from the Raft configuration.",
            {{"id", "id", "ID of the server to remove."},
             {"address", "ip:port", "Address of the server to remove, as an alternative to -id."}},
            "Error removing peer", RemovePeer)},
       {"transfer-leader", "Transfers leadership to another server",
        ApiCommand("Usage: pharos operator raft transfer-leader [options]\n\n"
                   "  Transfers leadership to another server.",
                   {{"id", "id", "ID of the new leader. Default: any eligible server."}},
                   "Error transferring leadership", TransferLeader)}});
}

Runner AutopilotCommands() {
  return Subcommands(
      "operator autopilot",
      {{"get-config", "Shows the Autopilot configuration",
        ApiCommand("Usage: pharos operator autopilot get-config [options]\n\n"
                   "  Shows the Autopilot configuration.",
                   {}, "Error querying Autopilot configuration", GetConfig)},
       {"safe-to-stop", "Waits until a server can be stopped without losing quorum",
        ApiCommand(
            "Usage: pharos operator autopilot safe-to-stop [options]\n\n"
            "  Waits until all other servers are healthy voters that form a quorum without the\n"
            "  given one. The exit status is 1 if that does not happen in time.",
            {{"node", "name", "Name of the server to stop. Default: the queried agent."},
             kWaitTimeoutFlag},
            "Not safe to stop", WaitUntilSafeToStop)},
       {"set-config", "Updates the Autopilot configuration",
        ApiCommand(
            "Usage: pharos operator autopilot set-config [options]\n\n"
            "  Updates the Autopilot configuration.",
            {{"cleanup-dead-servers", "bool", "Remove dead servers automatically."},
             {"last-contact-threshold", "duration",
              "Maximum time a healthy server may go without contact with the leader."},
             {"max-trailing-logs", "n",
              "Maximum number of log entries by which a healthy server may trail the leader."},
             {"min-quorum", "n", "Minimum number of voters to keep when removing dead servers."},
             {"server-stabilization-time", "duration",
              "Time a new server must be healthy before it becomes a voter."}},
            "Error setting Autopilot configuration", SetConfig)},
       {"state", "Shows the health of each server",
        ApiCommand("Usage: pharos operator autopilot state [options]\n\n  Shows the health of "
                   "each server.",
                   {kFormatFlag}, "Error querying Autopilot state", ShowState)}});
}

}  // namespace

int RunOperator(Arguments arguments, const Streams& streams) {
  return Subcommands(
      "operator",
      {{"autopilot", "Manages Autopilot and shows server health", AutopilotCommands()},
       {"raft", "Manages Raft peers", RaftCommands()},
       {"usage", "Shows catalog usage",
        Subcommands("operator usage",
                    {{"instances", "Counts services and their instances",
                      ApiCommand("Usage: pharos operator usage instances [options]\n\n  Counts "
                                 "services and their instances.",
                                 {{"billable", "",
                                   "Show only billable instances (all except the consul service)."},
                                  {"connect", "", "Show only service mesh instances."},
                                  kFormatFlag},
                                 "Error fetching usage information", ShowInstances)}})}})(arguments,
                                                                                          streams);
}

}  // namespace pharos::agent
