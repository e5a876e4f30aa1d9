#include "cli/sync/ownership.h"

#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "base/json/json_size.h"
#include "base/status_macros.h"
#include "base/text/shell_word.h"
#include "base/text/text.h"
#include "cli/sync/json_fields.h"

namespace pharos::agent::k8s {
namespace {

constexpr char kClusterKey[] = "external-k8s-cluster", kAccountKey[] = "external-k8s-account",
               kAccountNameKey[] = "external-k8s-account-name",
               kOptionsKey[] = "external-k8s-options";
constexpr int kClaimsDepthMax = 20;

// The token is this process's own, so its signature does not matter.
Owner ServiceAccountOf(const std::string& authorization) {
  const std::vector<std::string> parts = absl::StrSplit(authorization, '.');
  std::string text;
  Owner owner;
  if (parts.size() != 3 || !absl::WebSafeBase64Unescape(parts[1], &text) ||
      MeasureJson(text).depth > kClaimsDepthMax) {
    return owner;
  }
  try {
    const Json claims = Json::parse(text);
    owner.account_name = Text(claims, "sub");
    owner.account = Text(Field(Field(claims, "kubernetes.io"), "serviceaccount"), "uid");
    // A token from a Secret.
    if (owner.account.empty()) {
      owner.account = Text(claims, "kubernetes.io/serviceaccount/service-account.uid");
    }
  } catch (const Json::exception&) {
    return {};
  }
  return owner;
}

bool HasSameName(const Owner& stored, const Owner& self) {
  return !self.account_name.empty() && self.account_name == stored.account_name;
}

absl::StatusOr<bool> IsSameCluster(const Owner& stored, const Owner& self,
                                   const Claimant& claimant) {
  if (stored.cluster.empty() && stored.account.empty()) return true;
  if (!stored.cluster.empty() && !self.cluster.empty()) {
    // The Service default/kubernetes can be created again, but a service account's UID is unique.
    return stored.cluster == self.cluster ||
           (claimant.cluster_id.empty() && stored.account == self.account &&
            HasSameName(stored, self));
  }
  if (stored.account == self.account) return true;
  // Only the instances can show that a node without an account is ours, or that this is a
  // reinstallation.
  const bool is_alike = stored.options == self.options && HasSameName(stored, self);
  if (!stored.account.empty() && !is_alike) return false;
  ASSIGN_OR_RETURN(const Overlap overlap, claimant.read_overlap());
  return 2 * overlap.identical > overlap.total;
}

absl::StatusOr<bool> IsSameRelease(const Owner& stored, const Owner& self, const Claimant& claimant,
                                   bool is_running) {
  if (stored.options == self.options) return true;
  if (!stored.options.empty()) {
    return (stored.account == self.account || HasSameName(stored, self)) &&
           (!is_running || claimant.is_in_pod);
  }
  if (!is_running) return true;
  ASSIGN_OR_RETURN(const Overlap overlap, claimant.read_overlap());
  return overlap.total == 0 || overlap.allowed > 0;
}

}  // namespace

Owner ReadOwner(const Json& meta) {
  Owner owner = {Text(meta, kClusterKey), Text(meta, kAccountKey), Text(meta, kAccountNameKey),
                 Text(meta, kOptionsKey)};
  // A stored node may have its account in place of an unknown cluster.
  if (owner.cluster == owner.account) owner.cluster.clear();
  return owner;
}

void WriteOwner(const Owner& owner, Json& meta) {
  meta[kClusterKey] = owner.cluster;
  meta[kAccountKey] = owner.account;
  meta[kAccountNameKey] = owner.account_name;
  meta[kOptionsKey] = owner.options;
}

Owner AccountOf(const net::HttpRequest& server) {
  for (const std::string& header : server.headers) {
    if (!net::HasName(header, "Authorization")) continue;
    if (Owner owner = ServiceAccountOf(header); !owner.account.empty()) return owner;
  }
  Owner owner;
  owner.account = absl::StrFormat("%016x", StableHash(server.url));
  return owner;
}

absl::StatusOr<Owner> DecideOwner(const std::string& node, const Owner& stored,
                                  const Claimant& claimant, bool is_running) {
  Owner self = claimant.self;
  if (!claimant.cluster_id.empty() && claimant.cluster_id == stored.account) {
    self.cluster = stored.cluster;
    self.account = stored.account;
  } else if (!claimant.cluster_id.empty()) {
    self.cluster = claimant.cluster_id;
  }
  const auto refusal = [&](std::string_view owner, std::string_view advice) {
    return absl::AlreadyExistsError(absl::StrFormat(
        "the node \"%s\" belongs to %s%s; give each sync its own -consul-node-name, or %s", node,
        owner, stored.account_name.empty() ? "" : " (" + stored.account_name + ")", advice));
  };
  const std::string take_over = "take the node over with -cluster-id=" +
                                ShellWord(stored.account.empty() ? stored.cluster : stored.account);
  ASSIGN_OR_RETURN(const bool is_same_cluster, IsSameCluster(stored, self, claimant));
  if (!is_same_cluster) {
    const bool is_certain = !stored.cluster.empty() && !self.cluster.empty();
    return refusal(
        is_certain ? "another Kubernetes cluster" : "another Kubernetes cluster or release",
        take_over);
  }
  ASSIGN_OR_RETURN(const bool is_same_release, IsSameRelease(stored, self, claimant, is_running));
  if (!is_same_release) {
    const bool only_runs = stored.account.empty() || stored.account == self.account;
    return refusal("a sync with other namespaces or options",
                   only_runs ? "stop that one to replace it" : take_over);
  }
  if (self.cluster.empty()) self.cluster = stored.cluster;
  return self;
}

}  // namespace pharos::agent::k8s
