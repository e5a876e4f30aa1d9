// Reads and writes the sync's node in the catalog. One thread; blocks.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "cli/client/api_client.h"
#include "cli/sync/difference.h"
#include "cli/sync/ownership.h"

namespace pharos::agent::k8s {

// The node's record, or null if there is none. AlreadyExists if it is an agent's node.
absl::StatusOr<nlohmann::json> ReadSyncNode(const ApiClient& client, const std::string& node);

// Creates the node if `before`, the result of ReadSyncNode, is null, and stores its owner. Fails if
// the node has changed since.
absl::Status WriteSyncNode(const ApiClient& client, const std::string& node,
                           const nlohmann::json& before, const Owner& owner);

absl::StatusOr<NodeContents> ReadNodeContents(const ApiClient& client, const std::string& node);

class CatalogWriter {
 public:
  using Source = std::function<absl::StatusOr<Registration>(const std::string& key)>;
  struct Counters {
    uint64_t transactions = 0, changes = 0, repairs = 0;
  };

  // Each transaction starts with the operation `fence`. `client` and `counters` are borrowed.
  CatalogWriter(const ApiClient& client, std::string node, std::string fence, Counters& counters)
      : client_(client), node_(std::move(node)), fence_(std::move(fence)), counters_(counters) {}

  // Reads the node, and then is Update for `keys` and for all that is registered. It must be the
  // first call, and the next one after an error.
  absl::Status Reconcile(std::set<std::string> keys, const Source& source);
  // Writes the differences of these Services, deregistrations last. A Service that is unknown or
  // refused does not affect the others; see failures(). Aborted if the fence fails.
  absl::Status Update(const std::set<std::string>& keys, const Source& source);

  const std::map<std::string, std::string>& failures() const { return failures_.current; }
  size_t instance_count() const { return instance_count_; }
  bool has_foreign() const { return contents_.has_foreign; }

 private:
  struct Write {
    std::string key;
    Change change;
    std::string operations;  // Each follows a comma.
  };
  // A message for each Service, which is logged when it changes.
  struct Messages {
    void Set(const std::string& key, const std::string& message);
    void Reset(const std::string& key);

    const char* heading;
    std::map<std::string, std::string> current{}, previous{};
  };

  absl::Status Read();
  absl::Status Add(const std::string& key, Change change, const Registration& wanted);
  absl::Status Flush();
  // InvalidArgument if the servers refuse an operation.
  absl::Status Commit(const std::vector<Write>& writes);

  const ApiClient& client_;
  const std::string node_, fence_;
  Counters& counters_;
  NodeContents contents_;
  std::set<std::string> excluded_;  // The failures that must not have instances.
  bool is_known_ = false;           // Whether `contents_` should equal the catalog.
  size_t instance_count_ = 0;
  std::vector<Write> batch_;
  size_t batch_operations_ = 0, batch_bytes_ = 0;
  Messages failures_{"Service not synced"}, warnings_{"Service has a problem"};
};

}  // namespace pharos::agent::k8s
