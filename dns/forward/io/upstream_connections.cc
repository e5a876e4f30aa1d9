#include "dns/forward/io/upstream_connections.h"

#include <utility>

#include "base/log/log.h"

namespace pharos::dns {

void UpstreamConnections::SetTls(const TlsSettings& settings) {
  absl::erase_if(dot_, [](const auto& entry) { return entry.second.pool->idle(); });
  // Those in use go on; they read no more files.
  tls_ = TlsClient(settings);
}

bool UpstreamConnections::Send(const ForwarderOutput::Send& send) {
  if (send.upstream.tls) return SendByTls(send);
  if (tcp_sockets_ >= kTcpSocketsMax) {
    tcp_refused_.Add();
    if (const MonotonicTime now = MonotonicTime::Now();
        now >= tcp_refusal_logged_ + absl::Minutes(1)) {
      tcp_refusal_logged_ = now;
      PHAROS_LOG(kWarn, "agent.dns",
                 "The agent reached its own limit of TCP connections to recursors, so a working "
                 "recursor may be reported as not responding over TCP: address=%s limit=%d",
                 send.upstream.ToString(), kTcpSocketsMax);
    }
    return false;
  }
  UpstreamSocket::Owned socket =
      UpstreamSocket::Open(loop_, owner_, send.exchange, send.upstream.address, send.message);
  if (socket == nullptr) return false;
  ++tcp_sockets_;
  exchanges_.insert_or_assign(send.exchange, Entry{std::move(socket), nullptr});
  return true;
}

bool UpstreamConnections::SendByTls(const ForwarderOutput::Send& send) {
  auto& [number, dot] = dot_[send.upstream];
  if (std::exchange(number, send.connection) != send.connection || dot == nullptr) {
    auto next = std::make_shared<DotPool>(loop_, tls_, owner_, dot_counters_, send.upstream);
    if (dot != nullptr) next->Replace(*dot);
    dot = std::move(next);
  }
  if (!dot->Send(send.exchange, send.message)) return false;
  exchanges_.insert_or_assign(send.exchange, Entry{nullptr, dot});
  return true;
}

void UpstreamConnections::Cancel(uint64_t exchange) {
  const Entry entry = std::move(exchanges_.extract(exchange).mapped());
  if (entry.dot == nullptr) {
    --tcp_sockets_;
  } else {
    entry.dot->Cancel(exchange);
  }
}

}  // namespace pharos::dns
