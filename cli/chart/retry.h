// Repeats a step of the chart, which may start before what it needs.
#pragma once

#include <functional>
#include <nlohmann/json.hpp>
#include <string>

#include "absl/status/status.h"
#include "base/log/log.h"
#include "cli/client/wait_for.h"

namespace pharos::agent::chart {

// WaitFor, which also logs each new reason to wait.
inline absl::Status Retry(absl::Duration limit, const std::function<absl::Status()>& attempt) {
  absl::Status logged;
  const auto attempt_and_log = [&] {
    absl::Status status;
    try {
      status = attempt();
    } catch (const nlohmann::json::exception& error) {
      status = absl::DataLossError(std::string("unexpected JSON: ") + error.what());
    }
    if (!status.ok() && !absl::IsFailedPrecondition(status) && status != logged)
      PHAROS_LOG(kInfo, "chart", "Waiting: %s", status.message());
    return logged = status;
  };
  return WaitFor(limit, attempt_and_log, absl::Milliseconds(500));
}

}  // namespace pharos::agent::chart
