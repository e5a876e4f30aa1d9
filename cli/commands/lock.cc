// `pharos lock`: runs a command while it holds a lock.
//
// Requests run on other threads. The main thread watches the lock, the signals and the command, so
// that a request that hangs cannot keep the command running. The supervisor stops the command if
// this process cannot.

#include <signal.h>
#include <sys/wait.h>

#include <atomic>
#include <future>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "base/boot_time.h"
#include "base/mutex.h"
#include "base/status_macros.h"
#include "base/text/text.h"
#include "cli/client/api_command.h"
#include "cli/client/child_command.h"
#include "cli/client/key_lock.h"
#include "cli/client/supervisor.h"

namespace pharos::agent {
namespace {

constexpr absl::Duration kLockTtl = absl::Seconds(15);
constexpr absl::Duration kRenewInterval = absl::Seconds(3);
constexpr absl::Duration kLockRetryInterval = absl::Seconds(1);
// The TTL and the grace period: by then a holder that cannot be reached has killed its command.
constexpr absl::Duration kLockDelay = absl::Seconds(20);
constexpr int kExitChildFailed = 2;

struct LockOptions {
  std::string prefix, name;
  std::vector<std::string> command;
  int holders_max = 1;
  absl::Duration timeout = absl::InfiniteDuration();
};

absl::StatusOr<LockOptions> ReadLockOptions(const ParsedFlags& parsed) {
  LockOptions options;
  if (parsed.arguments.size() < 2) {
    return absl::InvalidArgumentError("Key prefix and child command must be specified");
  }
  if (parsed.arguments[1].starts_with('-')) {
    return absl::InvalidArgumentError(absl::StrFormat(
        "the command is \"%s\"; options must precede the prefix", parsed.arguments[1]));
  }
  const std::string limit(parsed.Last("n", "1"));
  if (!absl::SimpleAtoi(limit, &options.holders_max) || options.holders_max < 1) {
    return absl::InvalidArgumentError("Lock holder limit must be positive");
  }
  const std::string timeout(parsed.Last("timeout", parsed.Last("try", "0")));
  if (!absl::ParseDuration(timeout, &options.timeout) || options.timeout < absl::ZeroDuration()) {
    return BadFlag("timeout", timeout, "a duration such as 30s");
  }
  if (options.timeout == absl::ZeroDuration()) options.timeout = absl::InfiniteDuration();
  std::string& prefix = options.prefix = parsed.arguments[0];
  if (prefix.starts_with('/')) prefix.erase(0, 1);
  options.command.assign(parsed.arguments.begin() + 1, parsed.arguments.end());
  const std::string line = absl::StrJoin(options.command, " ");
  options.name = parsed.Last("name", absl::StrFormat("Consul lock for '%s' at '%s'", line, prefix));
  if (!prefix.empty() && !prefix.ends_with('/')) prefix += '/';
  if (parsed.Last("shell", "true") == "true") options.command = {"/bin/sh", "-c", line};
  return options;
}

absl::StatusOr<std::string> CreateLockSession(const ApiClient& client, const LockOptions& options) {
  nlohmann::json session = {{"Name", options.name},
                            {"TTL", absl::FormatDuration(kLockTtl)},
                            {"LockDelay", absl::FormatDuration(kLockDelay)},
                            {"Behavior", options.holders_max > 1 ? "delete" : "release"}};
  // No lock-delay protects a semaphore, so a failed node check must not end the session early.
  if (options.holders_max > 1) session["Checks"] = session["NodeChecks"] = nlohmann::json::array();
  ASSIGN_OR_RETURN(
      const ApiReply reply,
      client.Send("PUT", "session/create", {},
                  session.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace)));
  const nlohmann::json created = nlohmann::json::parse(reply.body, nullptr, false);
  if (created.contains("ID") && created["ID"].is_string()) return created["ID"].get<std::string>();
  return absl::DataLossError("the response has no session ID");
}

// Renews the session, acquires the lock and watches it, until it is destroyed.
class LockHolder {
 public:
  LockHolder(ApiOptions api, const KeyLock& lock, std::string session, absl::Duration created)
      : client_(Cancellable(std::move(api))),
        lock_(lock),
        session_(std::move(session)),
        renewed_(created),
        renewer_([this] { Renew(); }),
        watcher_([this] { End(AcquireAndWatch()); }) {}
  ~LockHolder() { Stop(); }
  LockHolder(const LockHolder&) = delete;
  LockHolder& operator=(const LockHolder&) = delete;

