#include "cli/client/rolling.h"

#include <algorithm>
#include <functional>
#include <nlohmann/json.hpp>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/time/clock.h"
#include "base/log/fault.h"
#include "base/status_macros.h"
#include "base/text/go_duration.h"
#include "base/times.h"
#include "cli/client/agent_faults.h"
#include "cli/client/api_command.h"
#include "cli/client/command.h"

namespace pharos::agent {
namespace {

using nlohmann::json;

constexpr absl::Duration kPollEvery = absl::Milliseconds(200);
// The leader takes a moment to notice a server that has just stopped.
constexpr uint64_t kSafeForMs = 1'000;
constexpr uint64_t kUnknownTokenMs = 10'000;
// How long `reload -restart` looks for an agent that may have moved its API, or changed its tokens.
constexpr absl::Duration kLockedOutMax = absl::Seconds(10);

// Polls an agent until the time of -timeout has passed.
class Poller {
 public:
  static absl::StatusOr<Poller> Make(const ApiClient& client, const ParsedFlags& parsed) {
    const std::string given(parsed.Last(kWaitTimeoutFlag.name, "5m"));
    const absl::StatusOr<absl::Duration> timeout = ParseGoDuration(given);
    if (!timeout.ok() || *timeout <= absl::ZeroDuration()) {
      return BadFlag("timeout", given, "a positive duration, such as 5m");
    }
    ApiOptions options = client.options();
    options.timeout = std::clamp(*timeout, absl::Seconds(1), absl::Seconds(10));
    return Poller(ApiClient(std::move(options)), *timeout);
  }

  // Unavailable for all that may pass: no answer, or a server error.
  absl::StatusOr<json> Get(const std::string& path) const {
    const absl::StatusOr<ApiReply> reply = client_.Ask("GET", path);
    if (!reply.ok()) return absl::UnavailableError(reply.status().message());
    if (reply->status == 200) return json::parse(reply->body, nullptr, false);
    const std::string text =
        absl::StrFormat("Unexpected response code: %d (%s)", reply->status, reply->body);
    return reply->status >= 429 ? absl::UnavailableError(text) : absl::PermissionDeniedError(text);
  }

  // Until `check` returns anything but Unavailable, or has returned OK for `steady_ms`.
  absl::Status Until(const std::function<absl::Status()>& check, uint64_t steady_ms = 0) const {
    std::optional<uint64_t> since_ms;
    while (true) {
      absl::Status status = check();
      if (!status.ok() && !absl::IsUnavailable(status)) return status;
      since_ms = status.ok() ? since_ms.value_or(NowMs()) : std::optional<uint64_t>();
      if (since_ms && NowMs() - *since_ms >= steady_ms) return status;
      if (!status.ok() &&
          absl::Milliseconds(static_cast<int64_t>(NowMs() - began_ms_)) >= timeout_) {
        return absl::DeadlineExceededError(
            absl::StrCat("timed out after ", FormatGoDuration(timeout_), ": ", status.message()));
      }
      absl::SleepFor(kPollEvery);
    }
  }

 private:
  Poller(ApiClient client, absl::Duration timeout)
      : client_(std::move(client)), timeout_(timeout) {}

