#include "agent/local/check_reports.h"

#include <algorithm>
#include <optional>

#include "absl/strings/str_format.h"
#include "agent/local/state/registration.h"
#include "base/log/log.h"
#include "base/random.h"
#include "registry/records/check_output.h"

namespace pharos::agent {
namespace {

constexpr absl::Duration kFirstOutputDelay = absl::Seconds(3);
constexpr size_t kCheckUpdateBytes = 256;  // Without the output.

}  // namespace

size_t CountAgents(const registry::Snapshot& catalog) {
  size_t agents = 0;
  catalog.ForEachNode([&agents](const registry::NodeEntry& node) {
    if (node.FindCheck(kSerfHealth) != nullptr) ++agents;
  });
  return agents;
}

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
  if (const auto limit = limits_.find(report.id); limit != limits_.end())
    limit->second.changed_at = clock_.Monotonic();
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
  const MonotonicTime now = clock_.Monotonic();
  const absl::Duration interval = config_.update_interval;
  std::erase_if(limits_, [now](const auto& limit) { return limit.second.until <= now; });
  std::optional<size_t> agents;
  for (const std::string& id : std::exchange(state_.changed_outputs, {})) {
    const auto found = state_.checks.find(id);
    if (config_.limits_output_rate && found != state_.checks.end() &&
        found->second.status == registry::Health::kPassing && !first_outputs_.contains(id)) {
      const auto limit = limits_.find(id);
      if (limit != limits_.end() && now - limit->second.changed_at < interval / 2) {
        state_.changed_outputs.insert(id);
        PushWithin(limit->second.changed_at + interval - now);  // That change may be its last.
        continue;
      }
      if (!agents) agents = count_agents_();
      const size_t bytes = kCheckUpdateBytes + found->second.output.size();
      const absl::Duration pause = absl::Seconds(bytes * *agents) / kFleetBytesPerSecond;
      limits_[id].until = now + std::min(pause, kOutputDelayMax - interval);
    }
    state_.changed.insert(RecordKey::Check(id));
  }
  first_outputs_.clear();
  push_();
}

}  // namespace pharos::agent
