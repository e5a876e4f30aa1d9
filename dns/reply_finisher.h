// The last step of every reply, whatever made it: padding, TSIG, rate limit, observers, counters.
// The messages of a zone transfer are the only exception.
#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <type_traits>
#include <vector>

#include "absl/time/time.h"
#include "base/clock.h"
#include "dns/answer_sources.h"
#include "dns/querylog/name_sample.h"
#include "dns/querylog/query_observer.h"
#include "dns/rate_limit.h"
#include "dns/transport/listener.h"
#include "dns/wire/query.h"
#include "dns/worker_counters.h"

namespace pharos::dns {

// The size limit of a reply to the query.
inline size_t ReplyOctetsMax(const Query& query, Transport transport) {
  if (CarriesAnySize(transport)) return kMessageOctetsMax;
  const size_t asked = query.edns ? query.edns->udp_octets : kPlainUdpOctetsMax;
  return std::clamp(asked, kPlainUdpOctetsMax, kUdpPayloadOctetsMax);
}

// What a reply belongs to. Borrowed for one call.
struct ReplyOrigin {
  const ReplyPath& path;
  const Query& query;
  AnswerSource source;
  // When the query arrived, for a reply that had to wait. Null: in the current batch.
  const absl::Time* asked = nullptr;
  bool is_signed = false;  // The reply has its TSIG record already.
};

// One thread.
class ReplyFinisher {
 public:
  // Borrows all three.
  ReplyFinisher(const AnswerSources& sources, const Clock& clock, WorkerCounters& counters,
                uint64_t seed)
      : sources_(sources), clock_(clock), counters_(counters), names_(seed) {}

  // The reply is the first `octets` of `reply` and may be rewritten there. Returns how many bytes
  // to send; 0 if the rate limit drops it.
  size_t FinishReply(const ReplyOrigin& origin, MutableOctets reply, size_t octets) {
    if (pads_ || MayBeSigned(origin)) octets = PadAndSign(origin, reply, octets);
    if (limits_or_observes_) octets = LimitAndObserve(origin, reply, octets);
    if (octets < kHeaderOctets) return octets;
    const size_t rcode = reply[3] & 0x0f;
    static_assert(NameSample::kRcodes == std::extent_v<decltype(counters_.replies_by_rcode)>);
    if (rcode >= NameSample::kRcodes) return octets;
    counters_.replies_by_rcode[rcode].Add();
    if (names_.Wants(rcode)) [[unlikely]]
      NoteName(origin.query, rcode);
    return octets;
  }

  bool observed() const { return !observers_.empty(); }
  // Shows the observers a message that has arrived.
  void OnQuery(const ReplyPath& path, Octets message) {
    for (const auto& observer : observers_) observer->OnQuery(path, message, sources_.Now());
  }

  // A rate limit that has not changed remembers what it counted.
  void SetRateLimit(const RateLimitOptions& options);
  void SetObservers(std::vector<std::unique_ptr<QueryObserver>> observers) {
    observers_ = std::move(observers);
    NoteOptionalSteps();
  }
  // Whether there are encrypted transports, where a padded query gets a padded reply.
  void SetPadding(bool pads) { pads_ = pads; }
  NameSample& names() { return names_; }
  // Null when nothing is limited.
  const RateLimiter* rate_limiter() const { return limiter_.get(); }

 private:
  bool MayBeSigned(const ReplyOrigin& origin) const {
    return sources_.config().transfer != nullptr && !origin.is_signed;
  }
  void NoteOptionalSteps() { limits_or_observes_ = limiter_ != nullptr || observed(); }
  size_t PadAndSign(const ReplyOrigin& origin, MutableOctets reply, size_t octets);
  size_t Pad(const ReplyOrigin& origin, MutableOctets reply, size_t octets) const;
  size_t Sign(const ReplyOrigin& origin, MutableOctets reply, size_t octets) const;
  size_t LimitAndObserve(const ReplyOrigin& origin, MutableOctets reply, size_t octets);
  size_t LimitRate(const ReplyOrigin& origin, MutableOctets reply, size_t octets);
  void LogLimiting(const IpAddress& client, MonotonicTime now);
  void NoteName(const Query& query, size_t rcode);

  const AnswerSources& sources_;
  const Clock& clock_;
  WorkerCounters& counters_;
  bool pads_ = false;
  bool limits_or_observes_ = false;  // One test for both, as they are off by default.
  std::unique_ptr<RateLimiter> limiter_;
  MonotonicTime limit_logged_ = MonotonicTime::InfinitePast();
  uint64_t limits_unlogged_ = 0;
  std::vector<std::unique_ptr<QueryObserver>> observers_;
  NameSample names_;
};

}  // namespace pharos::dns
