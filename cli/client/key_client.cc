#include "cli/client/key_client.h"

#include <nlohmann/json.hpp>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "base/status_macros.h"
#include "base/text/url.h"
#include "cli/client/json_list.h"

namespace pharos::agent {
namespace {

size_t CountBatch(std::span<const KeyEntry> entries) {
  size_t count = 0;
  for (size_t bytes = 0; count < std::min(entries.size(), kBatchKeysMax); ++count) {
    bytes += entries[count].key.size() + entries[count].value.size();
    if (bytes > kBatchBytesMax) break;
  }
  return count;
}

absl::Status WriteKeyBatch(const ApiClient& client, std::span<const KeyEntry> batch) {
  std::vector<KeyOperation> operations;
  for (const KeyEntry& entry : batch) {
    operations.push_back({"set", entry.key, entry.value, entry.flags});
  }
  return RunTransaction(client, operations).status();
}

absl::StatusOr<KeyList> StreamKeyList(const ApiClient& client, std::string_view key,
                                      const QueryPairs& query,
                                      std::function<bool(const nlohmann::json&)> take) {
  JsonListReader list(std::move(take));
  ASSIGN_OR_RETURN(const ApiReply reply,
                   client.GetOrMissing(ExactKeyPath(key), query, [&list](std::string_view piece) {
                     return list.Feed(piece);
                   }));
  if (reply.status == 200 && !list.is_complete())
    return absl::DataLossError("the response is not a list of keys, or is truncated");
  return KeyList{.entries = {}, .index = reply.index(), .is_filtered = reply.is_filtered()};
}

}  // namespace

std::optional<KeyEntry> ParseKeyEntry(const nlohmann::json& object) {
  if (!object.is_object()) return std::nullopt;
  KeyEntry entry;
  std::string encoded;
  const std::pair<std::string_view, std::string*> texts[] = {
      {"key", &entry.key}, {"value", &encoded}, {"session", &entry.session}};
  const std::pair<std::string_view, uint64_t*> numbers[] = {{"flags", &entry.flags},
                                                            {"lockindex", &entry.lock_index},
                                                            {"createindex", &entry.create_index},
                                                            {"modifyindex", &entry.modify_index}};
  for (const auto& [given, value] : object.items()) {
    if (value.is_null()) continue;
    const std::string name = absl::AsciiStrToLower(given);
    for (const auto& [field, target] : texts) {
      if (name != field) continue;
      if (!value.is_string()) return std::nullopt;
      *target = value.get<std::string>();
    }
    for (const auto& [field, target] : numbers) {
      if (name != field) continue;
      if (!value.is_number_unsigned()) return std::nullopt;
      *target = value.get<uint64_t>();
    }
  }
  if (entry.key.empty() || !absl::Base64Unescape(encoded, &entry.value)) return std::nullopt;
  return entry;
}

std::string ExactKeyPath(std::string_view key) {
  return "kv/" + absl::StrReplaceAll(EncodePathPart(key), {{"%2F", "/"}});
}

absl::StatusOr<KeyList> ReadKeys(const ApiClient& client, std::string_view key,
                                 const QueryPairs& query) {
  std::vector<KeyEntry> entries;
  ASSIGN_OR_RETURN(KeyList list, StreamKeys(client, key, query, [&entries](KeyEntry entry) {
                     entries.push_back(std::move(entry));
                   }));
  list.entries = std::move(entries);
  return list;
}

absl::StatusOr<KeyList> StreamKeys(const ApiClient& client, std::string_view key,
                                   const QueryPairs& query,
                                   const std::function<void(KeyEntry)>& take) {
  return StreamKeyList(client, key, query, [&take](const nlohmann::json& object) {
    std::optional<KeyEntry> entry = ParseKeyEntry(object);
    if (!entry) return false;
    take(*std::move(entry));
    return true;
  });
}

absl::StatusOr<KeyList> StreamKeyNames(const ApiClient& client, std::string_view prefix,
                                       std::string_view separator,
                                       const std::function<void(const std::string&)>& take) {
  return StreamKeyList(client, prefix, {{"keys", ""}, {"separator", std::string(separator)}},
                       [&take](const nlohmann::json& name) {
                         if (name.is_string()) take(name.get<std::string>());
                         return name.is_string();
                       });
}

absl::StatusOr<bool> ChangeKey(const ApiClient& client, std::string_view method,
                               std::string_view key, const QueryPairs& query,
                               const std::string& value) {
  ASSIGN_OR_RETURN(const ApiReply reply, client.Send(method, ExactKeyPath(key), query, value));
  if (reply.body.starts_with("true") || reply.body.starts_with("false"))
    return reply.body[0] == 't';
  return absl::DataLossError("the response is neither true nor false; is this an agent's address?");
}

absl::StatusOr<std::vector<KeyEntry>> RunTransaction(const ApiClient& client,
                                                     std::span<const KeyOperation> operations) {
  nlohmann::json body = nlohmann::json::array();
  for (const KeyOperation& each : operations) {
    nlohmann::json& operation =
        body.emplace_back()["KV"] = {{"Verb", each.verb}, {"Key", each.key}};
    if (!each.value.empty()) operation["Value"] = absl::Base64Escape(each.value);
    if (each.flags != 0) operation["Flags"] = each.flags;
    if (each.index != 0) operation["Index"] = each.index;
  }
  ASSIGN_OR_RETURN(const nlohmann::json reply,
                   client.SendJson("PUT", "txn", body, {{"consistent", ""}}));
  absl::Status invalid = absl::DataLossError("the response is not a transaction's result");
  if (!reply.contains("Results")) return invalid;
  std::vector<KeyEntry> entries;
  for (const nlohmann::json& result : reply["Results"]) {
    std::optional<KeyEntry> entry = ParseKeyEntry(result.contains("KV") ? result["KV"] : result);
    if (!entry) return invalid;
    entries.push_back(*std::move(entry));
  }
  return entries;
}

void WriteKeys(const ApiClient& client, std::span<const KeyEntry> entries,
               const std::function<bool(const KeyEntry&, const absl::Status&)>& report) {
  while (!entries.empty()) {
    const size_t count = CountBatch(entries);
    const std::span<const KeyEntry> batch = entries.first(std::max<size_t>(count, 1));
    entries = entries.subspan(batch.size());
    const bool is_written = count > 0 && WriteKeyBatch(client, batch).ok();
    // Otherwise one by one, which takes larger values and shows which key is refused.
    for (const KeyEntry& entry : batch) {
      const QueryPairs flags = {{"flags", absl::StrCat(entry.flags)}};
      const absl::Status status =
          is_written ? absl::OkStatus()
                     : ChangeKey(client, "PUT", entry.key, flags, entry.value).status();
      if (!report(entry, status)) return;
    }
  }
}

}  // namespace pharos::agent
