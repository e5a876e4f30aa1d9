// What the catalog holds, and the transaction operations that make it equal a Registration. No I/O.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "cli/sync/mapping.h"

namespace pharos::agent::k8s {

// A registered instance.
struct Record {
  std::string name;
  uint64_t fingerprint = 0;  // Of the other fields, except the check.
  Readiness readiness = Readiness::kNoCheck;
  bool operator==(const Record&) const = default;
};
using Records = std::map<std::string, Record>;  // By ID.

struct NodeContents {
  std::map<std::string, Records> services;  // By the key of the Kubernetes Service.
  bool has_foreign = false;                 // Instances that no sync has registered.
};

// From the bodies of /v1/catalog/node-services/NODE and /v1/health/node/NODE. DataLoss if they are
// malformed.
absl::StatusOr<NodeContents> ParseNodeContents(std::string_view services, std::string_view checks);

struct Change {
  std::string id;
  std::optional<Record> before, after;  // At least one is set.
};

std::vector<Change> Difference(const Registration& wanted, const Records& registered);

// One or two operations for /v1/txn, which belong in the same transaction.
std::vector<std::string> OperationsFor(const Change& change, const Registration& wanted,
                                       const std::string& node);

}  // namespace pharos::agent::k8s
