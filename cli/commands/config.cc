// `pharos config`: writes, reads, lists and deletes configuration entries.

#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "base/files/text_file.h"
#include "base/json/json_body.h"
#include "base/lifecycle/timeout_factor.h"
#include "base/status_macros.h"
#include "base/text/url.h"
#include "cli/client/api_command.h"
#include "config/syntax/hcl.h"
#include "config/syntax/json_reader.h"
#include "config/syntax/source_text.h"
#include "config/syntax/value_json.h"

namespace pharos::agent {
namespace {

using nlohmann::json;

constexpr Flag kEntryKindFlag = {"kind", "kind",
                                 "service-resolver, service-splitter or ingress-gateway."};
constexpr Flag kEntryNameFlag = {"name", "name", "Name of the entry."};
constexpr Flag kEntryCasFlag = {"cas", "", "Only if the entry has the given -modify-index."};
constexpr Flag kEntryIndexFlag = {
    "modify-index", "index", "ModifyIndex for -cas. Default: 0, an entry that does not exist."};

struct EntryId {
  std::string text() const { return kind + "/" + name; }
  std::string path() const { return "config/" + EncodePathPart(kind) + "/" + EncodePathPart(name); }

  std::string kind, name;
};

struct EntryFile {
  EntryId id;
  std::string body;
};

// Repeated blocks become a list. Any other repeated key is refused, because it usually means that
// the file has two entries, of which only a mixture would be written.
absl::StatusOr<json> EntryToJson(const Value& value, const std::string& source) {
  if (!value.is(Value::Kind::kMap) && !value.is(Value::Kind::kList)) return ToJson(value);
  json result = value.is(Value::Kind::kMap) ? json::object() : json::array();
  for (const Value& element : value.list) {
    ASSIGN_OR_RETURN(json converted, EntryToJson(element, source));
    result.push_back(std::move(converted));
  }
  for (const Entry& entry : value.map) {
    ASSIGN_OR_RETURN(json converted, EntryToJson(entry.value, source));
    const auto [known, is_new] = result.emplace(entry.key, converted);
    if (is_new) continue;
    if (!converted.is_object() || !known->is_structured()) {
      return absl::InvalidArgumentError(
          AtPosition(source, entry.at,
                     absl::StrFormat("%s is given twice; expected it once, and one entry in a file",
                                     entry.key)));
    }
    if (known->is_object()) *known = json::array({*known});
    known->push_back(std::move(converted));
  }
  return result;
}

absl::StatusOr<EntryFile> ReadEntryFile(const std::string& path) {
  const std::string source = path == "-" ? "standard input" : path;
  ASSIGN_OR_RETURN(std::string text,
                   path == "-" ? ReadStandardInputText() : ReadTextFile(path, kConfigOctetsMax));
  EndLinesInLf(text);
  const bool is_json = absl::EndsWithIgnoreCase(path, ".json") ||
                       absl::StartsWith(absl::StripLeadingAsciiWhitespace(text), "{");
  ASSIGN_OR_RETURN(const Value tree, is_json ? ReadJson(text, source, 0)
                                             : ReadHcl(text, source, 0, Dialect::kPolicy));
  ASSIGN_OR_RETURN(const json entry, EntryToJson(tree, source));
  EntryFile file;
  RETURN_IF_ERROR(Because(source, ObjectReader(entry, "ConfigEntry")
                                      .String("Kind", file.id.kind)
                                      .String("Name", file.id.name)
                                      .IgnoreOthers()
                                      .Finish()));
  if (file.id.kind.empty() || file.id.name.empty())
    return absl::InvalidArgumentError(source + ": expected an entry with a Kind and a Name");
  file.body = entry.dump(-1, ' ', false, json::error_handler_t::replace);
  return file;
}

absl::StatusOr<std::string> RequiredEntryFlag(const ParsedFlags& parsed, std::string_view name) {
  if (!parsed.Last(name).empty()) return std::string(parsed.Last(name));
  return absl::InvalidArgumentError(absl::StrFormat("Must specify the -%s parameter", name));
}

absl::StatusOr<EntryId> ReadEntryId(const ParsedFlags& parsed) {
  EntryId id;
  ASSIGN_OR_RETURN(id.kind, RequiredEntryFlag(parsed, "kind"));
  ASSIGN_OR_RETURN(id.name, RequiredEntryFlag(parsed, "name"));
  return id;
}

absl::StatusOr<QueryPairs> ReadEntryCas(const ParsedFlags& parsed) {
  uint64_t index = 0;
  if (!absl::SimpleAtoi(std::string(parsed.Last("modify-index", "0")), &index))
    return BadFlag(parsed, "modify-index", "a non-negative number");
  if (parsed.Has("cas")) return QueryPairs{{"cas", std::to_string(index)}};
  if (index != 0) return absl::InvalidArgumentError("Cannot specify -modify-index without -cas");
  return QueryPairs();
}

// Whether the agent has made the change. It has not if `cas` did not match.
bool WasEntryChanged(const ApiReply& reply) {
  return absl::StripAsciiWhitespace(reply.body) != "false";
}

std::string HealthyOfAll(const json& row) {
  return absl::StrFormat("%d of %d", row.value("Healthy", 0), row.value("Instances", 0));
}

std::vector<std::string> TargetRow(const json& target) {
  const std::string fault = target.value("Fault", "");
  const double share = target.value("Share", 0.0), weight = target.value("Weight", 0.0);
  std::vector<std::string> notes;
  if (target.value("Failover", false))
    notes.emplace_back(share > 0 ? "failover in use" : "failover");
  if (share != weight) notes.push_back(absl::StrFormat("configured: %g%%", weight));
  if (target.value("Stale", false)) notes.emplace_back("stale data");
  if (!fault.empty()) notes.push_back(fault);
  std::vector<std::string> row = {target.value("Name", ""), absl::StrFormat("%g%%", share),
                                  fault.empty() ? HealthyOfAll(target) : "-"};
  if (!notes.empty()) row.push_back(absl::StrJoin(notes, "; "));
  return row;
}

void PrintTargets(const std::string& name, const json& targets, std::ostream& out) {
  std::vector<std::vector<std::string>> rows = {{"Target", "Share", "Healthy"}};
  bool answers = false;
  for (const json& target : targets) {
    rows.push_back(TargetRow(target));
    answers = answers || target.value("Share", 0.0) > 0;
  }
  out << "\n" << FormatTable(rows);
  if (!answers) PrintLine(out, "Warning: no healthy instance was found for ", name);
}

absl::Status ShowTargets(const ApiClient& writer, const std::string& name, std::ostream& out) {
  ApiOptions options = writer.options();
  options.stale = false;
  options.timeout = absl::Seconds(10) * TimeoutFactor();
  ASSIGN_OR_RETURN(const json shown, ApiClient(options).GetJson("ui/targets", {{"service", name}}));
  if (!shown.contains("Targets")) return absl::DataLossError("the response has no targets");
  if (!shown["Targets"].empty()) PrintTargets(name, shown["Targets"], out);
  std::vector<std::vector<std::string>> rows = {{"Subset", "Healthy", "Filter"}};
  for (const json& subset : shown.value("Subsets", json::array()))
    rows.push_back({subset.value("Name", ""), HealthyOfAll(subset), subset.value("Filter", "")});
  if (rows.size() > 1) out << "\n" << FormatTable(rows);
  return absl::OkStatus();
}

absl::StatusOr<int> WriteConfigEntry(const ApiClient& client, const ParsedFlags& parsed,
                                     const Streams& streams) {
  if (parsed.arguments.size() != 1) {
    return absl::InvalidArgumentError(
        "Must provide exactly one positional argument to specify the config entry to write");
  }
  ASSIGN_OR_RETURN(const QueryPairs query, ReadEntryCas(parsed));
  const absl::StatusOr<EntryFile> file = ReadEntryFile(parsed.arguments[0]);
  RETURN_IF_ERROR(Because("Failed to load data", file.status()));
  const EntryId& id = file->id;
  const absl::StatusOr<ApiReply> reply = client.Send("PUT", "config", query, file->body);
  RETURN_IF_ERROR(Because("Error writing config entry " + id.text(), reply.status()));
  if (!WasEntryChanged(*reply)) return absl::AbortedError("Config entry not updated: " + id.text());
  PrintLine(streams.out, "Config entry written: ", id.text());
  if (id.kind == "ingress-gateway") return kExitOk;
  streams.out.flush();
  if (const absl::Status shown = ShowTargets(client, id.name, streams.out); !shown.ok())
    PrintLine(streams.err, "The entry is stored, but its targets cannot be shown: ",
              std::string(shown.message()));
  return kExitOk;
}

absl::StatusOr<int> ReadConfigEntry(const ApiClient& client, const ParsedFlags& parsed,
                                    std::ostream& out) {
  ASSIGN_OR_RETURN(const EntryId id, ReadEntryId(parsed));
  const absl::StatusOr<ApiReply> reply = client.Get(id.path(), {{"pretty", ""}});
  RETURN_IF_ERROR(Because("Error reading config entry " + id.text(), reply.status()));
  Verbatim(out) << reply->body;
  return kExitOk;
}

absl::StatusOr<int> ListConfigEntries(const ApiClient& client, const ParsedFlags& parsed,
                                      std::ostream& out) {
  ASSIGN_OR_RETURN(const std::string kind, RequiredEntryFlag(parsed, "kind"));
  const absl::StatusOr<json> entries = client.GetJson("config/" + EncodePathPart(kind));
  RETURN_IF_ERROR(Because(absl::StrFormat("Error listing config entries for kind \"%s\"", kind),
                          entries.status()));
  if (!entries->is_array()) return BadFlag(parsed, "kind", "a kind without a name");
  for (const json& entry : *entries) PrintLine(out, entry.value("Name", ""));
  return kExitOk;
}

absl::StatusOr<EntryId> ReadEntryToDelete(const ParsedFlags& parsed) {
  const std::string path(parsed.Last("filename"));
  if (path.empty()) return ReadEntryId(parsed);
  if (!parsed.Last("kind").empty() || !parsed.Last("name").empty())
    return absl::InvalidArgumentError("-filename cannot be used with -kind or -name");
  const absl::StatusOr<EntryFile> file = ReadEntryFile(path);
  RETURN_IF_ERROR(Because("Failed to load data", file.status()));
  return file->id;
}

absl::StatusOr<int> DeleteConfigEntry(const ApiClient& client, const ParsedFlags& parsed,
                                      std::ostream& out) {
  ASSIGN_OR_RETURN(const EntryId id, ReadEntryToDelete(parsed));
  ASSIGN_OR_RETURN(const QueryPairs query, ReadEntryCas(parsed));
  if (!query.empty() && query[0].second == "0")
    return absl::InvalidArgumentError("Must specify a -modify-index greater than 0 with -cas");
  const absl::StatusOr<ApiReply> reply = client.Send("DELETE", id.path(), query);
  RETURN_IF_ERROR(Because("Error deleting config entry " + id.text(), reply.status()));
  if (!WasEntryChanged(*reply)) return absl::AbortedError("Config entry not deleted: " + id.text());
  PrintLine(out, "Config entry deleted: ", id.text());
  return kExitOk;
}

}  // namespace

int RunConfig(Arguments arguments, const Streams& streams) {
  const auto write = [&streams](const ApiClient& client, const ParsedFlags& parsed, std::ostream&) {
    return WriteConfigEntry(client, parsed, streams);
  };
  return Subcommands(
      "config",
      {{"delete", "Deletes a configuration entry",
        ApiCommand("Usage: pharos config delete [options] -kind KIND -name NAME\n"
                   "       pharos config delete [options] -filename FILE\n\n"
                   "  Deletes a configuration entry.",
                   {kEntryCasFlag,
                    {"filename", "file", "File that has the entry's kind and name."},
                    kEntryKindFlag,
                    {"modify-index", "index", "ModifyIndex for -cas."},
                    kEntryNameFlag},
                   "", DeleteConfigEntry)},
       {"list", "Lists the configuration entries of one kind",
        ApiCommand("Usage: pharos config list [options] -kind KIND\n\n"
                   "  Prints the names of the configuration entries of one kind.",
                   {kEntryKindFlag}, "", ListConfigEntries)},
       {"read", "Prints a configuration entry",
        ApiCommand("Usage: pharos config read [options] -kind KIND -name NAME\n\n"
                   "  Prints a configuration entry as JSON, which `pharos config write` accepts.",
                   {kEntryKindFlag, kEntryNameFlag}, "", ReadConfigEntry)},
       {"write", "Creates or replaces a configuration entry",
        ApiCommand("Usage: pharos config write [options] FILE\n\n"
                   "  Creates or replaces the configuration entry in FILE, which is HCL or JSON.\n"
                   "  With -, reads standard input. Then shows where the name leads: each target,\n"
                   "  its share of the lookups, and its healthy instances.",
                   {kEntryCasFlag, kEntryIndexFlag}, "", write, Operands::kAnywhere)}})(arguments,
                                                                                        streams);
}

}  // namespace pharos::agent
