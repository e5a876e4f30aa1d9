// `pharos snapshot`: backups of the catalog.

#include <algorithm>
#include <filesystem>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <set>
#include <string>

#include "absl/strings/escaping.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/time/time.h"
#include "agent/dnssec/signing_status.h"
#include "agent/tokens/restored_tokens.h"
#include "base/files/file.h"
#include "base/status_macros.h"
#include "base/storage/blob.h"
#include "base/storage/file_owner.h"
#include "base/text/text.h"
#include "base/text/utf8.h"
#include "cli/client/api_command.h"
#include "cluster/raft/state/state_machine.h"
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

absl::StatusOr<cluster::StateMachine::Contents> CheckFile(
    const Blob& packed, kv::ImageChecker::KeyVisitor visit_key = nullptr) {
  return cluster::StateMachine::Check(
      [&packed](const ByteSink& image) { return http::UnpackSnapshot(packed.source(), image); },
      std::move(visit_key));
}

uint64_t IndexOf(const log::v1::ImageInfo& info) {
  return std::max(info.index(), info.applied_index());
}

// For -kvdetails: the keys that begin with `filter`, grouped by their first `depth` segments.
class KeyBreakdown {
 public:
  KeyBreakdown(std::string filter, size_t depth) : filter_(std::move(filter)), depth_(depth) {}

  void Add(const kv::v1::Entry& entry) {
    if (!entry.key().starts_with(filter_)) return;
    size_t end = entry.key().find('/');
    for (size_t i = 1; i < depth_ && end != std::string::npos; ++i) {
      end = entry.key().find('/', end + 1);
    }
    kv::PrefixSize& size = sizes_[entry.key().substr(0, end)];
    ++size.keys;
    size.bytes += entry.key().size() + entry.value().size();
  }
  // The largest first.
  std::vector<kv::PrefixSize> Sorted() const {
    std::vector<kv::PrefixSize> all;
    all.reserve(sizes_.size());
    for (const auto& [prefix, size] : sizes_) all.push_back({prefix, size.keys, size.bytes});
    std::ranges::stable_sort(all, std::greater(), &kv::PrefixSize::bytes);
    return all;
  }

 private:
  std::string filter_;
  size_t depth_;
  std::map<std::string, kv::PrefixSize> sizes_;
};

