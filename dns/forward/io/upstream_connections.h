// The exchanges with recursors that use TCP or TLS. On its loop's thread.
#pragma once

#include <uv.h>

#include <cstdint>
#include <memory>

#include "absl/container/flat_hash_map.h"
#include "dns/forward/io/dot_pool.h"
#include "dns/forward/io/upstream_socket.h"
#include "dns/forward/upstreams/exchange.h"

namespace pharos::dns {

class UpstreamConnections {
 public:
  // TCP connections to upstreams at one time; a query beyond goes to the next upstream instead.
  static constexpr size_t kTcpSocketsMax = 256;

  // The loop and the owner are borrowed.
  UpstreamConnections(uv_loop_t* loop, UpstreamSocketOwner& owner) : loop_(loop), owner_(owner) {}

  // Idle TLS connections are closed, and new ones read the files again.
  void SetTls(const TlsSettings& settings);
  // False if there is no connection for it.
  bool Send(const ForwarderOutput::Send& send);
  bool Has(uint64_t exchange) const { return exchanges_.contains(exchange); }
  // For one that it has. Not from within a call to the owner.
  void Cancel(uint64_t exchange);
  void Close() {
    exchanges_.clear();
    dot_.clear();
  }

  const DotCounters& dot_counters() const { return dot_counters_; }
  const Counter& tcp_refused() const { return tcp_refused_; }

 private:
  bool SendByTls(const ForwarderOutput::Send& send);

  // One of the two is set. A pool that was replaced lasts as long as its exchanges.
  struct Entry {
    UpstreamSocket::Owned socket;
    std::shared_ptr<DotPool> dot;
  };
  struct CurrentDot {
    uint32_t number = 0;  // As in ForwarderOutput::Send.
    std::shared_ptr<DotPool> pool;
  };

  uv_loop_t* loop_;
  UpstreamSocketOwner& owner_;
  size_t tcp_sockets_ = 0;
  Counter tcp_refused_;  // Queries that found kTcpSocketsMax reached.
  MonotonicTime tcp_refusal_logged_ = MonotonicTime::InfinitePast();
  TlsClient tls_{TlsSettings()};
  DotCounters dot_counters_;
  absl::flat_hash_map<Upstream, CurrentDot> dot_;
  absl::flat_hash_map<uint64_t, Entry> exchanges_;
};

}  // namespace pharos::dns
