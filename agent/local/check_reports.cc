#include "agent/local/check_reports.h"

#include <algorithm>

#include "absl/strings/str_format.h"
#include "base/log.h"
#include "registry/check_output.h"

namespace pharos::agent {
namespace {

constexpr absl::Duration kFirstOutputDelay = absl::Seconds(3);

}  // namespace

void CheckReports::OnReport(CheckReport report) {
  const auto found = state_.checks.find(report.id);
  if (found == state_.checks.end()) return;
  LocalCheck& check = found->second;
  if (discard_output_) report.output.clear();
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
  PushOutputLater(report.id, is_first_output);
}

void CheckReports::PushOutputLater(const std::string& id, bool is_first) {
  // A new check that fails from the start should soon say why.
  const absl::Duration delay =
      is_first ? std::min(output_delay_, kFirstOutputDelay) : output_delay_;
  const MonotonicTime due = MonotonicTime::Now() + delay;
  state_.changed_outputs.insert(id);
  if (outputs_due_ <= due) return;
  outputs_due_ = due;
  timer_.Once(delay, [this] { PushOutputs(); });
}

void CheckReports::PushOutputs() {
  outputs_due_ = MonotonicTime::InfiniteFuture();
  for (const std::string& id : std::exchange(state_.changed_outputs, {})) {
    state_.changed.insert(RecordKey::Check(id));
  }
  push_();
}

}  // namespace pharos::agent
