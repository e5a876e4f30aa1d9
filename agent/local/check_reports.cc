#include "agent/local/check_reports.h"

#include <algorithm>

#include "absl/strings/str_format.h"
#include "base/log.h"
#include "base/random.h"
#include "registry/check_output.h"

namespace pharos::agent {
namespace {

constexpr absl::Duration kFirstOutputDelay = absl::Seconds(3);
constexpr size_t kCheckUpdateBytes = 256;  // Without the output.

}  // namespace

void CheckReports::OnReport(CheckReport report) {
  const auto found = state_.checks.find(report.id);
  if (found == state_.checks.end()) return;
  LocalCheck& check = found->second;
  if (config_.discard_output) report.output.clear();
  const bool new_status = check.status != report.status;
  const bool new_output = check.output != report.output;
  const bool is_first_output = !std::exchange(check.has_reported, true);
  if (new_status) {
    const bool critical = report.status == registry::Health::kCritical;
    check.critical_since = critical ? clock_.Monotonic() : MonotonicTime::InfiniteFuture();
    const std::string& service = check.definition.service_id;
    const std::string cause =
        report.status == registry::Health::kPassing ? "" : registry::CauseOf(report.output);
    WriteLog(critical ? LogLevel::kWarn : LogLevel::kInfo, "agent",
             absl::StrFormat("Check is now %s: check=%s%s%s%s%s", HealthName(report.status),
                             report.id, service.empty() ? "" : " service=", service,
                             cause.empty() ? "" : ": ", cause));
  }
  check.status = report.status;
  check.output = std::move(report.output);
  if (new_status) {
    state_.changed_outputs.erase(report.id);
    state_.changed.insert(RecordKey::Check(report.id));
    return push_();
  }
  if (!new_output) return;
  state_.changed_outputs.insert(report.id);
  if (!is_first_output) return PushWithin(config_.update_interval);
  // A new check that fails from the start should soon say why.
  first_outputs_.insert(report.id);
  PushWithin(std::min(config_.update_interval, kFirstOutputDelay));
}

void CheckReports::PushWithin(absl::Duration limit) {
  const MonotonicTime now = MonotonicTime::Now();
  if (outputs_due_ <= now + limit) return;
  // Agents that have started together must not all push at once.
  outputs_due_ = now + limit / 1000 * static_cast<int64_t>(800 + SecureRandomU64() % 200);
  timer_.Once(outputs_due_ - now, [this] { PushOutputs(); });
}

void CheckReports::PushOutputs() {
  outputs_due_ = MonotonicTime::InfiniteFuture();
  const bool is_limited = config_.limits_output_rate && clock_.Monotonic() < limited_until_;
  size_t bytes = 0;
  for (const std::string& id : std::exchange(state_.changed_outputs, {})) {
    const auto found = state_.checks.find(id);
    const bool counts = found != state_.checks.end() &&
                        found->second.status == registry::Health::kPassing &&
                        !first_outputs_.contains(id);
    if (counts && is_limited) {
      state_.changed_outputs.insert(id);
      continue;
    }
    if (counts) bytes += kCheckUpdateBytes + found->second.output.size();
    state_.changed.insert(RecordKey::Check(id));
  }
  first_outputs_.clear();
  if (bytes > 0)
    limited_until_ =
        clock_.Monotonic() + absl::Seconds(bytes * count_nodes_()) / kFleetBytesPerSecond;
  if (!state_.changed_outputs.empty()) PushWithin(config_.update_interval);
  push_();
}

}  // namespace pharos::agent
