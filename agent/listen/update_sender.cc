#include "agent/listen/update_sender.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_format.h"
#include "base/log/cause_code.h"
#include "base/log/log.h"
#include "base/random.h"

namespace pharos::agent {
namespace {

constexpr absl::Duration kLeadershipPoll = absl::Milliseconds(500);
constexpr absl::Duration kResponseTimeout = absl::Seconds(10);

}  // namespace

UpdateSender::UpdateSender(uv_loop_t* loop, const Clock& clock, ZoneUpdateConfig config,
                           std::string datacenter, std::function<bool()> may_write,
                           std::function<void()> on_event)
    : loop_(loop),
      clock_(clock),
      config_(std::move(config)),
      datacenter_(std::move(datacenter)),
      may_write_(std::move(may_write)),
      on_event_(std::move(on_event)),
      updater_(config_.zone, config_.domain, datacenter_, config_.key, clock, SecureRandomU64()),
      timer_(std::make_unique<LoopTimer>(loop)) {}

void UpdateSender::Change(const dns::ZoneChange& change) {
  updater_.Change(change);
  if (!updater_.is_waiting()) SendNext();
}

void UpdateSender::Stop() {
  timer_.reset();
  exchange_.reset();
}

void UpdateSender::SendNext() {
  exchange_.reset();
  const MonotonicTime now = clock_.Monotonic();
  if (std::exchange(is_writer_, may_write_()) && !is_writer_) updater_.Forget();
  const std::vector<std::vector<uint8_t>> messages =
      is_writer_ ? updater_.TakeMessages(now) : std::vector<std::vector<uint8_t>>();
  on_event_();
  if (messages.empty()) {
    const absl::Duration wait = is_writer_ ? updater_.next_due() - now : kLeadershipPoll;
    return timer_->Once(std::clamp(wait, absl::Milliseconds(1), kLeadershipPoll),
                        [this] { SendNext(); });
  }
  const std::vector<Octets> views(messages.begin(), messages.end());
  exchange_ = dns::UpstreamSocket::Open(loop_, *this, ++exchange_id_, *config_.server, views);
  if (exchange_ == nullptr) return Fail("no socket or no route");
  timer_->Once(kResponseTimeout, [this] { Fail("timed out"); });
}

void UpdateSender::Fail(std::string why) {
  updater_.OnFailure(std::move(why), clock_.Monotonic());
  LogChanges();
  SendNext();
}

void UpdateSender::OnMessage(uint64_t exchange, const SocketAddress& /*source*/,
                             MutableOctets message) {
  if (exchange != exchange_id_) return;
  updater_.OnResponse(message, clock_.Monotonic());
  LogChanges();
  if (!updater_.is_waiting()) return SendNext();
  timer_->Once(kResponseTimeout, [this] { Fail("timed out"); });
}

void UpdateSender::OnError(uint64_t exchange) {
  if (exchange == exchange_id_ && exchange_ != nullptr) Fail("the connection was refused or lost");
}

void UpdateSender::LogChanges() {
  const std::string server = config_.server->ToString();
  if (logged_failure_ != updater_.failure()) {
    logged_failure_ = updater_.failure();
    if (logged_failure_.empty()) {
      PHAROS_LOG(kInfo, "agent.zone", "Zone update recovered: server=%s", server);
    } else {
      PHAROS_LOG(kWarn, "agent.zone", "Zone update failed, retrying: server=%s reason=\"%s\"",
                 server, logged_failure_);
    }
  }
  if (std::exchange(logged_owner_, updater_.owner()) != logged_owner_ &&
      logged_owner_ != datacenter_) {
    PHAROS_LOG(kInfo, "agent.zone",
               "Another datacenter owns the zone_update domain, so this one writes only names "
               "under %s.%s owner=%s",
               datacenter_, config_.domain.ToText(), logged_owner_);
  }
  const MonotonicTime now = clock_.Monotonic();
  const uint64_t refusals = updater_.counts().refused_records;
  if (refusals == logged_refusals_ || now < refusal_logged_ + absl::Minutes(1)) return;
  logged_refusals_ = refusals;
  refusal_logged_ = now;
  PHAROS_LOG(kWarn, "agent.zone",
             "The primary refused a record, which will be retried; see the primary's log for the "
             "reason (check-names, key policy or a limit): server=%s %s refused_before=%d",
             server, updater_.last_refusal(), refusals - 1);
}

std::vector<dns::ZoneProblem> UpdateSender::Problems() const {
  std::vector<dns::ZoneProblem> problems;
  if (!is_writer_) return problems;
  const std::string server = config_.server->ToString(), zone = config_.zone.ToText();
  if (!updater_.failure().empty()) {
    problems.push_back(
        {dns::ZoneProblem::kUpdate, server, zone,
         absl::StrFormat("Updates of zone %s at %s fail: %s", zone, server, updater_.failure()),
         updater_.suspects_settings() ? cause_code::kZoneSettings : ""});
  }
  if (updater_.refused_now() > 0) {
    problems.push_back(
        {dns::ZoneProblem::kRefused, server, zone,
         absl::StrFormat("The primary %s refuses %d record%s, most recently %s", server,
                         updater_.refused_now(), updater_.refused_now() == 1 ? "" : "s",
                         updater_.last_refusal())});
  }
  return problems;
}

}  // namespace pharos::agent
