// `pharos snapshot`: backups of the catalog.

#include <algorithm>
#include <fstream>
#include <nlohmann/json.hpp>
#include <string>

#include "absl/strings/escaping.h"
#include "absl/strings/str_format.h"
#include "absl/time/time.h"
#include "agent/cli/api_command.h"
#include "base/file.h"
#include "base/file_owner.h"
#include "base/status_macros.h"
#include "cluster/raft/state_machine.h"
#include "http/routes/snapshot_archive.h"

namespace pharos::agent {
namespace {

constexpr size_t kSnapshotBytesMax = size_t{2} << 30;

absl::StatusOr<cluster::StateMachine::Contents> CheckFile(std::string_view packed) {
  ASSIGN_OR_RETURN(const std::string image, http::UnpackSnapshot(packed));
  return cluster::StateMachine::Check(AsOctets(image));
}

uint64_t IndexOf(const log::v1::ImageInfo& info) {
  return std::max(info.index(), info.applied_index());
}

// The count and size of keys, tombstones and sessions, and of the largest prefixes.
nlohmann::json MeasureKeys(const kv::Store& store) {
  constexpr size_t kPrefixesListed = 10;
  const auto row = [](const std::string& name, size_t count, size_t bytes) {
    return nlohmann::json{{"Name", name}, {"Count", count}, {"Sum", bytes}};
  };
  nlohmann::json sizes = {{"Stats",
                           {row("KVS", store.keys.size(), store.keys.bytes()),
                            row("Tombstone", store.tombstones.size() + store.tree_tombstones.size(),
                                store.tombstones.bytes() + store.tree_tombstones.bytes()),
                            row("Session", store.sessions.size(), store.session_bytes)}},
                          {"StatsKV", nlohmann::json::array()}};
  for (const kv::PrefixSize& each : kv::LargestPrefixes(store, kPrefixesListed, true)) {
    sizes["StatsKV"].push_back(row(each.prefix, each.keys, each.bytes));
  }
  return sizes;
}

void PrintSizes(const char* heading, const nlohmann::json& sizes, std::ostream& out) {
  std::vector<std::vector<std::string>> rows = {{heading, "Count", "Bytes"}};
  for (const nlohmann::json& each : sizes) {
    rows.push_back({absl::Utf8SafeCEscape(each["Name"].get<std::string>()), each["Count"].dump(),
                    each["Sum"].dump()});
  }
  if (!sizes.empty()) out << "\n" << FormatTable(rows);
}

absl::StatusOr<int> Save(const ApiClient& client, const ParsedFlags& parsed, std::ostream& out) {
  if (parsed.arguments.size() != 1) {
    return absl::InvalidArgumentError("expected one argument: the file to write");
  }
  ASSIGN_OR_RETURN(const ApiReply reply, client.Get("snapshot"));
  // What would not be taken back is no backup.
  ASSIGN_OR_RETURN(const auto contents, CheckFile(reply.body));
  const std::string path(parsed.arguments[0]);
  RETURN_IF_ERROR(ReplaceFile(path, reply.body));
  RETURN_IF_ERROR(GiveToDataOwner(path));
  out << absl::StrFormat("Saved and verified snapshot to index %d\n", IndexOf(contents.info));
  return kExitOk;
}

absl::StatusOr<int> Restore(const ApiClient& client, const ParsedFlags& parsed, std::ostream& out) {
  if (parsed.arguments.size() != 1) {
    return absl::InvalidArgumentError("expected one argument: the file to read");
  }
  ASSIGN_OR_RETURN(const std::string packed,
                   ReadFile(std::string(parsed.arguments[0]), kSnapshotBytesMax));
  RETURN_IF_ERROR(client.Put("snapshot", {}, packed));
  out << "Restored snapshot\n";
  return kExitOk;
}

absl::StatusOr<int> Inspect(const ApiClient&, const ParsedFlags& parsed, std::ostream& out) {
  if (parsed.arguments.size() != 1) {
    return absl::InvalidArgumentError("expected one argument: the file to inspect");
  }
  ASSIGN_OR_RETURN(const bool as_json, WantsJson(parsed));
  ASSIGN_OR_RETURN(const std::string packed,
                   ReadFile(std::string(parsed.arguments[0]), kSnapshotBytesMax));
  ASSIGN_OR_RETURN(const auto contents, CheckFile(packed));
  const auto& info = contents.info;
  const std::string id =
      absl::StrFormat("%d-%d-%d", info.term(), IndexOf(info), info.time_unix_ms());
  nlohmann::json sizes = MeasureKeys(contents.keys);
  if (as_json) {
    const nlohmann::json meta = {{"ID", id},
                                 {"Size", packed.size()},
                                 {"Index", IndexOf(info)},
                                 {"Term", info.term()},
                                 {"Version", 1}};
    sizes["Meta"] = meta;
    out << sizes.dump(4) << "\n";
    return kExitOk;
  }
  out << FormatTable({{"ID", id},
                      {"Size", absl::StrFormat("%d", packed.size())},
                      {"Index", absl::StrFormat("%d", IndexOf(info))},
                      {"Term", absl::StrFormat("%d", info.term())},
                      {"Version", "1"},
                      {"Datacenter", contents.header.datacenter()},
                      {"Cluster", info.cluster_id()},
                      {"Nodes", absl::StrFormat("%d", contents.header.nodes())},
                      {"Queries", absl::StrFormat("%d", contents.header.queries())}});
  if (contents.keys.is_in_use()) {
    PrintSizes("Type", sizes["Stats"], out);
    PrintSizes("Prefix", sizes["StatsKV"], out);
  }
  return kExitOk;
}

int RunSave(Arguments arguments, const Streams& streams) {
  return RunApiCommand(
      "Usage: pharos snapshot save [options] FILE\n\n  Saves a snapshot of the catalog to FILE.",
      {}, "Error saving snapshot", arguments, streams, Save, Operands::kAnywhere);
}
int RunRestore(Arguments arguments, const Streams& streams) {
  return RunApiCommand(
      "Usage: pharos snapshot restore [options] FILE\n\n"
      "  Replaces the current catalog with the snapshot in FILE.",
      {}, "Error restoring snapshot", arguments, streams, Restore, Operands::kAnywhere);
}
int RunInspect(Arguments arguments, const Streams& streams) {
  return RunApiCommand(
      "Usage: pharos snapshot inspect FILE\n\n  Shows the metadata of a snapshot file.",
      {kFormatFlag}, "Error inspecting snapshot", arguments, streams, Inspect, Operands::kAnywhere);
}

constexpr Command kSnapshotCommands[] = {
    {"inspect", "Shows the metadata of a snapshot file", RunInspect},
    {"restore", "Replaces the catalog with a snapshot", RunRestore},
    {"save", "Saves a snapshot of the catalog", RunSave},
};

}  // namespace

int RunSnapshot(Arguments arguments, const Streams& streams) {
  return RunSubcommand("snapshot", kSnapshotCommands, arguments, streams);
}

}  // namespace pharos::agent
