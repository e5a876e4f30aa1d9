// Proves forwarding loops with the probes of loop_detection.h, and records them in the upstream's
// health. A loop is for all names or for one domain. One thread.
#pragma once

#include <cstdint>
#include <string_view>

#include "base/containers/deadline_queue.h"
#include "dns/forward/loop_detection.h"
#include "dns/forward/upstreams/exchange.h"

namespace pharos::dns {

// Probes in a row that must come back to prove a loop; one that does not disproves it. Single
// probes do come back by chance: where a NAT rule redirects programs' queries to the agent, so does
// every query from a port that conntrack still remembers, which can be a third of all ports.
inline constexpr int kLoopProofs = 16;

class LoopDetector {
 public:
  // `token` is as for LoopProbe.
  explicit LoopDetector(std::string_view token) : probe_(token) {}
  void SetToken(std::string_view token) { probe_ = LoopProbe(token); }
  const LoopProbe& probe() const { return probe_; }

  // The upstream fails or stalls. Tests for a loop of all names, at a limited rate.
  void Suspect(const UpstreamHandle& upstream, Step& step);
  // The upstream answers other names, but not this one. Tests its domains within its forward zone,
  // at a limited rate.
  void SuspectDomains(const UpstreamHandle& upstream, const Name& qname, const Name& forward_zone,
                      Step& step);
  // The upstream loops for this name. Tests whether that has ended, at a
  // limited rate.
  void Recheck(const UpstreamHandle& upstream, const Name& qname, Step& step);

  // For an exchange of its own.
  ProbeResult OnReply(uint64_t exchange, const SocketAddress& source, MutableOctets message,
                      Step& step);
  void OnSocketError(uint64_t exchange, Step& step);
  // Handles one timer, when NextTime is due.
  void OnTimer(Step& step);
  MonotonicTime NextTime() const { return tests_.next_deadline(); }
  void Stop(Step& step);

 private:
  // A series of probes below one domain, each from a new port.
  struct Test {
    bool StandsForAllNames() const;

    UpstreamHandle upstream;
    Name domain;
    int proofs_needed = kLoopProofs;
    Name forward_zone = {};
    Exchange exchange = {};
  };

  void Send(Test test, Step& step);
  // Takes the test out, and closes its exchange.
  Test Take(uint64_t exchange, Step& step);
  // Whether probes for all names are coming back, but are not yet enough.
  bool MayLoopAltogether(const UpstreamHandle& upstream) const;

  LoopProbe probe_;
  DeadlineQueue<uint64_t, Test> tests_;  // By exchange.
};

}  // namespace pharos::dns
