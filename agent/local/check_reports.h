// Takes the results of health checks into LocalState, and tells the catalog. A new status goes at
// once. New output alone waits for check_update_interval, because some checks print something else
// on each run. On the loop's thread.
//
// Every agent receives every output. So a passing check whose output keeps changing also has a rate
// limit of its own: kFleetBytesPerSecond divided by the number of agents. Output that then stays
// the same is still sent within check_update_interval, and any other within kOutputDelayMax.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>

#include "agent/checks/runner.h"
#include "agent/local/state/state.h"
#include "base/clock.h"
#include "base/threads/loop.h"
#include "config/config.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::agent {

// The nodes that run an agent. It visits every node.
size_t CountAgents(const registry::Snapshot& catalog);

class CheckReports {
 public:
  static constexpr int64_t kFleetBytesPerSecond = 1024;
  static constexpr absl::Duration kOutputDelayMax = absl::Hours(1);

  // Called after checks were added to LocalState::changed.
  using Push = std::function<void()>;

  CheckReports(Loop& loop, const Clock& clock, LocalState& state, Push push,
               std::function<size_t()> count_agents)
      : clock_(clock),
        state_(state),
        push_(std::move(push)),
        count_agents_(std::move(count_agents)),
        timer_(loop.uv()) {}

  void Configure(const ChecksConfig& config) { config_ = config; }
  void OnReport(CheckReport report);

 private:
  struct Limit {
    MonotonicTime until, changed_at;
  };

  void PushWithin(absl::Duration limit);
  void PushOutputs();

  const Clock& clock_;
  LocalState& state_;
  const Push push_;
  const std::function<size_t()> count_agents_;
  ChecksConfig config_;
  std::set<std::string> first_outputs_;  // By check ID. They are exempt from the limit.
  std::map<std::string, Limit> limits_;  // By check ID.
  MonotonicTime outputs_due_ = MonotonicTime::InfiniteFuture();
  LoopTimer timer_;
};

}  // namespace pharos::agent
