#include "cli/sync/syncer.h"

#include <algorithm>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_format.h"
#include "base/status_macros.h"
#include "cli/sync/json_fields.h"
#include "net/discover/kubeconfig.h"
#include "net/discover/request.h"

namespace pharos::agent::k8s {
namespace {

constexpr absl::Duration kAgentTimeout = absl::Seconds(30), kResignTimeout = absl::Seconds(3);
constexpr absl::Duration kSyncPoll = absl::Milliseconds(500);
// Then the writer resigns, in case a standby can reach Kubernetes.
constexpr absl::Duration kWriterStaleMax = absl::Seconds(30);
// Long enough for a pod's grace period, and then for the session of a killed sync to expire.
constexpr absl::Duration kPurgeWait = absl::Minutes(1);

ApiClient Connect(ApiOptions options, absl::Duration timeout, const std::stop_token& stop = {}) {
  options.stale = false;
  options.timeout = timeout;
  options.reuses_connection = true;
  options.is_cancelled = [stop] { return stop.stop_requested(); };
  return ApiClient(std::move(options));
}

absl::StatusOr<Claimant> Identify(const SyncOptions& options, const net::StillWanted& wanted) {
  ASSIGN_OR_RETURN(const net::HttpRequest server,
                   net::FindKubernetesServer(options.kubeconfig, wanted));
  Claimant claimant;
  claimant.self = AccountOf(server);
  claimant.self.options = options.mapping.Fingerprint();
  claimant.cluster_id = options.cluster_id;
  claimant.is_in_pod = net::IsInPod();
  if (!options.cluster_id.empty()) return claimant;
  const absl::StatusOr<std::string> uid = ReadClusterUid(server, wanted);
  if (!uid.ok()) {
    return absl::UnavailableError(
        absl::StrFormat("identifying the Kubernetes cluster, as -cluster-id is not set: %s",
                        uid.status().message()));
  }
  claimant.self.cluster = *uid;
  return claimant;
}

// Without a `mirror`, no instance counts as identical.
absl::StatusOr<Overlap> CountOverlap(const ApiClient& client, const SyncOptions& options,
                                     const Mirror* mirror) {
  ASSIGN_OR_RETURN(const NodeContents contents, ReadNodeContents(client, options.node));
  Overlap overlap;
  for (const auto& [key, records] : contents.services) {
    if (key.empty()) continue;
    overlap.total += records.size();
    if (!options.mapping.Allows(key)) continue;
    overlap.allowed += records.size();
    if (mirror == nullptr) continue;
    overlap.identical += records.size();
    for (const Change& change : Difference(mirror->Map(key).value_or(Registration()), records)) {
      const bool is_same =
          change.after && change.before && change.after->fingerprint == change.before->fingerprint;
      if (change.before && !is_same) --overlap.identical;
    }
  }
  return overlap;
}

// Without the Kubernetes cluster and -cluster-id, the node's name alone says what to purge.
absl::StatusOr<std::optional<Claimant>> IdentifyForPurge(const ApiClient& client,
                                                         const SyncOptions& options) {
  const absl::StatusOr<Claimant> found = Identify(options, [] { return true; });
  // The cluster may have been deleted, unless this runs in it.
  if (net::IsInPod()) RETURN_IF_ERROR(found.status());
  if (!found.ok() && options.cluster_id.empty()) return std::nullopt;
  Claimant claimant = found.value_or(Claimant());
  claimant.self.options = options.mapping.Fingerprint();
  claimant.cluster_id = options.cluster_id;
  claimant.read_overlap = [&client, &options] { return CountOverlap(client, options, nullptr); };
  return claimant;
}

absl::Status CheckMayPurge(const SyncOptions& options, const Owner& stored, Claimant claimant,
                           bool is_running) {
  const bool allows_all = options.mapping.allowed.contains("*");
  // An operator need not repeat the options, or have the account, of a sync of the same cluster.
  if (allows_all && claimant.self.account_name.empty()) claimant.self.options = stored.options;
  // Other namespaces are not this sync's to purge, even while theirs is stopped.
  RETURN_IF_ERROR(DecideOwner(options.node, stored, claimant, is_running || !allows_all).status());
  const bool is_other_release = !claimant.self.account_name.empty() &&
                                !stored.account_name.empty() &&
                                claimant.self.account_name != stored.account_name;
  if (!is_running || !is_other_release) return absl::OkStatus();
  return absl::AlreadyExistsError(
      absl::StrFormat("the node \"%s\" is in use by %s", options.node, stored.account_name));
}

// A node that the token may not read looks absent, but a write is refused.
absl::Status CheckMayWriteNode(const ApiClient& client, const std::string& node) {
  Json operations;
  operations[0]["Node"] = {{"Verb", "delete-cas"}, {"Node", {{"Node", node}}}};
  ASSIGN_OR_RETURN(const ApiReply reply, client.Ask("PUT", "txn", {}, operations.dump()));
  if (reply.status != 403 && reply.body.find("Permission denied") == std::string::npos) {
    return absl::OkStatus();
  }
  return absl::PermissionDeniedError(absl::StrFormat("the token lacks node:write on \"%s\"", node));
}

// Returns the node's record once it has the lock, or null if there is no such node.
absl::StatusOr<Json> LockForPurge(const ApiClient& client, const SyncOptions& options,
                                  Election& election) {
  absl::StatusOr<Json> first = ReadSyncNode(client, options.node);
  // An agent's node is a mistake in the flags.
  if (absl::IsAlreadyExists(first.status())) {
    return absl::InvalidArgumentError(first.status().message());
  }
  ASSIGN_OR_RETURN(Json record, std::move(first));
  if (record.is_null()) return record;
  ASSIGN_OR_RETURN(const std::optional<Claimant> claimant, IdentifyForPurge(client, options));
  const absl::Duration deadline = SinceBoot() + kPurgeWait;
  for (bool has_won = false; !record.is_null();) {
    ASSIGN_OR_RETURN(const bool is_taken, election.IsTaken(client));
    if (claimant) {
      RETURN_IF_ERROR(
          CheckMayPurge(options, ReadOwner(Field(record, "Meta")), *claimant, is_taken));
    }
    if (has_won) break;
    // A standby would register everything again.
    ASSIGN_OR_RETURN(const bool has_rivals, election.HasRivals(client));
    if (!has_rivals && !is_taken) {
      RETURN_IF_ERROR(election.Enter(client));
      ASSIGN_OR_RETURN(has_won, election.TryToWin(client));
    }
    if (!has_won && SinceBoot() > deadline) {
      return absl::FailedPreconditionError(
          absl::StrFormat("a sync is writing to the node \"%s\"; stop it first", options.node));
    }
    if (!has_won) {
      RETURN_IF_ERROR(election.Resign(client));
      Pause({}, kSyncPoll);
    }
    ASSIGN_OR_RETURN(record, ReadSyncNode(client, options.node));
  }
  return record;
}

}  // namespace

Syncer::Syncer(SyncOptions options)
    : options_(std::move(options)),
      mirror_(options_.kubeconfig, options_.mapping),
      election_(options_.node) {}

absl::Status Syncer::Run(const std::stop_token& stop) {
  absl::Status status;
  while (!stop.stop_requested() && !absl::IsAlreadyExists(status)) {
    if (!mirror_.AwaitCurrent(stop, kSyncPoll)) continue;
    status = RunElection(stop);
    has_fresh_lists_ = false;
    mirror_.IgnoreChanges();
    Report(status.ok() ? absl::UnavailableError("stopping") : status);
    // If this fails, the session expires.
    if (const absl::StatusOr<ApiOptions> api = options_.read_api_options(); api.ok()) {
      election_.Resign(Connect(*api, kResignTimeout)).IgnoreError();
    }
    if (stop.stop_requested() || absl::IsAlreadyExists(status)) break;
    backoff_.Log("Syncing", status);
    backoff_.Wait(stop);
  }
  return absl::IsAlreadyExists(status) ? status : absl::OkStatus();
}

absl::StatusOr<Overlap> Syncer::ReadOverlap(const ApiClient& client) {
  if (!overlap_) {
    ASSIGN_OR_RETURN(overlap_, CountOverlap(client, options_, &mirror_));
  }
  return *overlap_;
}

absl::Status Syncer::Claim(const ApiClient& client) {
  if (!claimant_) {
    const auto wanted = [&client] { return !client.options().is_cancelled(); };
    ASSIGN_OR_RETURN(claimant_, Identify(options_, wanted));
  }
  Claimant claimant = *claimant_;
  claimant.read_overlap = [&] { return ReadOverlap(client); };
  // In this order, as a writer stores its owner before it takes the lock.
  ASSIGN_OR_RETURN(const bool is_taken, election_.IsTaken(client));
  ASSIGN_OR_RETURN(const Json record, ReadSyncNode(client, options_.node));
  const Owner stored = ReadOwner(Field(record, "Meta"));
  ASSIGN_OR_RETURN(const Owner owner, DecideOwner(options_.node, stored, claimant, is_taken));
  if (is_taken) return absl::OkStatus();
  RETURN_IF_ERROR(WriteSyncNode(client, options_.node, record, owner));
  overlap_.reset();
  return absl::OkStatus();
}

absl::Status Syncer::RunElection(const std::stop_token& stop) {
  ASSIGN_OR_RETURN(ApiOptions api, options_.read_api_options());
  const ApiClient client = Connect(std::move(api), kAgentTimeout, stop);
  RETURN_IF_ERROR(Claim(client));
  RETURN_IF_ERROR(election_.Enter(client));
  for (bool is_first = true;; is_first = false) {
    ASSIGN_OR_RETURN(const bool has_won, election_.TryToWin(client));
    if (has_won) break;
    if (is_first)
      PHAROS_LOG(kInfo, "sync", "Standing by for another writer: node=%s", options_.node);
    has_fresh_lists_ = false;
    RETURN_IF_ERROR(Claim(client));
    Report(absl::OkStatus());
    if (!Pause(stop, absl::Milliseconds(100))) return absl::OkStatus();
  }
  PHAROS_LOG(kInfo, "sync", "Elected as the writer: node=%s", options_.node);
  // A watch that has silently stalled may know less than the previous writer did.
  if (!has_fresh_lists_) mirror_.Refresh();
  return Lead(client, stop);
}

absl::Status Syncer::Lead(const ApiClient& client, const std::stop_token& stop) {
  CatalogWriter writer(client, options_.node, election_.Fence(), counters_);
  const CatalogWriter::Source source = [this](const std::string& key) { return mirror_.Map(key); };
  const absl::Duration elected = SinceBoot();
  bool is_in_sync = false;
  absl::Duration reconcile_at;
  while (!stop.stop_requested()) {
    const absl::Status session = election_.status();
    if (absl::IsAborted(session) || absl::IsPermissionDenied(session)) return election_.status();
    if (!session.ok()) backoff_.Log("Renewing the session", session);
    const Mirror::State state = mirror_.state();
    // A first list may take longer.
    if (state.stale_for > kWriterStaleMax && SinceBoot() - elected > 2 * kWriterStaleMax) {
      return state.status;
    }
    absl::Status status;
    if (state.status.ok() && (!is_in_sync || SinceBoot() >= reconcile_at)) {
      status = Claim(client);
      if (status.ok()) status = writer.Reconcile(mirror_.TrackChanges(), source);
      reconcile_at = SinceBoot() + options_.reconcile_interval;
      if (status.ok() && !is_in_sync) {
        PHAROS_LOG(kInfo, "sync", "Reconciled: instances=%d failed_services=%d",
                   writer.instance_count(), writer.failures().size());
      }
    } else if (is_in_sync) {
      status = writer.Update(mirror_.AwaitChanges(stop, kSyncPoll), source);
    } else {
      mirror_.AwaitCurrent(stop, kSyncPoll);
      continue;
    }
    if (absl::IsAborted(status) || absl::IsPermissionDenied(status) ||
        absl::IsAlreadyExists(status) || absl::IsCancelled(status)) {
      return status;
    }
    is_in_sync = status.ok();
    Report(status, &writer);
    if (status.ok()) continue;
    mirror_.IgnoreChanges();
    backoff_.Log("Writing to the catalog", status);
    backoff_.Wait(stop);
  }
  return absl::OkStatus();
}

void Syncer::Report(absl::Status status, const CatalogWriter* writer) {
  Progress progress = {
      .status = std::move(status), .is_writer = writer != nullptr, .counters = counters_};
  if (writer != nullptr) {
    progress.instances = writer->instance_count();
    progress.failed_services = writer->failures().size();
    if (progress.failed_services > 0) {
      const auto& [key, reason] = *writer->failures().begin();
      progress.first_failure = absl::StrFormat("the Service %s is not synced: %s\n", key, reason);
    }
  }
  const MutexLock lock(mutex_);
  progress_ = std::move(progress);
}

Syncer::Progress Syncer::progress() const {
  const MutexLock lock(mutex_);
  return progress_;
}

absl::Status Syncer::Health() const {
  RETURN_IF_ERROR(mirror_.state().status);
  RETURN_IF_ERROR(progress().status);
  if (options_.has_strict_readiness && !Problems().empty())
    return absl::UnavailableError(Problems());
  return election_.status();
}

std::string Syncer::Problems() const {
  std::string text;
  for (const auto& [space, reason] : mirror_.state().forbidden) {
    absl::StrAppendFormat(&text, "the namespace %s is not synced: %s\n", space, reason);
  }
  return text + progress().first_failure;
}

std::string Syncer::Metrics() const {
  const Mirror::State state = mirror_.state();
  const Progress now = progress();
  std::string text;
  const auto add = [&text](std::string_view name, auto value, const char* help) {
    absl::StrAppendFormat(&text,
                          "# HELP pharos_sync_%1$s %2$s\n# TYPE pharos_sync_%1$s %3$s\n"
                          "pharos_sync_%1$s %4$d\n",
                          name, help, name.ends_with("_total") ? "counter" : "gauge", value);
  };
  add("ready", Health().ok() ? 1 : 0, "Whether /health/ready succeeds.");
  add("writer", now.is_writer ? 1 : 0, "Whether this process is the writer.");
  add("stale_seconds", absl::ToInt64Seconds(absl::Ceil(state.stale_for, absl::Seconds(1))),
      "Time since a list or watch failed; 0 if all work.");
  add("instances", now.instances, "Registered instances.");
  add("failed_services", now.failed_services, "Services that could not be synced.");
  add("forbidden_namespaces", state.forbidden.size(), "Namespaces that it may not read.");
  add("objects_bytes", state.bytes, "Size of the stored Kubernetes objects.");
  add("lists_total", state.lists, "Completed lists.");
  add("resumed_watches_total", state.resumed_watches, "Watches resumed without a list.");
  add("events_total", state.events, "Watch events, without bookmarks.");
  add("transactions_total", now.counters.transactions, "Applied transactions.");
  add("changes_total", now.counters.changes, "Instances written or deregistered.");
  add("repairs_total", now.counters.repairs, "Times that another writer's changes were found.");
  return text;
}

absl::StatusOr<uint64_t> Purge(const ApiClient& given, const SyncOptions& options) {
  const ApiClient client = Connect(given.options(), kAgentTimeout);
  const std::string& node = options.node;
  Election election(node);
  const absl::Cleanup resign = [&] { election.Resign(client).IgnoreError(); };
  ASSIGN_OR_RETURN(const Json record, LockForPurge(client, options, election));
  if (record.is_null()) {
    RETURN_IF_ERROR(CheckMayWriteNode(client, node));
    return 0;
  }
  CatalogWriter::Counters counters;
  CatalogWriter writer(client, node, election.Fence(), counters);
  RETURN_IF_ERROR(writer.Reconcile({}, [](const std::string&) { return Registration(); }));
  if (!writer.failures().empty()) return absl::UnavailableError(writer.failures().begin()->second);
  const bool is_marked = record.contains("Meta") && record["Meta"].contains(kSourceKey) &&
                         record["Meta"][kSourceKey] == kSourceValue;
  if (is_marked && !writer.has_foreign()) {
    RETURN_IF_ERROR(client.SendJson("PUT", "catalog/deregister", {{"Node", node}}).status());
  } else if (is_marked) {
    RETURN_IF_ERROR(WriteSyncNode(client, node, record, Owner()));  // For any successor.
  }
  return counters.changes;
}

}  // namespace pharos::agent::k8s