  ApiClient client_;
  absl::Duration timeout_;
  uint64_t began_ms_ = NowMs();
};

// An agent that has just started may not know the token yet.
absl::Status MayPassAtFirst(const absl::Status& status, uint64_t began_ms) {
  const bool may_pass =
      absl::StrContains(status.message(), "ACL not found") && NowMs() - began_ms < kUnknownTokenMs;
  return may_pass ? absl::UnavailableError(status.message()) : status;
}

json MemberOf(const json& object, const char* name) {
  return object.is_object() ? object.value(name, json::object()) : json::object();
}

// Changes with each start.
std::string StartOf(const json& self) {
  return MemberOf(MemberOf(self, "Stats"), "agent").value("started", "");
}

// Unavailable until the restart has succeeded or failed. Both are answers of /v1/agent/self.
absl::Status RestartResult(const json& before, const json& self) {
  const json statistics = MemberOf(self, "Stats");
  if (StartOf(self) == StartOf(before) || MemberOf(statistics, "agent").contains("restarting")) {
    return absl::UnavailableError("the agent has not restarted");
  }
  const Fault fault(FaultKind::kRestartFailed);
  const std::string cause = FaultsOf(self)[fault];
  return cause.empty() ? absl::OkStatus()
                       : absl::AbortedError(absl::StrCat(fault.title(), ": ", cause));
}

// Open connections outlive a certificate, so the server works until it is stopped.
absl::Status CheckCanReturn(const json& self) {
  if (!MemberOf(self, "DebugConfig").value("VerifyOutgoing", false)) return absl::OkStatus();
  for (const auto& [fault, cause] : FaultsOf(self)) {
    const bool has_expired = fault.kind == FaultKind::kCertificateInvalid &&
                             absl::StrContains(fault.subject, "tls.internal_rpc.");
    if (!has_expired && fault.kind != FaultKind::kNoServerCertificate) continue;
    // A client agent shares only the CA with the servers.
    if (!MemberOf(self, "Config").value("Server", false) &&
        !absl::StrContains(fault.subject, "tls.internal_rpc.ca_"))
      continue;
    return absl::UnavailableError(
        absl::StrCat("the server may be unable to return. ", fault.title(), ": ", cause));
  }
  return absl::OkStatus();
}

}  // namespace

// `Healthy` alone is not enough: Consul reports it before a new server votes.
absl::Status CheckSafeToStop(const json& state, const std::string& node) {
  if (!state.is_object() || state.value("Leader", "").empty()) {
    return absl::UnavailableError("there is no contact with a leader");
  }
  const json servers = MemberOf(state, "Servers");
  int voters = 0, remaining = 0;
  bool is_member = false, is_working = false;
  std::vector<std::string> waited_for;
  for (const json& server : servers) {
    const std::string name = server.value("Name", "");
    const bool votes = server.value("Status", "") != "non-voter";
    const bool works = votes && server.value("Healthy", false);
    voters += votes ? 1 : 0;
    if (absl::EqualsIgnoreCase(name, node)) {
      is_member = true;
      is_working = works;
    } else if (works) {
      ++remaining;
    } else if (server.value("NodeType", "") != "read-replica") {
      waited_for.push_back(name);
    }
  }
  const bool healthy = state.value("Healthy", false);
  if (!is_member && healthy) {
    return absl::NotFoundError(absl::StrFormat("the cluster has no server named \"%s\"", node));
  }
  // Stopping a server that does not work takes nothing away.
  if (!waited_for.empty() || (!healthy && (is_working || !is_member))) {
    const auto problems = state.value("Problems", std::vector<std::string>());
    return absl::UnavailableError(problems.empty()
                                      ? "not a healthy voter: " + absl::StrJoin(waited_for, ", ")
                                      : absl::StrJoin(problems, "; "));
  }
  if (remaining > voters / 2) return absl::OkStatus();
  return absl::UnavailableError(
      absl::StrFormat("without %s, %d of %d voters would remain, which is no quorum; a rolling "
                      "restart needs three servers",
                      node, remaining, voters));
}

absl::StatusOr<int> WaitUntilSafeToStop(const ApiClient& client, const ParsedFlags& parsed,
                                        std::ostream& out) {
  ASSIGN_OR_RETURN(const Poller poller, Poller::Make(client, parsed));
  std::string node(parsed.Last("node"));
  const uint64_t began_ms = NowMs();
  const auto check = [&]() -> absl::Status {
    // With -node, the token need not have agent:read.
    const absl::StatusOr<json> self = poller.Get("agent/self");
    if (node.empty()) {
      RETURN_IF_ERROR(self.status());
      node = MemberOf(*self, "Config").value("NodeName", "");
    }
    if (self.ok()) RETURN_IF_ERROR(CheckCanReturn(*self));
    ASSIGN_OR_RETURN(const json state, poller.Get("operator/autopilot/state"));
    return CheckSafeToStop(state, node);
  };
  absl::Status said;
  const auto check_and_say = [&] {
    absl::Status status = MayPassAtFirst(check(), began_ms);
    if (absl::IsUnavailable(status) && std::exchange(said, status) != status) {
      out << "Waiting: " << status.message() << '\n' << std::flush;
    }
    return status;
  };
  RETURN_IF_ERROR(poller.Until(check_and_say, kSafeForMs));
  out << absl::StrFormat("It is safe to stop %s\n", node);
  return kExitOk;
}

absl::StatusOr<int> RestartAndWait(const ApiClient& client, const ParsedFlags& parsed,
                                   std::ostream& out) {
  ASSIGN_OR_RETURN(const Poller poller, Poller::Make(client, parsed));
  const bool until_ready = parsed.Has("wait");
  const absl::StatusOr<json> before = poller.Get("agent/self");
  if (until_ready) RETURN_IF_ERROR(before.status());
  // An agent without a leader cannot be expected to have one afterwards.
  const json leader = until_ready ? poller.Get("status/leader").value_or(nullptr) : json();
  const bool had_leader = leader.is_string() && !leader.get<std::string>().empty();
  ASSIGN_OR_RETURN(const ApiReply reply, client.Send("PUT", "agent/reload", {{"restart", "1"}}));
  const bool keeps_api = reply.headers.contains("x-pharos-keeps-api");
  MonotonicTime in_reach = MonotonicTime::Now();
  const absl::Status result = poller.Until([&]() -> absl::Status {
    if (!before.ok()) return absl::UnknownError(before.status().message());
    const absl::StatusOr<json> self = poller.Get("agent/self");
    if (self.ok() || (keeps_api && absl::IsUnavailable(self.status())))
      in_reach = MonotonicTime::Now();
    if (!self.ok()) {
      // The token has just worked, so a refusal may mean that the agent has not loaded it yet.
      const bool gives_up = !until_ready && MonotonicTime::Now() - in_reach > kLockedOutMax;
      return {gives_up ? absl::StatusCode::kUnknown : absl::StatusCode::kUnavailable,
              self.status().message()};
    }
    RETURN_IF_ERROR(RestartResult(*before, *self));
    return had_leader ? poller.Get("status/ready").status() : absl::OkStatus();
  });
  if (!absl::IsUnknown(result)) RETURN_IF_ERROR(result);
  out << (until_ready ? "Restart complete\n" : "Restart triggered\n");
  if (!result.ok())
    out << "Cannot tell whether it succeeded; run pharos status: " << result.message() << '\n';
  return kExitOk;
}

}  // namespace pharos::agent
