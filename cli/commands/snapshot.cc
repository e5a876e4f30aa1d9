// `pharos snapshot`: backups of the catalog.

#include <algorithm>
#include <filesystem>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>

#include "absl/strings/escaping.h"
#include "absl/strings/str_format.h"
#include "absl/time/time.h"
#include "base/blob.h"
#include "base/file.h"
#include "base/file_owner.h"
#include "base/status_macros.h"
#include "cli/client/api_command.h"
#include "cluster/raft/state_machine.h"
#include "http/routes/snapshot_archive.h"

namespace pharos::agent {
namespace {

constexpr size_t kPipedSnapshotBytesMax = size_t{2} << 30;

absl::StatusOr<std::shared_ptr<const Blob>> OpenSnapshot(const std::string& path) {
  std::error_code error;
  if (std::filesystem::is_regular_file(path, error)) return Blob::Open(path);
  ASSIGN_OR_RETURN(std::string piped, ReadFile(path, kPipedSnapshotBytesMax));
  return std::make_shared<const Blob>(std::move(piped));
}

absl::StatusOr<cluster::StateMachine::Contents> CheckFile(const Blob& packed) {
  return cluster::StateMachine::Check(
      [&packed](const ByteSink& image) { return http::UnpackSnapshot(packed.source(), image); });
}

uint64_t IndexOf(const log::v1::ImageInfo& info) {
  return std::max(info.index(), info.applied_index());
}

// The count and size of keys, tombstones and sessions, and of the largest prefixes.
nlohmann::json MeasureKeys(const kv::ImageSummary& summary) {
  const auto row = [](const std::string& name, size_t count, size_t bytes) {
    return nlohmann::json{{"Name", name}, {"Count", count}, {"Sum", bytes}};
  };
  nlohmann::json sizes = {{"Stats",
                           {row("KVS", summary.keys.count, summary.keys.bytes),
                            row("Tombstone", summary.tombstones.count, summary.tombstones.bytes),
                            row("Session", summary.sessions.count, summary.sessions.bytes)}},
                          {"StatsKV", nlohmann::json::array()}};
  for (const kv::PrefixSize& each : summary.largest_prefixes) {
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
  const std::string path(parsed.arguments[0]);
  ASSIGN_OR_RETURN(const std::shared_ptr<Blob> file, Blob::TemporaryAt(path + ".tmp"));
  absl::Status written;
  RETURN_IF_ERROR(client.Stream("snapshot", {}, [&](std::string_view piece) {
    written = file->Append(piece);
    return written.ok();
  }));
  RETURN_IF_ERROR(written);
  // What would not be taken back is no backup.
  ASSIGN_OR_RETURN(const auto contents, CheckFile(*file));
  RETURN_IF_ERROR(file->SaveAs(path));
  RETURN_IF_ERROR(GiveToDataOwner(path));
  out << absl::StrFormat("Saved and verified snapshot to index %d\n", IndexOf(contents.info));
  return kExitOk;
}

absl::StatusOr<int> Restore(const ApiClient& client, const ParsedFlags& parsed, std::ostream& out) {
  if (parsed.arguments.size() != 1) {
    return absl::InvalidArgumentError("expected one argument: the file to read");
  }
  ASSIGN_OR_RETURN(const auto packed, OpenSnapshot(std::string(parsed.arguments[0])));
  RETURN_IF_ERROR(client.Upload("snapshot", *packed));
  out << "Restored snapshot\n";
  return kExitOk;
}

absl::StatusOr<int> Inspect(const ApiClient&, const ParsedFlags& parsed, std::ostream& out) {
  if (parsed.arguments.size() != 1) {
    return absl::InvalidArgumentError("expected one argument: the file to inspect");
  }
  ASSIGN_OR_RETURN(const bool as_json, WantsJson(parsed));
  ASSIGN_OR_RETURN(const auto packed, OpenSnapshot(std::string(parsed.arguments[0])));
  ASSIGN_OR_RETURN(const auto contents, CheckFile(*packed));
  const auto& info = contents.info;
  const std::string id =
      absl::StrFormat("%d-%d-%d", info.term(), IndexOf(info), info.time_unix_ms());
  nlohmann::json sizes = MeasureKeys(contents.keys);
  if (as_json) {
    const nlohmann::json meta = {{"ID", id},
                                 {"Size", packed->size()},
                                 {"Index", IndexOf(info)},
                                 {"Term", info.term()},
                                 {"Version", 1}};
    sizes["Meta"] = meta;
    out << sizes.dump(4) << "\n";
    return kExitOk;
  }
  out << FormatTable({{"ID", id},
                      {"Size", absl::StrFormat("%d", packed->size())},
                      {"Index", absl::StrFormat("%d", IndexOf(info))},
                      {"Term", absl::StrFormat("%d", info.term())},
                      {"Version", "1"},
                      {"Datacenter", contents.header.datacenter()},
                      {"Cluster", info.cluster_id()},
                      {"Nodes", absl::StrFormat("%d", contents.header.nodes())},
                      {"Queries", absl::StrFormat("%d", contents.header.queries())}});
  if (contents.keys.is_in_use) {
    PrintSizes("Type", sizes["Stats"], out);
    PrintSizes("Prefix", sizes["StatsKV"], out);
  }
  return kExitOk;
}

}  // namespace

int RunSnapshot(Arguments arguments, const Streams& streams) {
  return Subcommands(
      "snapshot",
      {{"inspect", "Shows the metadata of a snapshot file",
        ApiCommand(
            "Usage: pharos snapshot inspect FILE\n\n  Shows the metadata of a snapshot file.",
            {kFormatFlag}, "Error inspecting snapshot", Inspect, Operands::kAnywhere)},
       {"restore", "Replaces the catalog with a snapshot",
        ApiCommand("Usage: pharos snapshot restore [options] FILE\n\n"
                   "  Replaces the current catalog with the snapshot in FILE.",
                   {}, "Error restoring snapshot", Restore, Operands::kAnywhere)},
       {"save", "Saves a snapshot of the catalog",
        ApiCommand("Usage: pharos snapshot save [options] FILE\n\n  Saves a snapshot of the "
                   "catalog to FILE.",
                   {}, "Error saving snapshot", Save, Operands::kAnywhere)}})(arguments, streams);
}

}  // namespace pharos::agent