  // Requests that are under way are cancelled.
  void Stop() {
    if (!WaitForStop({})) stop_.set_value();
  }
  bool has_tried() const { return has_tried_; }
  bool has_acquired() const { return has_acquired_; }
  // The time since boot until which the session cannot expire.
  absl::Duration deadline() const {
    const MutexLock lock(mutex_);
    return renewed_ + kLockTtl;
  }
  // Why the lock cannot be acquired or relied on any longer.
  absl::Status status() const {
    const MutexLock lock(mutex_);
    if (!status_.ok() || SinceBoot() < renewed_ + kLockTtl) return status_;
    return absl::DeadlineExceededError(absl::StrFormat(
        "the session could not be renewed for %s (%s)", absl::FormatDuration(kLockTtl), failure_));
  }
  // Reads the lock once more. If the agent does not answer, the release fails and reports that.
  absl::Status Verify() const {
    ApiOptions api = client_.options();
    api.timeout = kStopGrace;
    const absl::StatusOr<KeyList> state = lock_.Read(ApiClient(api), 0);
    return !state.ok() || lock_.IsHeld(*state) ? absl::OkStatus()
                                               : absl::FailedPreconditionError(kNotHeld);
  }

 private:
  ApiOptions Cancellable(ApiOptions api) const {
    api.is_cancelled = [this] { return WaitForStop({}); };
    return api;
  }

  void End(const absl::Status& why) {
    const MutexLock lock(mutex_);
    status_.Update(why);
  }

  // absl::Notification would wait by the wall clock.
  bool WaitForStop(absl::Duration timeout) const {
    return stopped_.wait_for(absl::ToChronoNanoseconds(timeout)) == std::future_status::ready;
  }

  void Renew() {
    for (absl::Duration pause = kRenewInterval; !WaitForStop(pause);) {
      const absl::Duration sent = SinceBoot();
      const absl::StatusOr<ApiReply> reply = client_.Send("PUT", "session/renew/" + session_);
      if (absl::IsNotFound(reply.status())) {
        return End(absl::NotFoundError("the session has ended"));
      }
      pause = reply.ok() ? kRenewInterval : kLockRetryInterval;
      const MutexLock lock(mutex_);
      if (reply.ok()) renewed_ = sent;
      failure_ = reply.ok() ? kNoResponse : std::string(reply.status().message());
    }
  }

  // Other errors are retried for as long as the session is renewed.
  static bool IsFinal(const absl::Status& status) {
    return IsOneOf(status.code(),
                   {absl::StatusCode::kFailedPrecondition, absl::StatusCode::kInvalidArgument,
                    absl::StatusCode::kUnauthenticated, absl::StatusCode::kPermissionDenied,
                    absl::StatusCode::kNotFound});
  }

  // Returns the index to wait for next.
  absl::StatusOr<uint64_t> Step(uint64_t index) {
    ASSIGN_OR_RETURN(const KeyList state, lock_.Read(client_, index));
    if (has_acquired_) {
      if (lock_.IsHeld(state)) return state.index;
      return absl::FailedPreconditionError(kNotHeld);
    }
    if (WaitForStop({})) return 0;
    ASSIGN_OR_RETURN(const KeyLock::Attempt attempt, lock_.Try(client_, state));
    has_acquired_ = attempt == KeyLock::Attempt::kAcquired;
    has_tried_ = true;
    return attempt == KeyLock::Attempt::kRefused ? 0 : state.index;
  }

  absl::Status AcquireAndWatch() {
    uint64_t index = 0;
    do {
      const absl::StatusOr<uint64_t> next = Step(index);
      if (IsFinal(next.status())) return next.status();
      index = next.value_or(0);
    } while (!WaitForStop(index == 0 ? kLockRetryInterval : absl::ZeroDuration()));
    return absl::OkStatus();
  }

