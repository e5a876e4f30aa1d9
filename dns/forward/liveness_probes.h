// Finds out whether an upstream is down, and when it is back. A query that times out proves
// nothing, since the name's own servers may be down. A probe therefore asks a name that the
// upstream has answered before. One thread.
#pragma once

#include <algorithm>
#include <cstdint>
#include <span>

#include "base/deadline_queue.h"
#include "dns/forward/exchange.h"

namespace pharos::dns {

// An upstream that is down gets a probe this often,
inline constexpr absl::Duration kProbeInterval = absl::Seconds(1);
// for this long after the last query for it. That covers the stale answers which the cache gives in
// the meantime without involving the forwarder.
inline constexpr absl::Duration kProbingLasts = absl::Seconds(30);
// The least time without a reply after which an upstream is down. A slow upstream gets more, up to
// the timeout. Over TLS it includes a new connection.
inline constexpr absl::Duration kProbePatience = absl::Milliseconds(400);
inline constexpr absl::Duration kTlsProbePatience = absl::Milliseconds(1400);

class LivenessProbes {
 public:
  // An attempt that began at `since` is stalled. Sends a probe if the upstream is silent
  // altogether.
  void Suspect(const UpstreamHandle& upstream, MonotonicTime since, Step& step);
  // The upstream is down, and a query would have been for it.
  void Watch(const UpstreamHandle& upstream, Step& step);
  // Stops watching all others.
  void WatchOnly(std::span<const UpstreamHandle> upstreams);

  bool Has(uint64_t exchange) { return probes_.Find(exchange) != nullptr; }
  // For an exchange that it `Has`.
  ProbeResult OnReply(uint64_t exchange, const SocketAddress& source, MutableOctets message,
                      Step& step);
  ProbeResult OnSocketError(uint64_t exchange, Step& step);
  // Handles one timer, when NextTime is due.
  ProbeResult OnTimer(Step& step);
  MonotonicTime NextTime() const {
    return std::min(probes_.next_deadline(), watched_.next_deadline());
  }
  void Stop(Step& step);

 private:
  struct Probe {
    // What its timer does. After the verdict it stays open, because a reply within the timeout
    // shows that the upstream is only slow.
    enum class Next : uint8_t { kRepeat, kJudge, kClose };

    UpstreamHandle upstream;
    Exchange exchange;
    absl::Duration patience;
    Next next = Next::kRepeat;
  };
  struct Watched {
    MonotonicTime until;
    bool asks_spare = true;  // The probes alternate between two names.
  };

  void Send(const UpstreamHandle& upstream, const UpstreamQuestion& question, Step& step);
  void SendToWatched(const UpstreamHandle& upstream, Watched watched, Step& step);
  void Repeat(Probe& probe, Step& step);

  DeadlineQueue<uint64_t, Probe> probes_;  // By exchange.
  DeadlineQueue<UpstreamHandle, Watched> watched_;
};

}  // namespace pharos::dns
