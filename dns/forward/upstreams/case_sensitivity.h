// Detects a recursor that compares names with regard to letter case, as the name servers of some
// container engines and VPNs do. Such a recursor denies a name that we ask in random case, and
// often only the names that it serves itself, so its other answers prove nothing. A denial is
// therefore checked by asking again in the client's spelling, at a limited rate. One thread.
#pragma once

#include <array>
#include <cstddef>

#include "base/times.h"
#include "dns/forward/upstreams/resolver.h"
#include "dns/wire/name.h"

namespace pharos::dns {

class CaseSensitivity {
 public:
  // Checks of the names in one domain: this many at once, then one per interval. Domains share a
  // fixed number of slots, which limits the total.
  static constexpr int kCheckBurst = 64;
  static constexpr absl::Duration kCheckInterval = absl::Seconds(1);
  static constexpr size_t kDomainSlots = 256;
  // One difference may be a name that was created between the two queries.
  static constexpr int kDifferencesToBelieve = 2;
  // How long a difference counts, and how long the recursor then gets the client's spelling.
  static constexpr absl::Duration kLifetime = absl::Minutes(15);

  // Whether this reply to a query in random case is to be checked. True uses up one check.
  bool TakeCheck(const UpstreamQuestion& question, const UpstreamAnswer& answer, MonotonicTime now);
  // Whether the reply to the check says more than the reply that was checked.
  static bool Differs(const UpstreamAnswer& checked, const UpstreamAnswer& check);
  // The client's spelling got a better reply. True: the recursor counts as sensitive from now on.
  bool NoteDifference(MonotonicTime now);
  bool HasDifferedSince(MonotonicTime since) const { return last_difference_ > since; }
  bool IsSensitive(MonotonicTime now) const { return now < sensitive_until_; }

  // It answered a query in random case with records. Its silence and its SERVFAIL then have other
  // causes.
  void NoteAnswered() { answered_ = true; }
  bool has_answered() const { return answered_; }

 private:
  // For each slot, when its whole burst is available again.
  std::array<MonotonicTime, kDomainSlots> refilled_{};
  int differences_ = 0;
  MonotonicTime last_difference_ = MonotonicTime::InfinitePast();
  MonotonicTime sensitive_until_ = MonotonicTime::InfinitePast();
  bool answered_ = false;
};

}  // namespace pharos::dns
