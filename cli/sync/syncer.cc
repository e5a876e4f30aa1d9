#include "cli/sync/syncer.h"

#include <algorithm>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_format.h"
#include "base/status_macros.h"
#include "cli/sync/json_fields.h"

namespace pharos::agent::k8s {
namespace {

constexpr absl::Duration kAgentTimeout = absl::Seconds(30), kResignTimeout = absl::Seconds(3);
constexpr absl::Duration kSyncPoll = absl::Milliseconds(500);
// Then the writer resigns, in case a standby can reach Kubernetes.
constexpr absl::Duration kWriterStaleMax = absl::Seconds(30);
// Long enough for the session of a killed sync to expire.
constexpr absl::Duration kPurgeWait = absl::Seconds(25);

ApiClient Connect(ApiOptions options, absl::Duration timeout, const std::stop_token& stop = {}) {
  options.stale = false;
  options.timeout = timeout;
  options.reuses_connection = true;
  options.is_cancelled = [stop] { return stop.stop_requested(); };
  return ApiClient(std::move(options));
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

absl::Status Syncer::Claim(const ApiClient& client) const {
  return ClaimNode(client, options_.node,
                   options_.cluster_id.empty() ? mirror_.state().cluster_id : options_.cluster_id);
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
      progress.status.Update(
          absl::UnavailableError(absl::StrFormat("the Service %s is not synced: %s", key, reason)));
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
  return election_.status();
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
  add("objects_bytes", state.bytes, "Size of the stored Kubernetes objects.");
  add("lists_total", state.lists, "Completed lists.");
  add("resumed_watches_total", state.resumed_watches, "Watches resumed without a list.");
  add("events_total", state.events, "Watch events, without bookmarks.");
  add("transactions_total", now.counters.transactions, "Applied transactions.");
  add("changes_total", now.counters.changes, "Instances written or deregistered.");
  add("repairs_total", now.counters.repairs, "Times that another writer's changes were found.");
  return text;
}

absl::StatusOr<uint64_t> Purge(const ApiClient& given, const std::string& node) {
  const ApiClient client = Connect(given.options(), kAgentTimeout);
  ASSIGN_OR_RETURN(const Json record, ReadSyncNode(client, node));
  Election election(node);
  if (record.is_null()) {
    // A node that the token may not read looks absent, but a write is refused.
    Json operations;
    operations[0]["Node"] = {{"Verb", "delete-cas"}, {"Node", {{"Node", node}}}};
    ASSIGN_OR_RETURN(const ApiReply reply, client.Ask("PUT", "txn", {}, operations.dump()));
    if (reply.status != 403 && reply.body.find("Permission denied") == std::string::npos) return 0;
    return absl::PermissionDeniedError(
        absl::StrFormat("the token lacks node:write on \"%s\"", node));
  }
  RETURN_IF_ERROR(election.Enter(client));
  const absl::Cleanup resign = [&] { election.Resign(client).IgnoreError(); };
  for (const absl::Duration deadline = SinceBoot() + kPurgeWait;; Pause({}, kSyncPoll)) {
    ASSIGN_OR_RETURN(const bool has_won, election.TryToWin(client));
    if (has_won) break;
    if (SinceBoot() > deadline) {
      return absl::FailedPreconditionError(
          absl::StrFormat("a sync is writing to the node \"%s\"; stop it first", node));
    }
  }
  CatalogWriter::Counters counters;
  CatalogWriter writer(client, node, election.Fence(), counters);
  RETURN_IF_ERROR(writer.Reconcile({}, [](const std::string&) { return Registration(); }));
  if (!writer.failures().empty()) return absl::UnavailableError(writer.failures().begin()->second);
  const bool is_marked = record.contains("Meta") && record["Meta"].contains(kSourceKey) &&
                         record["Meta"][kSourceKey] == kSourceValue;
  if (is_marked && !writer.has_foreign()) {
    RETURN_IF_ERROR(client.SendJson("PUT", "catalog/deregister", {{"Node", node}}).status());
  }
  return counters.changes;
}

}  // namespace pharos::agent::k8s
