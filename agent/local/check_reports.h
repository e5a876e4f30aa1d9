// Takes the results of health checks into LocalState, and tells the catalog. A new status goes at
// once. New output alone waits for check_update_interval, because some checks print something else
// on each run. On the loop's thread.
#pragma once

#include <functional>
#include <string>
#include <utility>

#include "agent/checks/runner.h"
#include "agent/local/state.h"
#include "base/clock.h"
#include "base/loop.h"

namespace pharos::agent {

class CheckReports {
 public:
  // Called after checks were added to LocalState::changed.
  using Push = std::function<void()>;

  CheckReports(Loop& loop, const Clock& clock, LocalState& state, Push push)
      : clock_(clock), state_(state), push_(std::move(push)), timer_(loop.uv()) {}

  void Configure(absl::Duration update_interval, bool discard_output) {
    output_delay_ = update_interval;
    discard_output_ = discard_output;
  }
  void OnReport(CheckReport report);

 private:
  void PushOutputLater(const std::string& id, bool is_first);
  void PushOutputs();

  const Clock& clock_;
  LocalState& state_;
  const Push push_;
  absl::Duration output_delay_;
  bool discard_output_ = false;
  MonotonicTime outputs_due_ = MonotonicTime::InfiniteFuture();
  LoopTimer timer_;
};

}  // namespace pharos::agent
