// Runs an agent's health checks: each in its interval, thousands on one thread, and tells the owner
// how each run went.
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <functional>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "agent/checks/children.h"
#include "agent/checks/options.h"
#include "agent/checks/probe.h"
#include "base/clock.h"
#include "base/random.h"
#include "base/threads/loop.h"
#include "config/definition.h"
#include "net/http/curl_multi.h"
#include "registry/records/check_definition.h"
#include "registry/records/types.h"

namespace pharos::agent {

// What a check says now. `output` is UTF-8.
struct CheckReport {
  std::string id;
  registry::Health status = registry::Health::kCritical;
  std::string output;
  bool has_answered = false;  // As in ProbeHistory.
};

// What an alias check says: the state of what it stands for.
struct AliasResult {
  registry::Health status = registry::Health::kPassing;
  std::string output = "No checks found.";
};

struct RunnerCounts {
  // [CheckType][registry::Health]: checks by what was last reported, or set as `initial`.
  std::array<std::array<size_t, 3>, registry::kCheckTypes> checks{};
  uint64_t runs = 0;      // Begun, since the start.
  uint64_t timeouts = 0;  // Of them, those that failed by taking too long.
  size_t running = 0;     // Now.
  size_t waiting = 0;     // Due, behind network_runs_max or process_runs_max.
  size_t children = 0;    // Processes, those killed and not yet gone among them.
};

// All calls, and the calls of `report` and `alias_state`, are on the loop's thread. `report` may
// call the runner, but not destroy it. The process ignores SIGPIPE.
class CheckRunner {
 public:
  using Report = std::function<void(CheckReport)>;
  // nullopt: it cannot be told yet, so the check keeps its status.
  using AliasState = std::function<std::optional<AliasResult>(const CheckDefinition&)>;

  // `report` is called after each completed run, each UpdateTtl and each TTL that passed, with the
  // status after the definition's thresholds (thresholds.h): while they hold a result back, with
  // the status and output of before. For an alias check it is called when what `alias_state` says
  // has changed. `loop` and `clock` are borrowed, and outlive the runner.
  CheckRunner(Loop& loop, const Clock& clock, RunnerOptions options, Report report,
              AliasState alias_state = nullptr);
  // Ends every run; no child is left. The handles close in the loop's next turn, so the loop can
  // stop when this was posted to it before.
  ~CheckRunner();
  CheckRunner(const CheckRunner&) = delete;
  CheckRunner& operator=(const CheckRunner&) = delete;

  // Starts a check with the status `initial`, in place of one with its id; one with an identical
  // definition goes on undisturbed. The first run is within one interval. A TTL check waits until
  // `ttl_deadline`, kept from an earlier run of the agent, or its TTL from now if that has passed.
  // InvalidArgument, in Consul's words: a check of no kind, a timed one without an interval.
  absl::Status Set(const CheckDefinition& definition, registry::Health initial,
                   MonotonicTime ttl_deadline = MonotonicTime::InfinitePast());
  // Says that the target of a UDP check answered before this runner started.
  void SetAnswered(const std::string& id);
  // Runs a timed check after `delay`, once its pool has room, and then within one interval, so that
  // checks stay spread. Nothing for any other id.
  void RunAfter(std::string_view id, absl::Duration delay);
  // Runs a critical check ahead of its schedule, while few others are running. So any number of
  // them cause no burst of processes, and leave room for the checks that are due.
  void RunEarly(const std::string& id, bool goes_first);
  // What checks show and trust over TLS from their next run on, in place of that in the options.
  void SetTlsFiles(const TlsSettings& files);
  // Ends the check, its run too; nothing if there is none.
  void Remove(std::string_view id);

  // Takes what a TTL check was told, and begins its TTL anew. Output beyond the check's bound is
  // cut, which it says. NotFound: no check has this id; FailedPrecondition: it is no TTL check.
  absl::Status UpdateTtl(std::string_view id, registry::Health status, std::string output);
  // Calls its argument on the loop, after the renewals that have reached this agent by now, and not
  // once the runner has ended. A TTL check waits for that before it expires.
  using Drain = std::function<void(std::function<void()>)>;
  void SetDrain(Drain drain) { drain_ = std::move(drain); }
  // When the TTL of a TTL check passes (or passed, if it has); nullopt for every other id.
  std::optional<MonotonicTime> TtlDeadline(std::string_view id) const;

  // Some check that alias checks may stand for has changed: they are looked at in the loop's next
  // turn.
  void AliasesChanged();

  RunnerCounts Counts() const;

 private:
  struct Check;
  // Runs of one sort at the same time, and what waits for its turn, first come first. Checks whose
  // last run timed out come after the others and get at most half of the runs.
  struct Lane {
    size_t running = 0;
    std::list<Check*> waiting;
  };
  struct Pool {
    size_t running() const { return prompt.running + hanging.running; }
    size_t waiting() const { return prompt.waiting.size() + hanging.waiting.size(); }
    size_t runs_max = 0;
    Lane prompt, hanging;
    size_t early_runs_max = 0;
    std::deque<std::string> early;  // Check IDs.
  };

  void Schedule(Check& check, MonotonicTime ttl_deadline);
  absl::Duration RandomPart(absl::Duration whole);
  void WaitForTurn(Check& check);
  void StartWaiting(Pool& pool);
  void Begin(Check& check);
  std::unique_ptr<Probe> MakeProbe(Check& check) const;
  void TakeResult(Check& check, ProbeResult result, bool timed_out);
  void OnRunDeadline(Check& check, MonotonicTime deadline);
  void TakeTimeout(Check& check);
  void Complete(Check& check, ProbeResult result, bool timed_out);
  void EndRun(Check& check);
  void StartTtl(Check& check, MonotonicTime deadline);
  void OnTtlDeadline(Check& check);
  void OnDrained(Check& check);
  bool ExtendIfLate(Check& check, MonotonicTime deadline, absl::Duration limit,
                    std::function<void()> then);
  void ExpireTtl(Check& check);
  void ReadAliases();
  void Tell(Check& check, registry::Health status, std::string output);

  Loop& loop_;
  const Clock& clock_;
  RunnerOptions options_;
  const Report report_;
  const AliasState alias_state_;
  Drain drain_;
  uint64_t last_drain_ = 0;
  Random random_;
  net::CurlMulti curl_;
  net::TlsLoader tls_;
  Children children_;
  ProbeContext context_;
  LoopTimer aliases_timer_, early_timer_;
  Pool network_, processes_;
  bool holds_early_runs_ = false;
  int64_t burst_runs_ = 0;  // Scripts that RunAfter has scheduled.
  bool starting_ = false;   // In StartWaiting.
  uint64_t runs_ = 0;
  uint64_t timeouts_ = 0;
  absl::flat_hash_map<std::string, std::unique_ptr<Check>> checks_;
};

}  // namespace pharos::agent
