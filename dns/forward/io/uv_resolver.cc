#include "dns/forward/io/uv_resolver.h"

#include <algorithm>
#include <span>
#include <utility>

#include "base/check.h"

namespace pharos::dns {
namespace {

// Other threads wait for at most this many events.
constexpr size_t kEventsPerLock = 64;
// Beyond this, collected UDP replies are handled at once, and an empty vector frees its memory.
constexpr size_t kCollectedBytesMax = 256 << 10;

template <typename T>
void ClearForReuse(std::vector<T>& items) {
  items.clear();
  if (items.capacity() * sizeof(T) > kCollectedBytesMax) items = std::vector<T>();
}

template <typename T>
std::span<T> BatchAt(std::vector<T>& events, size_t first) {
  return std::span(events).subspan(first, std::min(kEventsPerLock, events.size() - first));
}

}  // namespace

SharedForwarder::SharedForwarder(const ResolverOptions& options, size_t callers)
    : forwarder_(options, [this](MutableOctets target) { random_.Fill(target); }),
      peers_(callers),
      cache_(forwarder_.cache()) {}

void SharedForwarder::Use(absl::FunctionRef<void(Forwarder&)> work) {
  ++users_;
  const MutexLock lock(mutex_);
  work(forwarder_);
  --users_;
}

UvResolver::UvResolver(uv_loop_t* loop, SharedForwarder& shared,
                       std::shared_ptr<LoopMailbox> mailbox)
    : loop_(loop),
      shared_(shared),
      timer_(loop),
      ports_(loop, *this, shared.ports_),
      connections_(loop, *this),
      read_buffer_(kMessageOctetsMax) {
  handling_.Init(this, uv_idle_init, loop);
  const MutexLock lock(shared_.mutex_);
  caller_ = shared_.next_caller_++;
  shared_.peers_.at(caller_) = {this, std::move(mailbox)};
}

UvResolver::~UvResolver() { CHECK(!timer_); }

void UvResolver::Resolve(const UpstreamQuestion& question, MonotonicTime now, Done done) {
  Ask(question, now, std::move(done), false);
}

void UvResolver::ResolveOptional(const UpstreamQuestion& question, MonotonicTime now, Done done) {
  Ask(question, now, std::move(done), true);
}

void UvResolver::Ask(const UpstreamQuestion& question, MonotonicTime now, Done&& done,
                     bool optional) {
  UpstreamAnswer answer;
  if (closing_) return done(answer);
  const CacheResult found = cache().Find(question, now, answer, cache_counters_);
  if (found == CacheResult::kPopular) WantRenewal(question);
  if (found != CacheResult::kMiss) return done(answer);
  Asked& asked = Collect().asked.emplace_back(question);
  asked.done.swap(done);
  asked.optional = optional;
}

std::optional<UpstreamAnswer> UvResolver::FindCached(const UpstreamQuestion& question) {
  UpstreamAnswer answer;
  if (!cache().FindAtAnyAge(question, Now(), answer, cache_counters_)) return std::nullopt;
  return answer;
}

void UvResolver::WantRenewal(const UpstreamQuestion& question) {
  if (!closing_) Collect().asked.emplace_back(question);
}

void UvResolver::OnMessage(uint64_t exchange, const SocketAddress& source, MutableOctets message) {
  std::vector<uint8_t>& messages = Collect().messages;
  events_.received.push_back(
      {.exchange = exchange, .source = source, .offset = messages.size(), .size = message.size()});
  messages.insert(messages.end(), message.begin(), message.end());
  // A connection must not be destroyed in its own callback, and it reads one reply for each query.
  const size_t bytes = messages.size() + events_.received.size() * sizeof(Received);
  if (bytes > kCollectedBytesMax && !connections_.Has(exchange)) HandleEvents();
}

void UvResolver::OnError(uint64_t exchange) {
  Collect().received.push_back({.exchange = exchange, .failed = true});
}

UvResolver::Events& UvResolver::Collect() {
  uv_idle_start(handling_.get(), [](uv_idle_t* idle) {
    auto* const self = static_cast<UvResolver*>(idle->data);
    if (!self->Postpone()) self->HandleEvents();
  });
  return events_;
}

bool UvResolver::Postpone() {
  if (shared_.users_ == 0 || closing_) return false;
  uv_idle_stop(handling_.get());
  timer_->Once(absl::Milliseconds(1), [this] { OnTimer(); });
  return true;
}

void UvResolver::HandleEvents() {
  uv_idle_stop(handling_.get());
  // An answer may lead to further events.
  Events events = std::exchange(events_, std::exchange(spare_events_, {}));
  for (size_t first = 0; first < events.received.size(); first += kEventsPerLock) {
    Call([&](Forwarder& forwarder, MonotonicTime now, ForwarderOutput& out) {
      for (const Received& each : BatchAt(events.received, first)) {
        if (each.failed) {
          forwarder.OnFailure(each.exchange, now, out);
        } else {
          forwarder.OnReply(each.exchange, each.source,
                            MutableOctets(events.messages).subspan(each.offset, each.size), now,
                            out);
        }
      }
    });
  }
  for (size_t first = 0; first < events.asked.size(); first += kEventsPerLock) {
    Call([&](Forwarder& forwarder, MonotonicTime now, ForwarderOutput& out) {
      for (Asked& each : BatchAt(events.asked, first)) {
        if (each.done == nullptr) {
          forwarder.WantRenewal(each.question);
        } else {
          forwarder.Ask(each.question, now, std::move(each.done), out, each.optional);
        }
      }
    });
  }
  ClearForReuse(events.asked);
  ClearForReuse(events.received);
  ClearForReuse(events.messages);
  spare_events_ = std::move(events);
}

void UvResolver::Call(absl::FunctionRef<void(Forwarder&, MonotonicTime, ForwarderOutput&)> work) {
  ForwarderOutput out = std::exchange(spare_output_, {});
  out.caller = caller_;
  MutexLock lock(shared_.mutex_);
  Forwarder& forwarder = shared_.forwarder_;
  const MonotonicTime now = Now();  // Under the lock, so that it never goes back.
  work(forwarder, now, out);
  if (shared_.closed_) forwarder.Abandon(out);
  // Nothing would close the socket of an exchange that has already ended.
  if (!out.closes.empty()) {
    std::erase_if(out.sends, [&](const ForwarderOutput::Send& send) ABSL_EXCLUSIVE_LOCKS_REQUIRED(
                                 shared_.mutex_) { return !forwarder.IsOpen(send.exchange); });
  }
  // Under load the next deadline moves back with every reply. A timer that fires early costs less
  // than one that is set each time.
  const MonotonicTime deadline = forwarder.NextDeadline();
  if (deadline < shared_.timer_deadline_ && !shared_.closed_) {
    shared_.timer_deadline_ = deadline;
    shared_.timer_owner_ = caller_;
    // libuv counts whole milliseconds from the start of the iteration; early is of no use.
    uv_update_time(loop_);
    timer_->Once(std::max(deadline - now, absl::ZeroDuration()) + absl::Milliseconds(1),
                 [this] { OnTimer(); });
  }
  lock.Unlock();

  for (const uint64_t exchange : out.closes) EndExchange(exchange);
  for (const ForwarderOutput::Send& send : out.sends) Send(send);
  for (ForwarderOutput::Delivery& delivery : out.deliveries) Deliver(delivery);
  ClearForReuse(out.closes);
  ClearForReuse(out.sends);
  ClearForReuse(out.deliveries);
  spare_output_ = std::move(out);
}

template <typename Work>
void UvResolver::PostTo(Caller caller, Work work) {
  const SharedForwarder::Peer& peer = shared_.peers_[caller];
  LoopMailbox::Post(peer.mailbox, [to = peer.resolver, work = std::move(work)] { work(*to); });
}

void UvResolver::EndExchange(uint64_t exchange) {
  if (CallerOf(exchange) != caller_) {
    PostTo(CallerOf(exchange), [exchange](UvResolver& owner) { owner.EndExchange(exchange); });
  } else if (caller_ == kStreamCaller && connections_.Has(exchange)) {
    connections_.Cancel(exchange);
  } else {
    ports_.Cancel(exchange);
  }
}

void UvResolver::Send(const ForwarderOutput::Send& send) {
  if (CallerOf(send.exchange) != caller_) {
    return PostTo(CallerOf(send.exchange), [send](UvResolver& owner) {
      // The end of the exchange may have overtaken this.
      MutexLock lock(owner.shared_.mutex_);
      if (!owner.shared_.forwarder_.IsOpen(send.exchange)) return;
      lock.Unlock();
      owner.Send(send);
    });
  }
  const bool is_sent = send.transport == Transport::kUdp
                           ? ports_.Send(send.exchange, send.upstream.address, send.message)
                           : connections_.Send(send);
  if (!is_sent) OnError(send.exchange);
}

void UvResolver::Deliver(ForwarderOutput::Delivery& delivery) {
  std::shared_ptr<const UpstreamAnswer> copy;
  for (ForwarderOutput::Waiter& waiter : delivery.waiters) {
    if (waiter.caller == caller_) {
      waiter.done(delivery.answer);
      continue;
    }
    if (copy == nullptr) copy = std::make_shared<UpstreamAnswer>(delivery.answer);
    PostTo(waiter.caller, [done = std::move(waiter.done), copy](UvResolver&) { done(*copy); });
  }
}

void UvResolver::OnTimer() {
  if (Postpone()) return;
  HandleEvents();  // A reply that has been read is not late.
  Call([this](Forwarder& forwarder, MonotonicTime now, ForwarderOutput& out)
           ABSL_EXCLUSIVE_LOCKS_REQUIRED(shared_.mutex_) {
             if (shared_.timer_owner_ != caller_) return;
             shared_.timer_deadline_ = MonotonicTime::InfiniteFuture();
             forwarder.OnTime(now, out);
           });
}

void UvResolver::Close(std::function<void()> closed) {
  CHECK(!closing_);
  closing_ = true;
  Call([this](Forwarder&, MonotonicTime, ForwarderOutput&)
           ABSL_EXCLUSIVE_LOCKS_REQUIRED(shared_.mutex_) { shared_.closed_ = true; });
  HandleEvents();
  if (const auto& mailbox = shared_.peers_[caller_].mailbox) mailbox->Close();
  connections_.Close();
  ports_.Close();
  // In a later iteration, as the callback may destroy this while a caller is still in it.
  timer_->Once(absl::ZeroDuration(), [this, closed = std::move(closed)] {
    timer_.reset();
    closed();
  });
}

}  // namespace pharos::dns
