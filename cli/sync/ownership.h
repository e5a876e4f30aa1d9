// Which sync a catalog node belongs to. A node has one owner, because a second cluster cannot be
// told from a rebuilt one, whose predecessor's instances must go. No I/O.
#pragma once

#include <cstddef>
#include <functional>
#include <nlohmann/json_fwd.hpp>
#include <string>

#include "absl/status/statusor.h"
#include "net/http/http_request.h"

namespace pharos::agent::k8s {

// Stored in the node's metadata. A field is empty if it is unknown; a node may have only `cluster`.
struct Owner {
  std::string cluster;  // -cluster-id, or the UID of the Service default/kubernetes.
  // The service account's UID and name. For another user, a hash of the server's URL and no name.
  std::string account, account_name;
  std::string options;  // MappingOptions::Fingerprint.
  bool operator==(const Owner&) const = default;
};

// Both throw nlohmann::json::exception if `meta` is malformed.
Owner ReadOwner(const nlohmann::json& meta);
void WriteOwner(const Owner& owner, nlohmann::json& meta);

// The account of a request that net::FindKubernetesServer has returned.
Owner AccountOf(const net::HttpRequest& server);

// Of the instances that syncs have registered on the node, how many are in a namespace that this
// one allows, and how many it would write exactly so.
struct Overlap {
  size_t total = 0, allowed = 0, identical = 0;
};

struct Claimant {
  Owner self;
  std::string cluster_id;  // The flag, if it is given.
  // A rolling update runs the pods of one account side by side with different options.
  bool is_in_pod = false;
  std::function<absl::StatusOr<Overlap>()> read_overlap;  // Called only if the owners leave doubt.
};

// What the node's owner becomes if `claimant` writes to it. AlreadyExists, with the flags that
// help, if it belongs to another cluster or release. `is_running`: another process has the lock.
absl::StatusOr<Owner> DecideOwner(const std::string& node, const Owner& stored,
                                  const Claimant& claimant, bool is_running);

}  // namespace pharos::agent::k8s
