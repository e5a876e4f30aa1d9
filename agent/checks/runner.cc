#include "agent/checks/runner.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/str_format.h"
#include "agent/checks/output.h"
#include "agent/checks/thresholds.h"
#include "base/check.h"
#include "base/log/log.h"
#include "base/text/go_duration.h"
#include "base/text/utf8.h"

namespace pharos::agent {

using registry::CheckRun;
using registry::Health;

namespace {

constexpr absl::Duration kTimeoutDefault = absl::Seconds(10);
constexpr absl::Duration kCommandTimeoutDefault = absl::Seconds(30);
// If the agent gets to a deadline this late, it may also have held up what it is waiting for. The
// check then gets one extension.
constexpr absl::Duration kLate = absl::Milliseconds(100);
constexpr absl::Duration kExtensionMax = absl::Seconds(1);
// A dead service must leave DNS even if an API thread is stuck.
constexpr absl::Duration kDrainMax = absl::Seconds(30);
constexpr absl::Duration kQueuedMax = absl::Seconds(30);
constexpr size_t kEarlyProcessesMax = 8;
// Scripts that all run at the agent's start compete for the CPU. Each gets this for every other
// one.
constexpr absl::Duration kBurstAllowance = absl::Milliseconds(100),
                         kBurstAllowanceMax = absl::Seconds(5);
// Checks that are due at once go before the early ones.
constexpr absl::Duration kEarlyDelay = absl::Milliseconds(100);

absl::Duration TimeoutOf(const CheckDefinition& definition, CheckRun run) {
  if (definition.timeout > absl::ZeroDuration()) return definition.timeout;
  return run == CheckRun::kRequest ? kTimeoutDefault : kCommandTimeoutDefault;
}

// Of the kinds that have a ProbeHistory.
bool HasSameTarget(const CheckDefinition& a, const CheckDefinition& b) {
  return a.udp == b.udp && a.docker_container_id == b.docker_container_id && a.args == b.args;
}

// What a TTL check was told, as Consul cuts it.
std::string CutTtlOutput(std::string output, size_t octets_max) {
  if (output.size() <= octets_max) return output;
  const size_t total = output.size();
  output.resize(octets_max);
  absl::StrAppendFormat(&output, " ... (captured %d of %d bytes)", octets_max, total);
  return output;
}

}  // namespace

struct CheckRunner::Check {
  Check(const CheckDefinition& from, const registry::CheckKind& kind, uv_loop_t* loop)
      : definition(from), type(kind.type), run(kind.run), thresholds(from), timer(loop) {}

  const CheckDefinition definition;
  const CheckType type;
  const CheckRun run;
  absl::Duration interval, timeout;
  absl::Duration pause;  // After the next run.
  size_t output_octets_max = 0;
  Thresholds thresholds;
  ProbeHistory history;
  Health status = Health::kCritical;
  std::string output;  // As last reported.
  bool reported = false;
  bool is_in_burst = false;  // Its first run.
  bool is_early = false;     // Its current run.
  MonotonicTime ttl_deadline = MonotonicTime::InfinitePast();
  uint64_t drain = 0;        // Identifies the drain that its expiry waits for; 0: none.
  bool is_extended = false;  // Its current TTL or run.

