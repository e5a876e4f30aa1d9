#include <vector>

#include "absl/strings/str_format.h"
#include "base/status_macros.h"
#include "base/text/url.h"
#include "cli/chart/kubernetes_api.h"
#include "cli/chart/retry.h"
#include "cli/chart/scale_down.h"
#include "cli/chart/steps.h"

namespace pharos::agent::chart {
namespace {

using nlohmann::json;

// The Services need this long to drop the pod.
constexpr absl::Duration kDrainTime = absl::Seconds(3);
// These and a leave fit into the servers' terminationGracePeriodSeconds.
constexpr absl::Duration kKubernetesPatience = absl::Seconds(20);
constexpr absl::Duration kScaleDownPatience = absl::Seconds(75);

// Zero if the StatefulSet is being deleted. A refusal is not retried, because it is usual when a
// release is uninstalled.
absl::StatusOr<int> ReadReplicas(const Release& release) {
  absl::StatusOr<json> found = ReadObject(StatefulSetOf(release));
  if (absl::IsPermissionDenied(found.status())) {
    return absl::FailedPreconditionError(absl::StrFormat(
        "stopping without leaving the cluster, as the number of servers is unknown: %s",
        found.status().message()));
  }
  RETURN_IF_ERROR(found.status());
  if (found->is_null() || (*found)["metadata"].contains("deletionTimestamp")) return 0;
  return (*found)["spec"].value("replicas", 0);
}

// With `is_stale`, only names and IDs, which a server also knows without a leader.
absl::StatusOr<std::vector<RaftPeer>> ReadPeers(const ApiClient& local, bool is_stale) {
  ASSIGN_OR_RETURN(json state, is_stale
                                   ? local.GetJson("operator/raft/configuration", {{"stale", ""}})
                                   : local.GetJson("operator/autopilot/state"));
  std::vector<RaftPeer> peers;
  for (const json& server : state["Servers"]) {
    peers.push_back({.id = server.value("ID", ""),
                     .name = server.value(is_stale ? "Node" : "Name", ""),
                     .is_voter = server.value("Status", "") != "non-voter",
                     .is_healthy = server.value("Healthy", false),
                     .has_failed = server.value("NodeStatus", "") == "failed"});
  }
  return peers;
}

// OK once this server may leave or stop.
absl::Status TakeScaleDownStep(const std::string& stateful_set, int replicas,
                               const std::string& pod, const ApiClient& local) {
  using Kind = ScaleDownStep::Kind;
  // A plain restart must not wait for a leader.
  ASSIGN_OR_RETURN(std::vector<RaftPeer> peers, ReadPeers(local, /*is_stale=*/true));
  if (NextScaleDownStep(peers, pod, stateful_set, replicas).kind == Kind::kStop) {
    return absl::OkStatus();
  }
  ASSIGN_OR_RETURN(peers, ReadPeers(local, /*is_stale=*/false));
  const ScaleDownStep step = NextScaleDownStep(peers, pod, stateful_set, replicas);
  if (step.kind == Kind::kStop || step.kind == Kind::kLeave) return absl::OkStatus();
  if (step.kind == Kind::kRemove) {
    // The gossip pool may have forgotten it.
    local.Put("agent/force-leave/" + EncodePathPart(step.peer.name)).IgnoreError();
    RETURN_IF_ERROR(local.Send("DELETE", "operator/raft/peer", {{"id", step.peer.id}}).status());
  }
  return absl::UnavailableError(absl::StrFormat(
      "the cluster has not shrunk to %d servers, because of %s", replicas, step.peer.name));
}

}  // namespace

absl::Status PrepareToStop(const Release& release, const std::string& pod, const ApiClient& local) {
  absl::SleepFor(kDrainTime);
  int replicas = 0;
  RETURN_IF_ERROR(Retry(kKubernetesPatience, [&]() -> absl::Status {
    ASSIGN_OR_RETURN(replicas, ReadReplicas(release));
    return absl::OkStatus();
  }));
  if (replicas == 0) return absl::OkStatus();
  const std::string stateful_set = release.NameOf("server");
  absl::Status status = Retry(kScaleDownPatience, [&] {
    // The operator may have raised the number again.
    replicas = ReadReplicas(release).value_or(replicas);
    const absl::Status step = TakeScaleDownStep(stateful_set, replicas, pod, local);
    // A server that remains has nothing to wait for if it cannot even see its peers.
    return absl::IsPermissionDenied(step) && !IsSurplus(pod, stateful_set, replicas)
               ? absl::FailedPreconditionError(step.message())
               : step;
  });
  if (IsSurplus(pod, stateful_set, replicas)) status.Update(local.Put("agent/leave"));
  return status;
}

absl::Status StopSync(const Release& release) {
  const ObjectName name = {"apis/apps/v1", "deployments", release.kubernetes_namespace,
                           release.NameOf("sync")};
  return Retry(kKubernetesPatience, [&]() -> absl::Status {
    ASSIGN_OR_RETURN(const json found, ReadObject(name));
    json stopped = found;
    // `kubectl apply` runs every hook at once, also one that is meant for uninstalling.
    if (!stopped["metadata"]["annotations"].contains("meta.helm.sh/release-name")) {
      return absl::FailedPreconditionError(absl::StrFormat(
          "Helm has not installed %s; expected sync.purgeOnUninstall=false", name.name));
    }
    stopped["spec"]["replicas"] = 0;
    return WriteObject(name, found, stopped);
  });
}

}  // namespace pharos::agent::chart
