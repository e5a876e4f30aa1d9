#include "cluster/follow/open_calls.h"

#include <utility>

#include "absl/time/clock.h"

namespace pharos::cluster {
namespace {

// A request that arrives while the port closes is lost, so the senders must have moved. Longer than
// the pause of HttpRelay between two attempts.
constexpr absl::Duration kIdleAfter = absl::Milliseconds(200);
constexpr absl::Duration kIdlePoll = absl::Milliseconds(10);

}  // namespace

std::optional<Subscription> OpenCalls::Add(Kind kind, std::function<void()> refuse) {
  const MutexLock lock(mutex_);
  if (kind == Kind::kRequest) last_request_ = MonotonicTime::Now();
  if (Of(kind).are_refused) return std::nullopt;
  Of(kind).open.emplace(++last_number_, std::move(refuse));
  return Subscription([this, kind, number = last_number_] {
    const MutexLock ending(mutex_);
    Of(kind).open.erase(number);
  });
}

void OpenCalls::Drain(MonotonicTime deadline) {
  Refuse(Kind::kCatalogStream);
  {
    const MutexLock lock(mutex_);
    Of(Kind::kRequest).are_refused = true;
  }
  Refuse(Kind::kWatch);
  while (!IsIdle() && MonotonicTime::Now() < deadline) absl::SleepFor(kIdlePoll);
}

void OpenCalls::Refuse(Kind kind) {
  {
    const MutexLock lock(mutex_);
    Of(kind).are_refused = true;
  }
  End(kind);
}

void OpenCalls::End(Kind kind) {
  MutexLock lock(mutex_);
  const auto open = std::exchange(Of(kind).open, {});
  lock.Unlock();
  for (const auto& [number, refuse] : open) refuse();
}

bool OpenCalls::IsIdle() {
  const MutexLock lock(mutex_);
  return Of(Kind::kRequest).open.empty() && MonotonicTime::Now() - last_request_ >= kIdleAfter;
}

}  // namespace pharos::cluster
