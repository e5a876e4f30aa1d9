#include "dns/forward/uv_resolver.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/times.h"

namespace pharos::dns {

UvResolver::UvResolver(uv_loop_t* loop, const ResolverOptions& options)
    : loop_(loop),
      timer_(loop),
      forwarder_(options, [this](MutableOctets target) { random_.Fill(target); }),
      ports_(loop, *this),
      tls_(options.tls),
      read_buffer_(kMessageOctetsMax) {}

UvResolver::~UvResolver() { CHECK(!timer_); }

void UvResolver::Resolve(const UpstreamQuestion& question, MonotonicTime /*now*/, Done done) {
  Ask(question, std::move(done), false);
}

void UvResolver::ResolveOptional(const UpstreamQuestion& question, MonotonicTime /*now*/,
                                 Done done) {
  Ask(question, std::move(done), true);
}

void UvResolver::Ask(const UpstreamQuestion& question, Done done, bool optional) {
  if (closing_) return done(UpstreamAnswer());
  ForwarderOutput out;
  forwarder_.Ask(question, MonotonicTime::Now(), std::move(done), out, optional);
  Perform(out);
}

void UvResolver::AskUpstreams(const UpstreamQuestion& question, MonotonicTime now, Done done,
                              bool optional) {
  if (closing_) return done(UpstreamAnswer());
  ForwarderOutput out;
  forwarder_.AskUpstreams(question, now, std::move(done), out, optional);
  Perform(out);
}

void UvResolver::WantRenewal(const UpstreamQuestion& question) {
  if (closing_) return;
  forwarder_.WantRenewal(question);
  SetTimer();
}

void UvResolver::Reconfigure(const ResolverOptions& options) {
  forwarder_.Configure(options);
  absl::erase_if(dot_, [](const auto& entry) { return entry.second.connection->idle(); });
  // Those under way go on; they read no files any more.
  tls_ = TlsClient(options.tls);
}

void UvResolver::OnMessage(uint64_t exchange, const SocketAddress& source, MutableOctets message) {
  // A TLS connection is done with the exchange, and may be destroyed while that stays open.
  if (!connections_.empty()) {
    const auto at = connections_.find(exchange);
    if (at != connections_.end() && at->second.dot != nullptr) connections_.erase(at);
  }
  ForwarderOutput out;
  forwarder_.OnReply(exchange, source, message, MonotonicTime::Now(), out);
  Perform(out);
}

void UvResolver::OnError(uint64_t exchange) {
  ForwarderOutput out;
  forwarder_.OnFailure(exchange, MonotonicTime::Now(), out);
  Perform(out);
}

void UvResolver::Perform(ForwarderOutput& out) {
  size_t closed = 0;
  for (size_t sent = 0; sent < out.sends.size(); ++sent) {
    // A send that fails adds to the output: what it ends, and what is tried instead.
    for (; closed < out.closes.size(); ++closed) EndExchange(out.closes[closed]);
    // Nothing would close the socket of an exchange that has already ended.
    if (!forwarder_.IsOpen(out.sends[sent].exchange)) continue;
    if (!SendTo(out.sends[sent]))
      forwarder_.OnFailure(out.sends[sent].exchange, MonotonicTime::Now(), out);
  }
  for (; closed < out.closes.size(); ++closed) EndExchange(out.closes[closed]);
  if (!closing_) SetTimer();
  // Last, as whoever gets an answer may ask the next question at once.
  for (ForwarderOutput::Delivery& delivery : out.deliveries) {
    for (const Done& waiter : delivery.waiters) waiter(delivery.answer);
  }
}

bool UvResolver::SendTo(const ForwarderOutput::Send& send) {
  if (send.upstream.tls) return SendByTls(send);
  if (send.transport == Transport::kTcp) return SendByTcp(send);
  return ports_.Send(send.exchange, send.upstream.address, send.message);
}

bool UvResolver::SendByTcp(const ForwarderOutput::Send& send) {
  if (tcp_sockets_ >= kTcpSocketsMax) {
    tcp_refused_.Add();
    return false;
  }
  UpstreamSocket::Owned socket =
      UpstreamSocket::Open(loop_, *this, send.exchange, send.upstream.address, send.message);
  if (socket == nullptr) return false;
  ++tcp_sockets_;
  connections_.insert_or_assign(send.exchange, Entry{.socket = std::move(socket)});
  return true;
}

bool UvResolver::SendByTls(const ForwarderOutput::Send& send) {
  auto& [number, dot] = dot_[send.upstream];
  if (std::exchange(number, send.connection) != send.connection && dot != nullptr) {
    dot->Retire();
    retired_dot_.push_back(std::exchange(dot, nullptr));
  }
  if (dot == nullptr) {
    UpstreamSocketOwner& owner = *this;
    dot = std::make_unique<DotConnection>(loop_, tls_, owner, dot_counters_, send.upstream);
  }
  if (!dot->Send(send.exchange, send.message)) return false;
  connections_.insert_or_assign(send.exchange, Entry{.socket = nullptr, .dot = dot.get()});
  return true;
}

void UvResolver::EndExchange(uint64_t exchange) {
  const auto at = connections_.find(exchange);
  if (at == connections_.end()) return ports_.Cancel(exchange);
  DotConnection* const dot = at->second.dot;
  if (dot == nullptr) --tcp_sockets_;
  connections_.erase(at);
  if (dot != nullptr) dot->Cancel(exchange);
}

void UvResolver::SetTimer() {
  const MonotonicTime deadline = forwarder_.NextDeadline();
  // Under load the next deadline moves back with every reply. A timer that fires early costs less
  // than one that is set each time.
  if (deadline >= timer_deadline_) return;
  timer_deadline_ = deadline;
  // libuv counts whole milliseconds from the start of the loop's turn; early is of no use.
  uv_update_time(loop_);
  timer_->Once(
      std::max(deadline - MonotonicTime::Now(), absl::ZeroDuration()) + absl::Milliseconds(1),
      [this] { OnTimer(); });
}

void UvResolver::OnTimer() {
  timer_deadline_ =
      MonotonicTime::InfiniteFuture();  // It has to be set anew, even for the same deadline.
  // Here, because no callback of a connection is running.
  std::erase_if(retired_dot_, [](const auto& connection) { return connection->idle(); });
  ForwarderOutput out;
  forwarder_.OnTime(MonotonicTime::Now(), out);
  Perform(out);
}

void UvResolver::Close(std::function<void()> closed) {
  CHECK(!closing_);
  closing_ = true;
  ForwarderOutput out;
  forwarder_.Abandon(out);
  Perform(out);
  dot_.clear();
  retired_dot_.clear();
  ports_.Close();
  // In a later turn, as the callback may destroy this while a caller is still in it.
  timer_->Once(absl::ZeroDuration(), [this, closed = std::move(closed)] {
    timer_.reset();
    closed();
  });
}

}  // namespace pharos::dns