  static constexpr char kNoResponse[] = "the agent does not respond";
  static constexpr char kNotHeld[] = "the key was deleted, or the session has ended";

  std::promise<void> stop_;
  const std::future<void> stopped_ = stop_.get_future();
  const ApiClient client_;
  const KeyLock& lock_;
  const std::string session_;
  std::atomic<bool> has_tried_ = false, has_acquired_ = false;
  mutable Mutex mutex_;
  absl::Status status_ ABSL_GUARDED_BY(mutex_);
  absl::Duration renewed_ ABSL_GUARDED_BY(mutex_);  // When the last successful renewal was sent.
  std::string failure_ ABSL_GUARDED_BY(mutex_) = kNoResponse;
  std::jthread renewer_, watcher_;
};

// The signals that the main thread takes instead of being ended by them.
class LockSignals {
 public:
  LockSignals() {
    sigemptyset(&awaited_);
    for (const int each : {SIGTERM, SIGINT, SIGHUP, SIGQUIT, SIGUSR1, SIGUSR2, SIGPIPE}) {
      sigaddset(&awaited_, each);
    }
    // At a terminal, Ctrl-Z suspends this process together with the command.
    if (!HasControllingTerminal()) sigaddset(&awaited_, SIGTSTP);
    pthread_sigmask(SIG_BLOCK, &awaited_, nullptr);
  }
  // Returns whether a signal has asked to stop. SIGUSR1 and SIGUSR2 go to `command`, if it is
  // given.
  bool WaitForStop(absl::Duration timeout, const Supervisor* command = nullptr) const {
    const timespec patience = absl::ToTimespec(timeout);
    const int taken = sigtimedwait(&awaited_, nullptr, &patience);
    if (command != nullptr && (taken == SIGUSR1 || taken == SIGUSR2)) command->Signal(taken);
    return IsOneOf(taken, {SIGTERM, SIGINT, SIGHUP, SIGQUIT});
  }

