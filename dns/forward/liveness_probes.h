// Finds out whether an upstream answers nothing at all, and when it is back. A query that times out
// proves nothing, since the name's own servers may be down. A probe asks for the root's NS records
// without recursion, which needs no other server, and any reply counts.
//
// A forwarder such as dnsmasq passes that probe on, and some routers ignore it. So every other
// probe asks for the server's identity (RFC 4892), which dnsmasq answers without its uplink. One
// thread.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "dns/forward/upstreams/exchange.h"

namespace pharos::dns {

class LivenessProbes {
 public:
  // Starts to probe the upstream, unless that has begun.
  void Watch(const UpstreamHandle& upstream, Step& step);

  bool Has(uint64_t exchange) const;
  // For an exchange that it `Has`.
  ProbeResult OnReply(uint64_t exchange, const SocketAddress& source, MutableOctets message,
                      Step& step);
  void OnSocketError(uint64_t exchange, Step& step);
  // Handles one timer, when NextTime is due. Only `configured` upstreams are probed again.
  ProbeResult OnTimer(std::span<const UpstreamHandle> configured, Step& step);
  MonotonicTime NextTime() const;
  void Stop(Step& step);

 private:
  // Earlier probes stay open, so that a slow reply counts too.
  static constexpr size_t kOpenProbesMax = 8;

  struct Watched {
    bool Has(uint64_t exchange) const;
    MonotonicTime NextTime() const;

    UpstreamHandle upstream;
    MonotonicTime down_at;
    MonotonicTime next_probe = {};
    uint64_t rounds = 0;
    std::vector<Exchange> probes = {};  // Oldest first.
  };
  using Position = std::vector<Watched>::iterator;

  static void Send(Watched& watched, Step& step);
  Position OwnerOf(uint64_t exchange);
  void End(Position watched, Step& step);

  std::vector<Watched> watched_;
};

}  // namespace pharos::dns
