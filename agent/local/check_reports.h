// Takes the results of health checks into LocalState, and tells the catalog. A new status goes at
// once. New output alone waits for check_update_interval, because some checks print something else
// on each run. On the loop's thread.
//
// Every agent receives every output. So the output of passing checks also has a rate limit, which
// is this node's share of kFleetBytesPerSecond.
#pragma once

#include <functional>
#include <set>
#include <string>
#include <utility>

#include "agent/checks/runner.h"
#include "agent/local/state.h"
#include "base/clock.h"
#include "base/loop.h"
#include "config/config.h"

namespace pharos::agent {

class CheckReports {
 public:
  static constexpr int64_t kFleetBytesPerSecond = 1024;

  // Called after checks were added to LocalState::changed.
  using Push = std::function<void()>;

  CheckReports(Loop& loop, const Clock& clock, LocalState& state, Push push,
               std::function<size_t()> count_nodes)
      : clock_(clock),
        state_(state),
        push_(std::move(push)),
        count_nodes_(std::move(count_nodes)),
        timer_(loop.uv()) {}

  void Configure(const ChecksConfig& config) { config_ = config; }
  void OnReport(CheckReport report);

 private:
  void PushWithin(absl::Duration limit);
  void PushOutputs();

  const Clock& clock_;
  LocalState& state_;
  const Push push_;
  const std::function<size_t()> count_nodes_;
  ChecksConfig config_;
  std::set<std::string> first_outputs_;  // By check ID. They are exempt from the limit.
  MonotonicTime limited_until_ = MonotonicTime::InfinitePast();
  MonotonicTime outputs_due_ = MonotonicTime::InfiniteFuture();
  LoopTimer timer_;
};

}  // namespace pharos::agent
