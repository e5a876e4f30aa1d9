// Repeats a step of the chart, which may start before what it needs.
#pragma once

#include <functional>
#include <nlohmann/json.hpp>
#include <string>

#include "absl/status/status.h"
#include "absl/time/clock.h"
#include "base/log.h"
#include "base/times.h"

namespace pharos::agent::chart {

// Calls `attempt` until it returns OK or FailedPrecondition, or the time is up, and returns its
// last result. Logs each new reason to wait.
inline absl::Status Retry(absl::Duration limit, const std::function<absl::Status()>& attempt) {
  const MonotonicTime start = MonotonicTime::Now();
  for (absl::Status logged;; absl::SleepFor(absl::Milliseconds(500))) {
    absl::Status status;
    try {
      status = attempt();
    } catch (const nlohmann::json::exception& error) {
      status = absl::DataLossError(std::string("unexpected JSON: ") + error.what());
    }
    if (status.ok() || absl::IsFailedPrecondition(status) || MonotonicTime::Now() - start >= limit)
      return status;
    if (status != logged) PHAROS_LOG(kInfo, "chart", "Waiting: %s", status.message());
    logged = status;
  }
}

}  // namespace pharos::agent::chart
