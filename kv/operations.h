// The operations of a transaction that only read, and what is known of an operation without running
// it. Any thread. Error texts are Consul's, as clients match on them.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "kv/records.h"
#include "kv/store.h"
#include "proto/catalog.pb.h"
#include "proto/kv.pb.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::kv {

struct Failure {
  std::string what;
  bool is_conflict = false;  // As in v1::Result::Error.
};
using Outcome = std::optional<Failure>;  // nullopt: it succeeded.

void AddError(int operation, const Failure& failure, v1::Result& result);
// In double quotes, for an error text.
std::string Quote(std::string_view text);

bool IsRead(const v1::Operation& operation);
// False if a newer version has added something to it.
bool IsKnown(const v1::Request& request);

// Runs an operation that IsRead, and adds its records to `records` unless that is null.
Outcome Read(const Store& store, const registry::Snapshot& catalog, const v1::Operation& operation,
             Records* records);

// For a write to a node, service or check: why it cannot be made, and the command that makes it.
Outcome CheckCatalogWrite(const registry::Snapshot& catalog, const v1::Operation& operation);
catalog::v1::Command CommandFor(const v1::Operation& operation);
// Runs any operation on a node, service or check as a read.
Outcome ReadCatalogRecord(const registry::Snapshot& catalog, const v1::Operation& operation,
                          Records* records);

// The checks of type `session` on the session's node whose Definition has its name as SessionName.
std::vector<const registry::HealthCheck*> SessionChecks(const registry::Snapshot& catalog,
                                                        const v1::Session& session);
// Why the session's node and checks do not allow it; nullopt if they do.
std::optional<std::string> WhyInvalid(const registry::Snapshot& catalog,
                                      const v1::Session& session);

// Decides which requests may share one entry of the log, and so one index. Once a transaction has
// returned a key's index, a later change of that key needs a higher one, or a `cas` would miss it.
class SharedIndex {
 public:
  // False if the request must go into the next entry.
  bool Add(const v1::Request& request);

 private:
  absl::flat_hash_set<std::string> returned_;
  bool returned_others_ = false;  // Whole trees, or records of the catalog.
};

}  // namespace pharos::kv
