// What was registered at this agent by request, kept in its data directory over restarts: a file
// for each registration, and one for what each TTL check was last told.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "base/data_file.h"
#include "registry/types.h"

namespace pharos::agent {

// A lease survives the process alone: its holder's connection is lost with the machine.
enum class Kept { kService, kCheck, kMaintenance, kLease };

struct KeptRegistration {
  std::string id;    // Of a maintenance, the service's; empty for the node's.
  std::string body;  // As it was requested: JSON, or of a maintenance its reason.
};

struct KeptTtl {
  registry::Health status = registry::Health::kCritical;
  std::string output;
  absl::Time deadline;
};

// One thread.
class Store {
 public:
  // An empty path keeps nothing (-dev).
  explicit Store(std::string data_dir) : data_dir_(std::move(data_dir)) {}

  // Durable when it returns, but for leases.
  absl::Status Put(Kept kept, const std::string& id, std::string_view body);
  absl::Status Remove(Kept kept, const std::string& id) { return RemoveFile(kept, FileName(id)); }
  absl::Status RemoveFile(Kept kept, const std::string& name);
  // nullopt: none is kept, or it cannot be read.
  std::optional<KeptRegistration> Find(Kept kept, const std::string& id) const;
  // Everything of a kind, by id. Files that are damaged beyond repair are logged and left where
  // they are, and their names are added to `damaged`.
  std::vector<KeptRegistration> Load(Kept kept, std::set<std::string>* damaged = nullptr) const;
  // The name is a hash of the ID, so it still identifies a damaged file.
  static std::string FileName(const std::string& id);
  DataFile File(Kept kept, const std::string& name) const;

  // Survives the process, but perhaps not the machine: a check is told again within its TTL.
  void PutTtl(const std::string& id, const KeptTtl& ttl);
  void RemoveTtl(const std::string& id);
  // nullopt: nothing is known, or it cannot be read.
  std::optional<KeptTtl> LoadTtl(const std::string& id) const;

 private:
  // Shown by `pharos status` until the registration is replaced or removed.
  static void ReportLoss(Kept kept, const std::string& name, const absl::Status& status);

  DataFile TtlFile(const std::string& id) const;

  std::string data_dir_;
  bool ttl_fails_ = false;  // Which the log has been told.
};

}  // namespace pharos::agent
