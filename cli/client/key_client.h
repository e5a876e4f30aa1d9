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

// A PUT or DELETE. False if its condition did not hold.
absl::StatusOr<bool> ChangeKey(const ApiClient& client, std::string_view method,
                               std::string_view key, const QueryPairs& query,
                               const std::string& value = "");

// Sets values and flags, many in one transaction. `report` gets each result, and returns whether
// to continue.
void WriteKeys(const ApiClient& client, std::span<const KeyEntry> entries,
               const std::function<bool(const KeyEntry&, const absl::Status&)>& report);

}  // namespace pharos::agent
