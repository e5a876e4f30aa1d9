#include "dns/forward/io/dot_pool.h"

#include <algorithm>
#include <utility>

#include "base/log/log.h"

namespace pharos::dns {
namespace {

// Connections to a serial recursor, and to one on trial: the first copy may be of a dead name.
// dnsmasq accepts 20 from all its clients.
constexpr size_t kSerialConnectionsMax = 16;
constexpr size_t kTrialConnectionsMax = 3;
// Those without a reply so far. Handshakes are expensive, and the recursor may accept no more.
constexpr size_t kUnprovenConnectionsMax = 8;
// No pool grows while all recursors together have this many.
constexpr uint64_t kAllDotConnectionsMax = 256;
// Long enough for the forwarder's liveness probe to overtake a dead name, which saves the trial.
constexpr absl::Duration kTrialAfter = absl::Milliseconds(300);
// How long a recursor counts as serial, or as not serial. Packet loss can make it look serial, and
// an ignored query the opposite.
constexpr absl::Duration kOrderLifetime = absl::Minutes(5);
// A query that is later than this is not copied, or an overloaded recursor would answer none in
// time.
constexpr absl::Duration kCopyWithin = absl::Milliseconds(1500);
// Further connections close soon, since a recursor may have only 20 for all its clients.
constexpr absl::Duration kFirstIdleMax = absl::Seconds(20);
constexpr absl::Duration kFurtherIdleMax = absl::Seconds(1);
// After a connection has failed.
constexpr absl::Duration kGrowthPause = absl::Seconds(1);
// A recursor cannot keep up if this many queries are queued, and the oldest is this late.
constexpr size_t kBacklogToLog = 16;
constexpr absl::Duration kBacklogDelayToLog = absl::Seconds(1);
constexpr absl::Duration kLogInterval = absl::Minutes(1);

}  // namespace

DotPool::DotPool(uv_loop_t* loop, TlsClient& tls, UpstreamSocketOwner& owner, DotCounters& counters,
                 Upstream upstream)
    : loop_(loop),
      tls_(tls),
      owner_(owner),
      counters_(counters),
      upstream_(std::move(upstream)),
      trial_timer_(loop) {}

void DotPool::Replace(DotPool& old) {
  // Not `serial_until_`: a recursor that has gone silent should not get many connections.
  next_trial_ = old.next_trial_;
  next_backlog_log_ = old.next_backlog_log_;
  old.replaced_ = true;
  for (const auto& connection : old.connections_) connection->CloseIfIdle();
}

template <typename Predicate>
DotConnection* DotPool::Find(Predicate matches) const {
  const auto found = std::ranges::find_if(connections_, matches);
  return found == connections_.end() ? nullptr : found->get();
}

DotConnection& DotPool::ClosedConnection() {
  if (auto* const closed = Find([](const auto& each) { return !each->is_open(); })) return *closed;
  Owner& self = *this;
  return *connections_.emplace_back(
      std::make_unique<DotConnection>(loop_, tls_, self, counters_, upstream_,
                                      connections_.empty() ? kFirstIdleMax : kFurtherIdleMax));
}

DotConnection& DotPool::Choose(MonotonicTime now) {
  DotConnection* chosen = nullptr;
  if (now < serial_until_) {
    // A proxy may finish the handshake of a connection that its server does not accept.
    chosen = Find([](const auto& each) { return each->is_free() && each->has_replied(); });
  }
  if (chosen == nullptr) chosen = Find(&DotConnection::has_replied);
  if (chosen == nullptr) chosen = Find(&DotConnection::is_connected);
  if (chosen == nullptr) chosen = Find(&DotConnection::is_open);
  return chosen != nullptr ? *chosen : ClosedConnection();
}

bool DotPool::Send(uint64_t exchange, Octets message) {
  const MonotonicTime now = MonotonicTime::Now();
  DotConnection& connection = Choose(now);
  if (!connection.Send(exchange, message)) return false;
  queries_[exchange] = {
      .message = {message.begin(), message.end()}, .sent = now, .original = &connection};
  queued_.insert(exchange);
  Balance();
  return true;
}

void DotPool::Cancel(uint64_t exchange) {
  Forget(exchange);
  if (!replaced_) return;
  for (const auto& connection : connections_) connection->CloseIfIdle();
}

void DotPool::Forget(uint64_t exchange) {
  const auto query = queries_.extract(exchange);
  if (query.empty()) return;
  queued_.erase(exchange);
  query.mapped().original->Cancel(exchange);
  if (query.mapped().copy != nullptr) query.mapped().copy->Cancel(exchange);
}

void DotPool::OnReply(DotConnection& from, uint64_t exchange, MutableOctets message,
                      bool overtook) {
  const MonotonicTime now = MonotonicTime::Now();
  const SentQuery& query = queries_.at(exchange);
  fastest_reply_ = std::min(fastest_reply_, now - query.sent);
  if (overtook) {
    serial_until_ = MonotonicTime::InfinitePast();
    next_trial_ = now + kOrderLifetime;
  } else if (&from == query.copy && query.original->is_connected() &&
             query.original->IsQueued(exchange)) {
    serial_until_ = now + kOrderLifetime;
  }
  Forget(exchange);
  WarnIfBehind(now);
  owner_.OnMessage(exchange, upstream_.address, message);
}

void DotPool::OnFailure(DotConnection& from, std::span<const uint64_t> exchanges,
                        const std::string& why) {
  const MonotonicTime now = MonotonicTime::Now();
  next_growth_ = now + kGrowthPause;
  for (const uint64_t exchange : exchanges) {
    if (MoveFrom(from, exchange)) continue;
    if (now >= next_failure_log_) {
      next_failure_log_ = now + kLogInterval;
      PHAROS_LOG(kWarn, "agent.dns", "DNS over TLS failed: address=%s error=\"%s\"",
                 upstream_.ToString(), why);
    }
    Forget(exchange);
    owner_.OnError(exchange);
  }
}

bool DotPool::MoveFrom(const DotConnection& failed, uint64_t exchange) {
  SentQuery& query = queries_.at(exchange);
  if (DotConnection* const copy = std::exchange(query.copy, nullptr)) {
    if (copy != &failed) query.original = copy;
    return true;
  }
  // Only once, since the query itself may be what breaks connections.
  if (std::exchange(query.moved, true) || Find(&DotConnection::is_open) == nullptr) return false;
  query.original = &Choose(MonotonicTime::Now());
  queued_.insert(exchange);
  return query.original->Send(exchange, query.message);
}

bool DotPool::HasQueued() {
  while (!queued_.empty()) {
    const auto is_queued = [this](uint64_t each) {
      return queries_.at(each).original->IsQueued(each);
    };
    const uint64_t oldest = *queued_.begin(), newest = *queued_.rbegin();
    if (!is_queued(oldest)) {
      queued_.erase(oldest);
    } else if (!is_queued(newest)) {
      queued_.erase(newest);
    } else {
      return true;
    }
  }
  return false;
}

MonotonicTime DotPool::OldestDue() const {
  return queries_.at(*queued_.begin()).sent + fastest_reply_ * 2;
}

void DotPool::Balance() {
  // A recursor that has never replied is left to the forwarder's liveness probes.
  if (replaced_ || fastest_reply_ == absl::InfiniteDuration() || !HasQueued()) return;
  const MonotonicTime now = MonotonicTime::Now();
  if (now < serial_until_) {
    while (HasQueued()) {
      if (now > OldestDue() + kCopyWithin) {
        queued_.erase(queued_.begin());
      } else if (!Copy(*queued_.begin())) {
        break;
      }
    }
    return Grow(queued_.size(), kSerialConnectionsMax, now);
  }
  const MonotonicTime trial = std::max(next_trial_, OldestDue() + kTrialAfter);
  if (now >= trial) {
    // The newest query is the least likely to get its turn meanwhile.
    if (Copy(*queued_.rbegin())) {
      next_trial_ = now + fastest_reply_ + kTrialAfter;
    } else {
      Grow(1, kTrialConnectionsMax, now);
    }
  }
  trial_timer_.Once(now < trial ? trial - now + absl::Milliseconds(1) : kTrialAfter,
                    [this] { Balance(); });
}

bool DotPool::Copy(uint64_t exchange) {
  SentQuery& query = queries_.at(exchange);
  DotConnection* const connection = Find(&DotConnection::is_free);
  if (connection == nullptr || !connection->Send(exchange, query.message)) return false;
  query.copy = connection;
  queued_.erase(exchange);
  return true;
}

void DotPool::Grow(size_t wanted, size_t limit, MonotonicTime now) {
  if (wanted == 0 || now < next_growth_ || Find(&DotConnection::is_connected) == nullptr) return;
  const auto count = [this](auto matches) {
    return static_cast<size_t>(std::ranges::count_if(connections_, matches));
  };
  const size_t target =
      std::min({count(&DotConnection::is_connected) + wanted,
                count(&DotConnection::has_replied) + kUnprovenConnectionsMax, limit});
  for (size_t open = count(&DotConnection::is_open);
       open < target && counters_.open.value() < kAllDotConnectionsMax; ++open) {
    if (ClosedConnection().Open()) continue;
    next_growth_ = now + kGrowthPause;
    return;
  }
}

void DotPool::WarnIfBehind(MonotonicTime now) {
  if (now < *next_backlog_log_ || !HasQueued() || queued_.size() < kBacklogToLog ||
      now < OldestDue() + kBacklogDelayToLog) {
    return;
  }
  *next_backlog_log_ = now + kLogInterval;
  PHAROS_LOG(
      kWarn, "agent.dns",
      "Recursor cannot keep up with the queries over TLS: address=%s queued=%d connections=%d",
      upstream_.ToString(), queued_.size(),
      std::ranges::count_if(connections_, &DotConnection::is_connected));
}

}  // namespace pharos::dns