// The count and size of keys, tombstones and sessions, and of the prefixes.
nlohmann::json MeasureKeys(const kv::ImageSummary& summary,
                           const std::vector<kv::PrefixSize>& prefixes) {
  const auto row = [](const std::string& name, size_t count, size_t bytes) {
    return nlohmann::json{{"Name", name}, {"Count", count}, {"Sum", bytes}};
  };
  nlohmann::json sizes = {{"Stats",
                           {row("KVS", summary.keys.count, summary.keys.bytes),
                            row("Tombstone", summary.tombstones.count, summary.tombstones.bytes),
                            row("Session", summary.sessions.count, summary.sessions.bytes)}},
                          {"StatsKV", nlohmann::json::array()}};
  size_t total = 0;
  for (const kv::PrefixSize& each : prefixes) {
    sizes["StatsKV"].push_back(row(ToUtf8(each.prefix), each.keys, each.bytes));
    total += each.bytes;
  }
  sizes["TotalSize"] = summary.keys.bytes + summary.tombstones.bytes + summary.sessions.bytes;
  sizes["TotalSizeKV"] = total;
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

// For -append-filename. As in Consul, the parts have a fixed order and precede the extension.
absl::StatusOr<std::string> ExtendFileName(const ApiClient& client, std::filesystem::path path,
                                           const std::string& given) {
  const std::set<std::string> wanted = absl::StrSplit(given, ',', absl::SkipEmpty());
  if (wanted.empty()) return path.string();
  if (!std::ranges::includes(std::set<std::string>{"dc", "node", "status", "version"}, wanted)) {
    return BadFlag("append-filename", given, "some of version, dc, node and status, with commas");
  }
  const std::string& datacenter = client.options().datacenter;
  ASSIGN_OR_RETURN(const nlohmann::json self, client.GetSelf());
  const auto text_at = [&self](const char* place) {
    const nlohmann::json::json_pointer at(place);
    return self.contains(at) && self[at].is_string() ? self[at].get<std::string>() : "";
  };
  const std::pair<const char*, std::string> parts[] = {
      {"version", text_at("/Config/Version")},
      {"dc", datacenter.empty() ? text_at("/Config/Datacenter") : datacenter},
      {"node", text_at("/Config/NodeName")},
      {"status", text_at("/Stats/consul/leader") == "true" ? "leader" : "follower"}};
  std::string name = path.stem();
  for (const auto& [part, text] : parts) {
    if (wanted.contains(part)) name += "-" + absl::StrReplaceAll(text, {{"/", "_"}});
  }
  return path.replace_filename(name + path.extension().string()).string();
}

absl::StatusOr<int> Save(const ApiClient& client, const ParsedFlags& parsed, std::ostream& out) {
  if (parsed.arguments.size() != 1) {
    return absl::InvalidArgumentError("expected one argument: the file to write");
  }
  ASSIGN_OR_RETURN(
      const std::string path,
      ExtendFileName(client, parsed.arguments[0], std::string(parsed.Last("append-filename"))));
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
  if (path != parsed.arguments[0]) out << "File: " << path << "\n";
  return kExitOk;
}

absl::StatusOr<int> Restore(const ApiClient& client, const ParsedFlags& parsed, std::ostream& out) {
  if (parsed.arguments.size() != 1) {
    return absl::InvalidArgumentError("expected one argument: the file to read");
  }
  ASSIGN_OR_RETURN(const auto packed, OpenSnapshot(std::string(parsed.arguments[0])));
  QueryPairs query;
  for (const char* name : {"dnssec-keys", "force"}) {
    if (parsed.Has(name)) query.emplace_back(name, "true");
  }
  ASSIGN_OR_RETURN(const ApiReply reply, client.Upload("snapshot", query, *packed));
  out << "Restored snapshot\n";
  const auto count = [&reply](const char* header) {
    return reply.headers.contains(header) ? reply.headers.at(header) : "0";
  };
  if (count(kTokensReturnedHeader) != "0" || count(kTokensEndedHeader) != "0") {
    out << absl::StrFormat(
        "ACL tokens: %s returned, %s ended. The snapshot's tokens are valid, including those "
        "that were deleted after it was saved.\n",
        count(kTokensReturnedHeader), count(kTokensEndedHeader));
  }
  if (reply.headers.contains(kKeptKeysHeader)) out << kRestoreKeptKeys << ".\n";
  return kExitOk;
}

absl::StatusOr<int> Inspect(const ApiClient&, const ParsedFlags& parsed, std::ostream& out) {
  if (parsed.arguments.size() != 1) {
    return absl::InvalidArgumentError("expected one argument: the file to inspect");
  }
  ASSIGN_OR_RETURN(const bool as_json, WantsJson(parsed));
  ASSIGN_OR_RETURN(const auto packed, OpenSnapshot(std::string(parsed.arguments[0])));
  const std::string_view depth_text = parsed.Last("kvdepth", "2");
  size_t depth = 0;
  if (!ParseInteger(depth_text, depth) || depth == 0) {
    return BadFlag("kvdepth", depth_text, "a positive integer");
  }
  KeyBreakdown breakdown(std::string(parsed.Last("kvfilter")), depth);
  const bool is_detailed = parsed.Has("kvdetails") || !parsed.Last("kvdepth").empty() ||
                           !parsed.Last("kvfilter").empty();
  ASSIGN_OR_RETURN(const auto contents, CheckFile(*packed, [&](const kv::v1::Entry& key) {
                     if (is_detailed) breakdown.Add(key);
                   }));
  const auto& info = contents.info;
  const std::string id =
      absl::StrFormat("%d-%d-%d", info.term(), IndexOf(info), info.time_unix_ms());
  nlohmann::json sizes =
      MeasureKeys(contents.keys, is_detailed ? breakdown.Sorted() : contents.keys.largest_prefixes);
  if (as_json) {
    const nlohmann::json meta = {{"ID", id},
                                 {"Size", packed->size()},
                                 {"Index", IndexOf(info)},
                                 {"Term", info.term()},
                                 {"Version", 1}};
    sizes["Meta"] = meta;
    Verbatim(out) << sizes.dump(4) << "\n";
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
    PrintSizes(is_detailed ? "Key Name" : "Prefix", sizes["StatsKV"], out);
  }
  return kExitOk;
}

}  // namespace

int RunSnapshot(Arguments arguments, const Streams& streams) {
  return Subcommands(
      "snapshot",
      {{"inspect", "Shows the metadata of a snapshot file",
        ApiCommand(
            "Usage: pharos snapshot inspect [options] FILE\n\n  Shows the metadata of a snapshot "
            "file.",
            {kFormatFlag,
             {"kvdepth", "count", "With -kvdetails, the segments of a prefix. Default: 2."},
             {"kvdetails", "", "List the count and size of keys for every prefix."},
             {"kvfilter", "prefix", "With -kvdetails, count only keys that begin with this."}},
            "Error inspecting snapshot", Inspect, Operands::kAnywhere)},
       {"restore", "Replaces the catalog with a snapshot",
        ApiCommand("Usage: pharos snapshot restore [options] FILE\n\n"
                   "  Replaces the catalog, keys, sessions and ACLs with the snapshot in FILE.",
                   {{"dnssec-keys", "",
                     "Also replace the DNSSEC keys if the snapshot has older or other ones."},
                    {"force", "", "Replace the data even with a snapshot of another datacenter."}},
                   "Error restoring snapshot", Restore, Operands::kAnywhere)},
       {"save", "Saves a snapshot of the catalog",
        ApiCommand(
            "Usage: pharos snapshot save [options] FILE\n\n  Saves a snapshot of the "
            "catalog to FILE.",
            {{"append-filename", "parts", "Add some of version, dc, node and status to the name."}},
            "Error saving snapshot", Save, Operands::kAnywhere)}})(arguments, streams);
}

}  // namespace pharos::agent
