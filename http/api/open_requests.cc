#include "http/api/open_requests.h"

#include <utility>

#include "base/times.h"
#include "http/server/errors.h"

namespace pharos::http {
namespace {

constexpr absl::Duration kOpenRequestsTick = absl::Milliseconds(250);
// A token can expire while no leader deletes it.
constexpr uint64_t kRecheckAnywayMs = 10'000;
constexpr size_t kForgetAtLeast = 64;

}  // namespace

absl::Status CheckRouteRight(const Exchange& exchange, const acl::AccessControl& control) {
  const Right& right = exchange.right();
  if (right.kind() != Right::Kind::kResource) return absl::OkStatus();
  const bool of_agent = right.resource() == acl::Resource::kAgent;
  return exchange.access()->Check(right.resource(), right.level(),
                                  of_agent ? control.options().node_name : "");
}

void OpenRequests::Add(const std::shared_ptr<Exchange>& exchange) {
  if (open_.size() >= forget_at_) ForgetAnswered();
  open_.push_back(exchange);
  if (!std::exchange(ticks_, true)) timer_.Once(kOpenRequestsTick, [this] { Tick(); });
}

absl::Status OpenRequests::Recheck(Exchange& exchange) const {
  const Published<registry::Snapshot>::ReadGuard snapshot(catalog_);
  absl::Status known = exchange.access()->Refresh(*snapshot);
  if (!known.ok() && exchange.right().kind() != Right::Kind::kAny) return known;
  return CheckRouteRight(exchange, control_);
}

void OpenRequests::ForgetAnswered() {
  std::erase_if(open_, [](const std::weak_ptr<Exchange>& weak) {
    const std::shared_ptr<Exchange> exchange = weak.lock();
    return exchange == nullptr || exchange->gone();
  });
  forget_at_ = 2 * open_.size() + kForgetAtLeast;
}

void OpenRequests::Tick() {
  const uint64_t version = control_.version();
  const uint64_t index = Published<registry::Snapshot>::ReadGuard(catalog_)->acl().index();
  if (index != checked_index_ || version != checked_version_ ||
      NowMs() - checked_ms_ >= kRecheckAnywayMs) {
    checked_index_ = index;
    checked_version_ = version;
    checked_ms_ = NowMs();
    ForgetAnswered();
    // A copy, as the end of one request lets the next of its connection begin.
    const std::vector<std::weak_ptr<Exchange>> open = open_;
    for (const std::weak_ptr<Exchange>& weak : open) {
      const std::shared_ptr<Exchange> exchange = weak.lock();
      if (exchange == nullptr || exchange->gone()) continue;
      if (const absl::Status may = Recheck(*exchange); !may.ok())
        exchange->Abort(ErrorResponse(may));
    }
  }
  ticks_ = !open_.empty();
  if (ticks_) timer_.Once(kOpenRequestsTick, [this] { Tick(); });
}

}  // namespace pharos::http