 private:
  sigset_t awaited_{};
};

absl::Status AwaitLock(const LockHolder& holder, const LockSignals& signals,
                       absl::Duration deadline) {
  GrowingPauses pauses;
  while (!holder.has_acquired() && holder.status().ok()) {
    if (signals.WaitForStop(pauses.Next()) ||
        (holder.has_tried() && !holder.has_acquired() && SinceBoot() >= deadline)) {
      return absl::CancelledError("Shutdown triggered or timeout during lock acquisition");
    }
  }
  absl::Status status = holder.status();
  if (status.ok()) return status;
  return absl::AbortedError("Lock acquisition failed: " + std::string(status.message()));
}

// Returns the exit status of `lock`, once the command has ended or has been stopped.
absl::StatusOr<int> RunLocked(std::unique_ptr<Supervisor> command, const std::string& session,
                              const LockHolder& holder, const LockSignals& signals,
                              bool reports_child, std::ostream& err) {
  const int lost = reports_child ? kExitChildFailed : kExitError;
  absl::Duration deadline = holder.deadline();
  command->Start({"CONSUL_LOCK_HELD=true", "CONSUL_LOCK_SESSION=" + session}, deadline);
  std::optional<absl::StatusOr<int>> result;
  absl::Status held;
  GrowingPauses pauses;
  while (!result && held.ok()) {
    result = command->TakeResult();
    // After the result, as Ctrl-C also reaches the command, which may end before we see the signal.
    if (signals.WaitForStop(result ? absl::ZeroDuration() : pauses.Next(), command.get())) {
      err << "Interrupted, stopping the command\n";
      return kExitOk;
    }
    held = holder.status();
    if (const absl::Duration next = holder.deadline(); std::exchange(deadline, next) != next) {
      command->SetDeadline(next);
    }
  }
  if (result && result->ok()) {
    // A command that was killed has not chosen what to leave running.
    if (WIFEXITED(**result)) command->Leave();
    const int status = ExitStatusOf(**result);
    if (status != kExitOk) err << "Error running handler: exit status " << status << "\n";
    // The watcher may not have noticed yet that the lock was lost while the command ran.
    if (held.ok()) held = holder.Verify();
    if (held.ok()) return status != kExitOk && reports_child ? kExitChildFailed : kExitOk;
    err << "Lock lost before the command ended: " << std::string(held.message()) << "\n";
    return lost;
  }
  if (result && !absl::IsDeadlineExceeded(result->status())) return result->status();
  err << "Lock lost, stopping the command: "
      << (held.ok() ? "the session was not renewed in time" : std::string(held.message())) << "\n";
  return lost;
}

absl::StatusOr<int> Lock(const ApiClient& given, const ParsedFlags& parsed,
                         const Streams& streams) {
  ASSIGN_OR_RETURN(const LockOptions options, ReadLockOptions(parsed));
  const auto tell = [&](const std::string& step) {
    if (parsed.Has("verbose")) streams.out << step << "\n" << std::flush;
  };
  ASSIGN_OR_RETURN(std::unique_ptr<Supervisor> command,
                   Supervisor::Make(options.command, parsed.Has("pass-stdin")));
  ApiOptions api = given.options();
  api.stale = false;
  api.timeout = kLockTtl;
  const absl::Duration start = SinceBoot();
  const absl::StatusOr<std::string> session = CreateLockSession(ApiClient(api), options);
  if (!session.ok()) {
    return absl::UnavailableError("Lock acquisition failed: failed to create session: " +
                                  std::string(session.status().message()));
  }
  const LockSignals signals;
  const KeyLock lock(options.prefix, options.holders_max, *session);
  api.timeout = 2 * kLockTtl;
  LockHolder holder(api, lock, *session, start);
  tell(absl::StrFormat("Setting up %s at path: %s.lock",
                       options.holders_max > 1 ? "semaphore" : "lock", options.prefix));
  tell("Attempting lock acquisition");
  const absl::Status acquired = AwaitLock(holder, signals, start + options.timeout);
  absl::StatusOr<int> result = kExitError;
  if (acquired.ok()) {
    tell("Starting handler");
    result = RunLocked(std::move(command), *session, holder, signals, parsed.Has("child-exit-code"),
                       streams.err);
    tell("Releasing lock");
  }
  holder.Stop();
  api.timeout = kStopGrace;
  // Released first, as the end of a session that holds it starts the lock-delay.
  absl::Status released = holder.has_acquired() ? lock.Release(ApiClient(api)) : absl::OkStatus();
  if (released.ok()) released = ApiClient(api).Put("session/destroy/" + *session);
  if (!released.ok() && acquired.ok()) {
    streams.err << "Lock release failed: " << std::string(released.message()) << "\n";
    return kExitError;
  }
  RETURN_IF_ERROR(acquired);
  return result;
}

}  // namespace

int RunLock(Arguments arguments, const Streams& streams) {
  return RunApiCommand(
      "Usage: pharos lock [options] PREFIX COMMAND...\n\n"
      "  Waits for the lock PREFIX/.lock, runs COMMAND, and releases the lock. If the\n"
      "  lock is lost, or its session cannot be renewed for 15 seconds, COMMAND and its\n"
      "  child processes get SIGTERM, and SIGKILL 5 seconds later. The same happens if\n"
      "  this program is killed. What COMMAND leaves running when it exits keeps running.\n"
      "  The exit status is 1 if the lock was not acquired or was lost.",
      {{"child-exit-code", "", "Exit with status 2 if COMMAND fails or the lock is lost."},
       {"monitor-retry", "count", "Ignored: errors are retried while the session is renewed."},
       {"n", "count", "Number of holders at a time. Default: 1."},
       {"name", "text", "Name of the session."},
       {"pass-stdin", "", "Pass standard input to COMMAND."},
       {"shell", "", "Run COMMAND through a shell. Default: true."},
       {"timeout", "duration", "Give up if the lock is not acquired in this time."},
       {"try", "duration", "Same as -timeout."},
       {"verbose", "", "Print each step."}},
      "", arguments, streams,
      [&streams](const ApiClient& client, const ParsedFlags& parsed, std::ostream&) {
        return Lock(client, parsed, streams);
      },
      Operands::kCommand);
}

}  // namespace pharos::agent
