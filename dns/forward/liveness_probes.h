// Finds out whether an upstream answers nothing at all, and when it is back. A query that times out
// proves nothing, since the name's own servers may be down. A probe asks for the root's NS records
// without recursion, which needs no other server, and any reply counts.
//
// A forwarder such as dnsmasq passes that probe on, so without its uplink it counts as down. It
// does answer a query for its identity (RFC 4892) itself, which tells it from a dead one. One
// thread.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "dns/forward/exchange.h"

namespace pharos::dns {

// Probes are repeated this often until the upstream replies; less often for a slow one.
inline constexpr absl::Duration kProbeInterval = absl::Milliseconds(700);

class LivenessProbes {
 public:
  // Starts to probe the upstream, unless that has begun.
  void Watch(const UpstreamHandle& upstream, Step& step);

  bool Has(uint64_t exchange) const;
  // For an exchange that it `Has`.
  ProbeResult OnReply(uint64_t exchange, const SocketAddress& source, MutableOctets message,
                      Step& step);
  ProbeResult OnSocketError(uint64_t exchange, Step& step);
  // Handles one timer, when NextTime is due. Only `configured` upstreams are probed again.
  ProbeResult OnTimer(std::span<const UpstreamHandle> configured, Step& step);
  MonotonicTime NextTime() const;
  void Stop(Step& step);

 private:
  // Earlier probes stay open, so that a slow reply counts too.
  static constexpr size_t kOpenProbesMax = 8;
  // The identity probe accompanies the second probe, and then one in this many.
  static constexpr uint64_t kProbesPerIdentity = 5;

  struct Watched {
    bool Has(uint64_t exchange) const;
    MonotonicTime NextTime() const;

    UpstreamHandle upstream;
    MonotonicTime since, down_at;
    MonotonicTime next_probe = {};
    uint64_t rounds = 0;
    std::vector<Exchange> probes = {};  // Oldest first.
  };
  using Position = std::vector<Watched>::iterator;

  static void Send(Watched& watched, Step& step);
  static void Close(Watched& watched, uint64_t exchange, Step& step);
  Position OwnerOf(uint64_t exchange);
  void End(Position watched, Step& step);

  std::vector<Watched> watched_;
};

}  // namespace pharos::dns
