// What `pharos import` copies, and how each kind is read and written. Both clusters are reached
// through Consul's HTTP API, so either may be Consul or Pharos.
#pragma once

#include <functional>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "cli/client/api_client.h"

namespace pharos::agent {

struct ImportItem {
  std::string content;    // Without what differs between clusters, such as indexes.
  std::string id = {};    // What its own cluster calls it, if that is not its name.
  std::string keep = {};  // Why it is neither copied nor changed; empty if it may be.
  // Only the source may change it, so it is restored if the target loses it.
  bool is_mirrored = false;
};
using ImportItems = std::map<std::string, ImportItem>;  // By name.

struct ImportChange {
  const std::string* name;
  const ImportItem* wanted;    // Null: delete it.
  const ImportItem* existing;  // Null: the target does not have it.
};
// Returns whether to continue.
using ImportReport = std::function<bool(const ImportChange&, const absl::Status&)>;

struct ImportSide {
  const ApiClient& client;
  std::string key_prefix;
  bool is_source = false, takes_agent_nodes = false, takes_external_nodes = true;
};

struct ImportKind {
  std::string_view group;  // For -only.
  std::string_view noun, plural;
  std::vector<std::string> index_paths;  // Their indexes change when an item does.
  absl::StatusOr<ImportItems> (*read)(const ImportSide&);
  void (*write)(const ApiClient&, std::span<const ImportChange>, const ImportReport&);
};

// In the order in which they must be written.
std::vector<ImportKind> ImportKinds();

// Lines such as "3 sessions", for what the cluster has that is never copied.
std::vector<std::string> ListNotImported(const ApiClient& source);

}  // namespace pharos::agent
