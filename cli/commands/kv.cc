// `pharos kv`: reads and writes keys.

#include <functional>
#include <iostream>
#include <iterator>
#include <nlohmann/json.hpp>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/files/file.h"
#include "base/files/text_file.h"
#include "base/status_macros.h"
#include "cli/client/api_command.h"
#include "cli/client/key_client.h"
#include "cli/client/key_export.h"
#include "cli/client/output_queue.h"

namespace pharos::agent {
namespace {

constexpr size_t kDataBytesMax = size_t{2} << 30;
constexpr Flag kCasFlag = {"cas", "", "Change the key only if it still has -modify-index."};
constexpr Flag kModifyIndexFlag = {"modify-index", "index", "The expected ModifyIndex, for -cas."};

absl::Status During(std::string_view what, const absl::Status& status) {
  return {status.code(), absl::StrFormat("%s: %s", what, std::string(status.message()))};
}

// The first argument, of at most `count_max`.
absl::StatusOr<std::string> ReadKeyArgument(const ParsedFlags& parsed, size_t count_max,
                                            bool may_be_empty) {
  if (parsed.arguments.size() > count_max) {
    return absl::InvalidArgumentError(absl::StrFormat("Too many arguments (expected %s, got %d)",
                                                      count_max == 1 ? "1" : "1 or 2",
                                                      parsed.arguments.size()));
  }
  std::string key = parsed.arguments.empty() ? "" : parsed.arguments[0];
  if (count_max == 1 && key.starts_with('/')) key.erase(0, 1);
  if (key.empty() && !may_be_empty) return absl::InvalidArgumentError("Missing KEY argument");
  return key;
}

// `@FILE`, `-` for standard input, or the data itself.
absl::StatusOr<std::string> ReadDataArgument(const std::string& given) {
  if (given == "-") return std::string(std::istreambuf_iterator<char>(std::cin), {});
  if (!given.starts_with('@')) return given;
  absl::StatusOr<std::string> data = ReadFile(given.substr(1), kDataBytesMax);
  return data.ok() ? std::move(data) : During("Failed to read file", data.status());
}

absl::Status AddCas(const ParsedFlags& parsed, QueryPairs& query) {
  const std::string_view index = parsed.Last("modify-index");
  if (parsed.Has("cas") && index.empty()) {
    return absl::InvalidArgumentError("Must specify -modify-index with -cas!");
  }
  if (!parsed.Has("cas") && !index.empty() && index != "0") {
    return absl::InvalidArgumentError("Cannot specify -modify-index without -cas!");
  }
  if (parsed.Has("cas")) query.emplace_back("cas", index);
  return absl::OkStatus();
}

void PrintEntry(const KeyEntry& entry, const ParsedFlags& parsed, std::ostream& out) {
  const std::string value = parsed.Has("base64") ? absl::Base64Escape(entry.value) : entry.value;
  if (!parsed.Has("detailed")) {
    Verbatim(out) << (parsed.Has("recurse") ? WithinLine(out, entry.key) + ":" : "") << value
                  << "\n";
    return;
  }
  const std::pair<const char*, std::string> rows[] = {
      {"CreateIndex", absl::StrCat(entry.create_index)},
      {"Flags", absl::StrCat(entry.flags)},
      {"Key", WithinLine(out, entry.key)},
      {"LockIndex", absl::StrCat(entry.lock_index)},
      {"ModifyIndex", absl::StrCat(entry.modify_index)},
      {"Session", entry.session.empty() ? "-" : entry.session},
      {"Value", value}};
  for (const auto& [name, text] : rows) Verbatim(out) << absl::StrFormat("%-17s%s\n", name, text);
}

void WarnOfHiddenKeys(bool is_filtered, std::ostream& err) {
  if (is_filtered) err << "Warning: keys that the token may not read are left out\n";
}

absl::StatusOr<int> PrintKeyNames(const ApiClient& client, const std::string& prefix,
                                  std::string_view separator, const Streams& streams) {
  OutputQueue output;
  const auto print = [&](const std::string& name) {
    output.Add(name.size(), [&streams, name] { PrintLine(streams.out, name); });
  };
  ASSIGN_OR_RETURN(const KeyList found, StreamKeyNames(client, prefix, separator, print));
  output.Finish();
  WarnOfHiddenKeys(found.is_filtered, streams.err);
  return kExitOk;
}

absl::StatusOr<KeyList> PrintKeys(const ApiClient& client, const std::string& key,
                                  const QueryPairs& query,
                                  const std::function<void(const KeyEntry&)>& print) {
  OutputQueue output;
  return StreamKeys(client, key, query, [&](const KeyEntry& entry) {
    output.Add(entry.key.size() + entry.value.size(), [&print, entry] { print(entry); });
  });
}

absl::StatusOr<int> GetKey(const ApiClient& client, const ParsedFlags& parsed,
                           const Streams& streams) {
  const bool recurse = parsed.Has("recurse");
  ASSIGN_OR_RETURN(const std::string key,
                   ReadKeyArgument(parsed, 1, recurse || parsed.Has("keys")));
  if (parsed.Has("keys")) return PrintKeyNames(client, key, parsed.Last("separator", "/"), streams);
  bool has_entries = false;
  const auto print = [&](const KeyEntry& entry) {
    if (std::exchange(has_entries, true) && parsed.Has("detailed")) streams.out << "\n";
    PrintEntry(entry, parsed, streams.out);
  };
  const QueryPairs query = recurse ? QueryPairs{{"recurse", ""}} : QueryPairs();
  ASSIGN_OR_RETURN(const KeyList found, PrintKeys(client, key, query, print));
  if (!recurse && !has_entries) return absl::NotFoundError("No key exists at: " + key);
  WarnOfHiddenKeys(found.is_filtered, streams.err);
  return kExitOk;
}

absl::StatusOr<std::string> ReadValue(const ParsedFlags& parsed) {
  ASSIGN_OR_RETURN(std::string data,
                   ReadDataArgument(parsed.arguments.size() == 2 ? parsed.arguments[1] : ""));
  if (!parsed.Has("base64")) return data;
  std::string decoded;
  if (absl::Base64Unescape(data, &decoded)) return decoded;
  return absl::InvalidArgumentError("Cannot base 64 decode data");
}

absl::StatusOr<int> PutKey(const ApiClient& client, const ParsedFlags& parsed, std::ostream& out) {
  ASSIGN_OR_RETURN(const std::string key, ReadKeyArgument(parsed, 2, false));
  if (key.starts_with('/')) {
    return absl::InvalidArgumentError(
        "Failed writing data: Invalid key. Key must not begin with a '/': " + key);
  }
  ASSIGN_OR_RETURN(const std::string value, ReadValue(parsed));
  QueryPairs query = {{"flags", std::string(parsed.Last("flags", "0"))}};
  RETURN_IF_ERROR(AddCas(parsed, query));
  std::string success = "Data written to", failure = "Did not write to " + key + ": CAS failed";
  for (const std::string verb : {"acquire", "release"}) {
    if (!parsed.Has(verb)) continue;
    if (parsed.Last("session").empty()) {
      return absl::InvalidArgumentError("Missing -session (required with -acquire and -release)");
    }
    query.emplace_back(verb, parsed.Last("session"));
    success = "Lock " + verb + "d on";
    failure = "Did not " + verb + " lock";
  }
  const absl::StatusOr<bool> done = ChangeKey(client, "PUT", key, query, value);
  if (!done.ok()) return During("Failed writing data", done.status());
  if (!*done) return absl::AbortedError(failure);
  out << "Success! " << success << ": " << key << "\n";
  return kExitOk;
}

absl::StatusOr<int> DeleteKey(const ApiClient& client, const ParsedFlags& parsed,
                              std::ostream& out) {
  const bool recurse = parsed.Has("recurse");
  ASSIGN_OR_RETURN(const std::string key, ReadKeyArgument(parsed, 1, recurse));
  if (recurse && parsed.Has("cas")) {
    return absl::InvalidArgumentError("Cannot specify both -cas and -recurse!");
  }
  QueryPairs query;
  RETURN_IF_ERROR(AddCas(parsed, query));
  if (recurse) query.emplace_back("recurse", "");
  const std::string failure = (recurse ? "Did not delete prefix " : "Did not delete key ") + key;
  const absl::StatusOr<bool> done = ChangeKey(client, "DELETE", key, query);
  if (!done.ok()) return During(failure, done.status());
  if (!*done) return absl::AbortedError(failure + ": CAS failed");
  out << "Success! Deleted " << (recurse ? "keys with prefix: " : "key: ") << key << "\n";
  return kExitOk;
}

// Whether an empty list may be the work of ACLs. A caller without a token is not told that keys are
// hidden, so this asks for the permission.
absl::StatusOr<bool> MayHideKeys(const ApiClient& client, const std::string& prefix,
                                 const KeyList& found) {
  if (found.is_filtered || !client.options().token.empty()) return found.is_filtered;
  const absl::StatusOr<bool> is_allowed = client.IsAllowed("read", "key", prefix);
  if (absl::IsUnauthenticated(is_allowed.status())) return false;  // Consul without ACLs.
  if (!is_allowed.ok()) return During("Cannot tell whether ACLs hide keys", is_allowed.status());
  return !*is_allowed;
}

absl::StatusOr<int> ExportKeys(const ApiClient& client, const ParsedFlags& parsed,
                               const Streams& streams) {
  ASSIGN_OR_RETURN(const std::string prefix, ReadKeyArgument(parsed, 1, true));
  bool has_entries = false;
  const auto print = [&](const KeyEntry& entry) {
    Verbatim(streams.out) << absl::StrFormat(
        "%s\t{\n\t\t\"key\": %s,\n\t\t\"flags\": %d,\n\t\t\"value\": \"%s\"\n\t}",
        std::exchange(has_entries, true) ? ",\n" : "[\n", nlohmann::json(entry.key).dump(),
        entry.flags, absl::Base64Escape(entry.value));
  };
  // After an error the list stays open, so that `kv import` rejects it.
  ASSIGN_OR_RETURN(const KeyList found, PrintKeys(client, prefix, {{"recurse", ""}}, print));
  if (!has_entries) {
    ASSIGN_OR_RETURN(const bool may_hide, MayHideKeys(client, prefix, found));
    if (may_hide) {
      return absl::PermissionDeniedError(
          "no keys are readable; give a token with key:read for this prefix");
    }
  }
  streams.out << (has_entries ? "\n]\n" : "[]\n");
  WarnOfHiddenKeys(found.is_filtered, streams.err);
  return kExitOk;
}

absl::StatusOr<int> ImportKeys(const ApiClient& client, const ParsedFlags& parsed,
                               std::ostream& out) {
  if (parsed.arguments.size() != 1) {
    return absl::InvalidArgumentError(
        parsed.arguments.empty()
            ? "Missing DATA argument"
            : absl::StrFormat("Too many arguments (expected 1, got %d)", parsed.arguments.size()));
  }
  const std::string& given = parsed.arguments[0];
  ASSIGN_OR_RETURN(std::string data, ReadDataArgument(given));
  const std::string name = given.starts_with('@') ? given.substr(1)
                           : given == "-"         ? "standard input"
                                                  : "DATA";
  ASSIGN_OR_RETURN(data, DecodeText(std::move(data), name));
  // All are checked before the first is written.
  ASSIGN_OR_RETURN(std::vector<KeyEntry> entries, ParseKeyExport(std::move(data)));
  std::string prefix(parsed.Last("prefix"));
  if (!prefix.empty() && !prefix.ends_with('/')) prefix += '/';
  for (KeyEntry& entry : entries) entry.key.insert(0, prefix);
  absl::Status first_error;
  WriteKeys(client, entries, [&](const KeyEntry& entry, const absl::Status& status) {
    if (status.ok()) PrintLine(out, "Imported: ", entry.key);
    if (!status.ok()) first_error = During("Failed writing data for key " + entry.key, status);
    return status.ok();
  });
  RETURN_IF_ERROR(first_error);
  return kExitOk;
}

int RunKvGet(Arguments arguments, const Streams& streams) {
  return RunApiCommand(
      "Usage: pharos kv get [options] KEY\n\n  Prints the value of KEY.",
      {{"base64", "", "Encode values in base64."},
       {"detailed", "", "Also print the flags, the indexes and the session."},
       {"keys", "", "Print only the names that begin with KEY, cut at -separator."},
       {"recurse", "", "Print all keys that begin with KEY, as KEY:VALUE."},
       {"separator", "text", "Where -keys cuts names. Default: /."}},
      "Error!", arguments, streams,
      [&streams](const ApiClient& client, const ParsedFlags& parsed, std::ostream&) {
        return GetKey(client, parsed, streams);
      },
      Operands::kAnywhere);
}

int RunKvExport(Arguments arguments, const Streams& streams) {
  return RunApiCommand(
      "Usage: pharos kv export [options] [PREFIX]\n\n"
      "  Prints the keys that begin with PREFIX as JSON, for `pharos kv import`.",
      {}, "Error!", arguments, streams,
      [&streams](const ApiClient& client, const ParsedFlags& parsed, std::ostream&) {
        return ExportKeys(client, parsed, streams);
      },
      Operands::kAnywhere);
}

}  // namespace

int RunKv(Arguments arguments, const Streams& streams) {
  return Subcommands(
      "kv",
      {{"delete", "Deletes a key, or all keys with a prefix",
        ApiCommand(
            "Usage: pharos kv delete [options] KEY\n\n  Deletes KEY.",
            {kCasFlag, kModifyIndexFlag, {"recurse", "", "Delete all keys that begin with KEY."}},
            "Error!", DeleteKey, Operands::kAnywhere)},
       {"export", "Prints keys as JSON", RunKvExport},
       {"get", "Prints a value, or lists keys", RunKvGet},
       {"import", "Writes keys from JSON",
        ApiCommand(
            "Usage: pharos kv import [options] DATA\n\n"
            "  Writes the keys that `pharos kv export` printed. DATA is the JSON text, @FILE,\n"
            "  or - for standard input. Other keys are not deleted.",
            {{"prefix", "folder", "Put the keys below this folder."}}, "Error!", ImportKeys,
            Operands::kAnywhere)},
       // A value may begin with a dash, so the options end at the key.
       {"put", "Writes a key",
        ApiCommand("Usage: pharos kv put [options] KEY [DATA]\n\n"
                   "  Writes DATA to KEY. DATA is the value, @FILE, or - for standard input.",
                   {{"acquire", "", "Lock the key for -session."},
                    {"base64", "", "Decode DATA from base64."},
                    kCasFlag,
                    {"flags", "number", "An unsigned number to store with the value."},
                    kModifyIndexFlag,
                    {"release", "", "Release the lock that -session holds."},
                    {"session", "id", "The session for -acquire and -release."}},
                   "Error!", PutKey, Operands::kCommand)}})(arguments, streams);
}

}  // namespace pharos::agent
