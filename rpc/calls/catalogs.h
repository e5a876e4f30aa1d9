// The catalogs that gRPC reads: this datacenter's, and the cached entries of the others.
#pragma once

#include <string>
#include <string_view>
#include <tuple>

#include "absl/status/statusor.h"
#include "registry/snapshot/remote_catalogs.h"
#include "registry/snapshot/snapshot.h"
#include "registry/snapshot/topic.h"

namespace pharos::rpc {

// A topic of one datacenter's catalog.
struct Subject {
  std::string datacenter;  // Lower case; empty for the agent's own.
  registry::Topic topic;

  bool is_remote() const { return !datacenter.empty(); }

  friend bool operator==(const Subject&, const Subject&) = default;
  friend bool operator<(const Subject& a, const Subject& b) {
    return std::tie(a.datacenter, a.topic) < std::tie(b.datacenter, b.topic);
  }
};

// NotFound, with the reason UNKNOWN_DATACENTER.
absl::Status UnknownDatacenter(const std::string& datacenter);

// Borrows the catalogs.
class Catalogs {
 public:
  // Without `remote`, no other datacenter exists.
  // NOLINTNEXTLINE(google-explicit-constructor): a snapshot is the simplest set of catalogs.
  Catalogs(const registry::Snapshot& own, const registry::RemoteCatalogs* remote = nullptr)
      : own_(own), remote_(remote) {}

  const registry::Snapshot& own() const { return own_; }
  const registry::RemoteCatalogs* remote() const { return remote_; }
  // As in Subject.
  std::string SubjectDatacenter(std::string_view lower_name) const {
    return lower_name == own_.datacenter() ? "" : std::string(lower_name);
  }
  // The snapshot that has the subject. NotFound if its datacenter does not exist; Unavailable if
  // nothing has arrived from there yet.
  absl::StatusOr<const registry::Snapshot*> Find(const Subject& subject) const;
  // Whether the subject is cached from a datacenter that no longer answers.
  bool IsUnreachable(const Subject& subject) const;

 private:
  const registry::RemoteCatalogs::Datacenter* FindDatacenter(const Subject& subject) const;

  const registry::Snapshot& own_;
  const registry::RemoteCatalogs* remote_;
};

}  // namespace pharos::rpc
