#include "cli/sync/election.h"

#include <pthread.h>

#include <algorithm>

#include "base/status_macros.h"
#include "base/text/url.h"
#include "cli/client/key_lock.h"
#include "cli/sync/json_fields.h"
#include "cli/sync/waiting.h"

namespace pharos::agent::k8s {
namespace {

// The shortest that servers accept by default. A session ends after twice this time.
constexpr absl::Duration kSessionTtl = absl::Seconds(10), kSessionRenewal = absl::Seconds(2);
constexpr char kSessionName[] = "pharos sync kubernetes";

}  // namespace

absl::Status Election::Enter(const ApiClient& client) {
  RETURN_IF_ERROR(Resign(client));
  // Every write is fenced, so the lock needs no delay.
  ASSIGN_OR_RETURN(const Json created, client.SendJson("PUT", "session/create",
                                                       {{"Name", kSessionName},
                                                        {"Node", node_},
                                                        {"NodeChecks", Json::array()},
                                                        {"TTL", absl::FormatDuration(kSessionTtl)},
                                                        {"LockDelay", "0s"},
                                                        {"Behavior", "delete"}}));
  if (!created.contains("ID") || !created["ID"].is_string()) {
    return absl::DataLossError("the response has no session ID");
  }
  session_ = Text(created, "ID");
  lock_index_ = 0;
  SetStatus(absl::OkStatus());
  renewer_ = std::jthread([this, options = client.options(), path = "session/renew/" + session_](
                              const std::stop_token& stop) mutable {
    pthread_setname_np(pthread_self(), "sync-session");
    options.timeout = kSessionTtl / 2;
    options.is_cancelled = [&stop] { return stop.stop_requested(); };
    const ApiClient own(options);
    while (!absl::IsAborted(status()) && Pause(stop, kSessionRenewal)) {
      const absl::Status renewed = own.Put(path);
      SetStatus(absl::IsNotFound(renewed) ? absl::AbortedError("the session has ended") : renewed);
    }
  });
  return absl::OkStatus();
}

absl::StatusOr<bool> Election::TryToWin(const ApiClient& client) {
  const KeyLock lock(prefix(), 1, session_);
  ASSIGN_OR_RETURN(const KeyList state, lock.Read(client, lock_index_));
  RETURN_IF_ERROR(status());
  ASSIGN_OR_RETURN(const KeyLock::Attempt attempt, lock.Try(client, state));
  lock_index_ = attempt == KeyLock::Attempt::kTaken ? state.index : 0;
  return attempt == KeyLock::Attempt::kAcquired;
}

absl::Status Election::Resign(const ApiClient& client) {
  renewer_ = {};
  if (!session_.empty()) RETURN_IF_ERROR(client.Put("session/destroy/" + session_));
  session_.clear();
  return absl::OkStatus();
}

absl::StatusOr<bool> Election::IsTaken(const ApiClient& client) const {
  ASSIGN_OR_RETURN(const KeyList state, KeyLock(prefix(), 1, session_).Read(client, 0));
  return std::ranges::any_of(state.entries, [this](const KeyEntry& entry) {
    return !entry.session.empty() && entry.session != session_;
  });
}

absl::StatusOr<bool> Election::HasRivals(const ApiClient& client) const {
  ASSIGN_OR_RETURN(const Json sessions,
                   client.GetJson("session/node/" + EncodePathPart(node_), {{"consistent", ""}}));
  return std::ranges::any_of(sessions, [this](const Json& each) {
    return each.contains("ID") && each["ID"] != session_ && each.contains("Name") &&
           each["Name"] == kSessionName;
  });
}

absl::Status Election::status() const {
  const MutexLock lock(mutex_);
  return status_;
}

void Election::SetStatus(absl::Status status) {
  const MutexLock lock(mutex_);
  status_ = std::move(status);
}

std::string Election::Fence() const {
  Json operation;
  operation["KV"] = {{"Verb", "check-session"}, {"Key", prefix() + ".lock"}, {"Session", session_}};
  return operation.dump();
}

}  // namespace pharos::agent::k8s
