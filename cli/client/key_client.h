// The key/value API as commands use it. It works with Consul too. Blocks.
#pragma once

#include <cstdint>
#include <functional>
#include <nlohmann/json_fwd.hpp>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "cli/client/api_client.h"

namespace pharos::agent {

struct KeyEntry {
  std::string key;
  std::string value = {}, session = {};
  uint64_t flags = 0, lock_index = 0, create_index = 0, modify_index = 0;
};

// From an entry of the API or of `kv export`.
std::optional<KeyEntry> ParseKeyEntry(const nlohmann::json& object);

// The path below /v1/.
std::string ExactKeyPath(std::string_view key);

struct KeyList {
  std::vector<KeyEntry> entries;  // None for a 404.
  uint64_t index = 0;
  bool is_filtered = false;  // By ACLs.
};
absl::StatusOr<KeyList> ReadKeys(const ApiClient& client, std::string_view key,
                                 const QueryPairs& query);

// The same, but `take` gets each entry or name as it arrives, and the result has none. After an
// error, they were only a part of the list.
absl::StatusOr<KeyList> StreamKeys(const ApiClient& client, std::string_view key,
                                   const QueryPairs& query,
                                   const std::function<void(KeyEntry)>& take);
absl::StatusOr<KeyList> StreamKeyNames(const ApiClient& client, std::string_view prefix,
                                       std::string_view separator,
                                       const std::function<void(const std::string&)>& take);

// A PUT or DELETE. False if its condition did not hold.
absl::StatusOr<bool> ChangeKey(const ApiClient& client, std::string_view method,
                               std::string_view key, const QueryPairs& query,
                               const std::string& value = "");

// Within the default limits of every Consul version, after base64.
inline constexpr size_t kBatchKeysMax = 64, kBatchBytesMax = size_t{256} << 10;

struct KeyOperation {
  const char* verb;
  std::string key;
  std::string value = {};
  uint64_t flags = 0, index = 0;
};
// Returns the entries of the result. Aborted if an operation has failed; nothing was changed then.
absl::StatusOr<std::vector<KeyEntry>> RunTransaction(const ApiClient& client,
                                                     std::span<const KeyOperation> operations);

// Sets values and flags, many in one transaction. `report` gets each result, and returns whether
// to continue.
void WriteKeys(const ApiClient& client, std::span<const KeyEntry> entries,
               const std::function<bool(const KeyEntry&, const absl::Status&)>& report);

}  // namespace pharos::agent