  // The next run, or the end of this one by timeout; for a TTL check its deadline.
  LoopTimer timer;
  std::unique_ptr<Probe> probe;                        // While it runs.
  Pool* pool = nullptr;                                // Of a timed check.
  Lane* lane = nullptr;                                // Of the pool, for its present or next run.
  std::optional<std::list<Check*>::iterator> waiting;  // Its place in the lane's queue.
};

CheckRunner::CheckRunner(Loop& loop, const Clock& clock, RunnerOptions options, Report report,
                         AliasState alias_state)
    : loop_(loop),
      clock_(clock),
      options_(std::move(options)),
      report_(std::move(report)),
      alias_state_(std::move(alias_state)),
      random_(options_.seed),
      curl_(loop.uv()),
      tls_(loop, options_.tls),
      children_(loop.uv()),
      context_{loop_, clock_, curl_, tls_, children_, options_},
      aliases_timer_(loop.uv()),
      early_timer_(loop.uv()) {
  network_.runs_max = options_.network_runs_max;
  processes_.runs_max = options_.process_runs_max;
  network_.early_runs_max = network_.runs_max / 4;
  processes_.early_runs_max = std::min(processes_.runs_max, kEarlyProcessesMax);
}

CheckRunner::~CheckRunner() = default;

absl::Status CheckRunner::Set(const CheckDefinition& definition, Health initial,
                              MonotonicTime ttl_deadline) {
  const registry::CheckKind* const kind = registry::KindOf(definition);
  if (!kind) return absl::InvalidArgumentError("Invalid check: TTL must be > 0 for TTL checks");
  if (kind->run != CheckRun::kNothing && definition.interval <= absl::ZeroDuration()) {
    return absl::InvalidArgumentError(
        "Invalid check: Interval must be > 0 for Script, HTTP, or TCP checks");
  }
  const auto found = checks_.find(definition.id);
  if (found != checks_.end() && found->second->definition == definition) return absl::OkStatus();
  auto check = std::make_unique<Check>(definition, *kind, loop_.uv());
  if (found != checks_.end() && HasSameTarget(found->second->definition, definition))
    check->history = found->second->history;
  Remove(definition.id);
  check->status = initial;
  check->output_octets_max = definition.output_octets_max > 0
                                 ? static_cast<size_t>(definition.output_octets_max)
                                 : options_.output_octets_max;
  Schedule(*check, ttl_deadline);
  checks_[definition.id] = std::move(check);
  return absl::OkStatus();
}

// Sets when the check is first due.
void CheckRunner::Schedule(Check& check, MonotonicTime ttl_deadline) {
  if (check.type == CheckType::kAlias) {
    AliasesChanged();
    return;
  }
  if (check.type == CheckType::kTtl) {
    const MonotonicTime now = clock_.Monotonic();
    // Never later than after a report now: a stored deadline may come from a wrong clock.
    const MonotonicTime latest = now + check.definition.ttl;
    StartTtl(check, ttl_deadline > now ? std::min(ttl_deadline, latest) : latest);
    return;
  }
  check.timeout = TimeoutOf(check.definition, check.run);
  check.interval = std::max(check.definition.interval, options_.interval_min);
  if (check.interval != check.definition.interval) {
    PHAROS_LOG(kWarn, "agent.checks",
               "check has interval below minimum: check=%s minimum_interval=%s",
               check.definition.id, FormatGoDuration(options_.interval_min));
  }
  check.pool = check.run == CheckRun::kProcess ? &processes_ : &network_;
  check.lane = &check.pool->prompt;
  check.pause = check.interval;
  check.timer.Once(RandomPart(check.interval), [this, &check] { WaitForTurn(check); });
}

absl::Duration CheckRunner::RandomPart(absl::Duration whole) {
  return whole * (static_cast<double>(random_.Below(1'000'000)) / 1'000'000);
}

void CheckRunner::SetAnswered(const std::string& id) {
  const auto found = checks_.find(id);
  if (found != checks_.end()) found->second->history.has_answered = true;
}

void CheckRunner::RunAfter(std::string_view id, absl::Duration delay) {
  const auto found = checks_.find(std::string(id));
  if (found == checks_.end()) return;
  Check& check = *found->second;
  if (check.pool == nullptr || check.probe != nullptr || check.waiting) return;
  check.pause = RandomPart(check.interval);
  check.is_in_burst = check.pool == &processes_ && check.status == Health::kCritical;
  if (check.is_in_burst) ++burst_runs_;
  check.timer.Once(delay, [this, &check] { WaitForTurn(check); });
}

void CheckRunner::RunEarly(const std::string& id, bool goes_first) {
  const auto found = checks_.find(id);
  if (found == checks_.end() || found->second->pool == nullptr) return;
  std::deque<std::string>& early = found->second->pool->early;
  goes_first ? early.push_front(id) : early.push_back(id);
  holds_early_runs_ = true;
  early_timer_.Once(kEarlyDelay, [this] {
    holds_early_runs_ = false;
    StartWaiting(network_);
    StartWaiting(processes_);
  });
}

void CheckRunner::SetTlsFiles(const TlsSettings& files) { tls_.SetFiles(files); }

void CheckRunner::Remove(std::string_view id) {
  const auto found = checks_.find(std::string(id));
  if (found == checks_.end()) return;
  const std::unique_ptr<Check> check = std::move(found->second);
  checks_.erase(found);
  if (check->waiting) check->lane->waiting.erase(*check->waiting);
  if (check->probe == nullptr) return;
  EndRun(*check);
  StartWaiting(*check->pool);
}

void CheckRunner::WaitForTurn(Check& check) {
  check.waiting = check.lane->waiting.insert(check.lane->waiting.end(), &check);
  StartWaiting(*check.pool);
}

void CheckRunner::StartWaiting(Pool& pool) {
  if (starting_) return;  // Called by `report`, from below: the loop there goes on.
  starting_ = true;
  while (pool.running() < pool.runs_max && pool.waiting() > 0) {
    Lane& lane = pool.prompt.waiting.empty() ? pool.hanging : pool.prompt;
    if (&lane == &pool.hanging && 2 * lane.running >= pool.runs_max) break;
    Check& next = *lane.waiting.front();
    lane.waiting.pop_front();
    next.waiting.reset();
    Begin(next);
  }
  while (!holds_early_runs_ && pool.running() < pool.early_runs_max && !pool.early.empty()) {
    const auto found = checks_.find(pool.early.front());
    pool.early.pop_front();
    if (found == checks_.end()) continue;
    Check& next = *found->second;
    if (next.pool != &pool || next.reported || next.probe != nullptr || next.waiting) continue;
    next.pause = RandomPart(next.interval);
    next.is_early = true;
    Begin(next);
  }
  starting_ = false;
}

void CheckRunner::Begin(Check& check) {
  ++runs_;
  ++check.lane->running;
  check.probe = MakeProbe(check);
  check.is_extended = false;
  uv_update_time(loop_.uv());
  check.timer.Once(check.timeout, [this, &check, deadline = clock_.Monotonic() + check.timeout] {
    OnRunDeadline(check, deadline);
  });
  std::optional<ProbeResult> result = check.probe->Start([this, &check](ProbeResult done) {
    TakeResult(check, std::move(done), /*timed_out=*/false);
  });
  if (result) Complete(check, *std::move(result), /*timed_out=*/false);
}

std::unique_ptr<Probe> CheckRunner::MakeProbe(Check& check) const {
  const CheckDefinition& definition = check.definition;
  const size_t octets_max = check.output_octets_max;
  switch (check.type) {
    case CheckType::kHttp:
      return MakeHttpProbe(context_, definition, octets_max);
    case CheckType::kTcp:
      return MakeTcpProbe(context_, definition);
    case CheckType::kUdp:
      return MakeUdpProbe(context_, definition, check.history);
    case CheckType::kGrpc:
      return MakeGrpcProbe(context_, definition, check.timeout);
    case CheckType::kH2Ping:
      return MakeH2PingProbe(context_, definition);
    case CheckType::kDocker:
      return MakeDockerProbe(context_, definition, octets_max, check.timeout, check.history);
    case CheckType::kScript:
      return MakeScriptProbe(context_, definition, octets_max);
    case CheckType::kOsService:
      return MakeOsServiceProbe(context_, definition, octets_max);
    case CheckType::kTtl:
    case CheckType::kAlias:
      break;
  }
  CHECK(false);
  return nullptr;  // Never reached, which a compiler does not see when it does not optimise.
}

void CheckRunner::TakeResult(Check& check, ProbeResult result, bool timed_out) {
  Pool& pool = *check.pool;
  Complete(check, std::move(result), timed_out);
  StartWaiting(pool);
}

void CheckRunner::OnRunDeadline(Check& check, MonotonicTime deadline) {
  MonotonicTime due = deadline + std::min(check.probe->QueuedFor(), kQueuedMax);
  if (check.is_in_burst && !check.reported)
    due = due + std::min(kBurstAllowance * (burst_runs_ - 1), kBurstAllowanceMax);
  if (const absl::Duration left = due - clock_.Monotonic();
      due > deadline && left >= absl::Milliseconds(1)) {
    uv_update_time(loop_.uv());
    return check.timer.Once(left, [this, &check, deadline] { OnRunDeadline(check, deadline); });
  }
  const auto time_out = [this, &check] { TakeTimeout(check); };
  if (!ExtendIfLate(check, due, check.timeout, time_out)) time_out();
}

void CheckRunner::TakeTimeout(Check& check) {
  ProbeResult result = check.probe->TimedOut(check.timeout);
  if (result.status != Health::kPassing) ++timeouts_;
  TakeResult(check, std::move(result), /*timed_out=*/true);
}

// `report` may remove the check: nothing may follow.
void CheckRunner::Complete(Check& check, ProbeResult result, bool timed_out) {
  EndRun(check);
  check.lane = timed_out ? &check.pool->hanging : &check.pool->prompt;
  check.timer.Once(std::exchange(check.pause, check.interval),
                   [this, &check] { WaitForTurn(check); });
  // Its program may still be starting, and a warning would put it into DNS.
  if (std::exchange(check.is_early, false) && result.status != Health::kPassing)
    return Tell(check, Health::kCritical, std::move(result.output));
  const std::optional<Health> moved = check.thresholds.Take(result.status);
  if (moved) {
    Tell(check, *moved, std::move(result.output));
  } else {
    Tell(check, check.status, check.output);
  }
}

void CheckRunner::EndRun(Check& check) {
  check.probe.reset();
  --check.lane->running;
}

void CheckRunner::Tell(Check& check, Health status, std::string output) {
  if (options_.discard_output) output.clear();
  check.status = status;
  check.output = ToUtf8(output);
  check.reported = true;
  report_({.id = check.definition.id,
           .status = status,
           .output = check.output,
           .has_answered = check.history.has_answered});
}

absl::Status CheckRunner::UpdateTtl(std::string_view id, Health status, std::string output) {
  const auto found = checks_.find(std::string(id));
  if (found == checks_.end()) {
    return absl::NotFoundError(absl::StrFormat(
        "Unknown check ID \"%s\". Ensure that the check ID is passed, not the check name.", id));
  }
  Check& check = *found->second;
  if (check.type != CheckType::kTtl) {
    return absl::FailedPreconditionError(
        absl::StrFormat("CheckID \"%s\" does not have associated TTL", id));
  }
  StartTtl(check, clock_.Monotonic() + check.definition.ttl);
  Tell(check, status, CutTtlOutput(std::move(output), check.output_octets_max));
  return absl::OkStatus();
}

void CheckRunner::StartTtl(Check& check, MonotonicTime deadline) {
  check.ttl_deadline = deadline;
  check.drain = 0;
  check.is_extended = false;
  // Otherwise the timer would count from the start of this turn of the loop.
  uv_update_time(loop_.uv());
  check.timer.Once(deadline - clock_.Monotonic(), [this, &check] { OnTtlDeadline(check); });
}

void CheckRunner::OnTtlDeadline(Check& check) {
  if (drain_ == nullptr) return OnDrained(check);
  check.drain = ++last_drain_;
  uv_update_time(loop_.uv());
  check.timer.Once(kDrainMax, [this, &check] { ExpireTtl(check); });
  drain_([this, id = check.definition.id, drain = check.drain] {
    const auto found = checks_.find(id);
    if (found != checks_.end() && found->second->drain == drain) OnDrained(*found->second);
  });
}

void CheckRunner::OnDrained(Check& check) {
  if (!ExtendIfLate(check, check.ttl_deadline, check.definition.ttl,
                    [this, &check] { OnTtlDeadline(check); })) {
    ExpireTtl(check);
  }
}

bool CheckRunner::ExtendIfLate(Check& check, MonotonicTime deadline, absl::Duration limit,
                               std::function<void()> then) {
  if (clock_.Monotonic() - deadline < kLate || std::exchange(check.is_extended, true)) return false;
  uv_update_time(loop_.uv());
  check.timer.Once(std::min(limit, kExtensionMax), std::move(then));
  return true;
}

void CheckRunner::ExpireTtl(Check& check) {
  check.drain = 0;
  check.timer.Cancel();
  Tell(check, Health::kCritical,
       check.output.empty()
           ? "TTL expired"
           : absl::StrFormat("TTL expired (last output before timeout follows): %s", check.output));
}

std::optional<MonotonicTime> CheckRunner::TtlDeadline(std::string_view id) const {
  const auto found = checks_.find(std::string(id));
  if (found == checks_.end() || found->second->type != CheckType::kTtl) return std::nullopt;
  return found->second->ttl_deadline;
}

void CheckRunner::AliasesChanged() {
  aliases_timer_.Once(absl::ZeroDuration(), [this] { ReadAliases(); });
}

void CheckRunner::ReadAliases() {
  if (alias_state_ == nullptr) return;
  // Ids, as `report` may add and remove checks.
  std::vector<std::string> ids;
  for (const auto& [id, check] : checks_) {
    if (check->type == CheckType::kAlias) ids.push_back(id);
  }
  for (const std::string& id : ids) {
    const auto found = checks_.find(id);
    if (found == checks_.end() || found->second->type != CheckType::kAlias) continue;
    Check& check = *found->second;
    std::optional<AliasResult> known = alias_state_(check.definition);
    if (!known) continue;
    AliasResult& now = *known;
    // Aliases of each other would quote each other without end.
    now.output.resize(std::min(now.output.size(), check.output_octets_max));
    const std::string output = options_.discard_output ? "" : ToUtf8(now.output);
    if (check.reported && check.status == now.status && check.output == output) continue;
    Tell(check, now.status, output);
  }
}

RunnerCounts CheckRunner::Counts() const {
  RunnerCounts counts;
  for (const auto& [id, check] : checks_) {
    ++counts.checks[static_cast<size_t>(check->type)][static_cast<size_t>(check->status)];
  }
  counts.runs = runs_;
  counts.timeouts = timeouts_;
  counts.running = network_.running() + processes_.running();
  counts.waiting = network_.waiting() + processes_.waiting();
  counts.children = children_.count();
  return counts;
}

}  // namespace pharos::agent
