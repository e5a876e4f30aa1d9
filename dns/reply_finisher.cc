#include "dns/reply_finisher.h"

#include <utility>

#include "base/log/log.h"
#include "base/random.h"
#include "dns/transfer/transfer.h"
#include "dns/wire/padding.h"
#include "dns/wire/reply_writer.h"

namespace pharos::dns {
namespace {

// How often the log may say that limiting began somewhere.
constexpr absl::Duration kLimitLogInterval = absl::Seconds(1);

// Whether the client has shown that it is where it says, so that a reply cannot hit anybody else.
bool HasProvenItsAddress(const Query& query, const ReplyPath& path) {
  return VerifiesClientAddress(path.transport) || query.HasValidCookie();
}

}  // namespace

void ReplyFinisher::SetRateLimit(const RateLimitOptions& options) {
  if (limiter_ != nullptr && limiter_->options() == options) return;
  limiter_ = options.IsOn() ? std::make_unique<RateLimiter>(options, SecureRandomU64()) : nullptr;
  NoteOptionalSteps();
}

[[gnu::noinline]] size_t ReplyFinisher::PadAndSign(const ReplyOrigin& origin, MutableOctets reply,
                                                   size_t octets) {
  if (IsEncrypted(origin.path.transport) && origin.query.edns && origin.query.edns->wants_padding) {
    octets = Pad(origin, reply, octets);
  }
  return MayBeSigned(origin) ? Sign(origin, reply, octets) : octets;
}

size_t ReplyFinisher::Pad(const ReplyOrigin& origin, MutableOctets reply, size_t octets) const {
  const MutableOctets buffer = reply.first(std::min(reply.size(), kMessageOctetsMax));
  const std::optional<TsigRecord> signature =
      MayBeSigned(origin) ? FindTsig(origin.query.message).record : std::nullopt;
  const TsigKey* const key =
      signature ? sources_.config().transfer->FindKey(signature->key_name) : nullptr;
  if (key == nullptr) return PadResponse(buffer, octets, 0);
  // The signature covers the padding, and counts toward the padded length.
  return PadResponse(buffer.first(buffer.size() - kTsigServerTimeOctets), octets,
                     TsigOctets(*key) - kTsigServerTimeOctets);
}

size_t ReplyFinisher::Sign(const ReplyOrigin& origin, MutableOctets reply, size_t octets) const {
  const Query& query = origin.query;
  return SignReply(query.message, query, *sources_.config().transfer, origin.path.client.ip,
                   sources_, ReplyOctetsMax(query, origin.path.transport), reply, octets);
}

size_t ReplyFinisher::LimitAndObserve(const ReplyOrigin& origin, MutableOctets reply,
                                      size_t octets) {
  AnswerSource source = origin.source;
  if (limiter_ != nullptr && octets > 0 && !HasProvenItsAddress(origin.query, origin.path)) {
    const size_t left = LimitRate(origin, reply, octets);
    if (left != octets) source = AnswerSource::kRateLimit;
    octets = left;
  }
  for (const auto& observer : observers_) {
    if (!observer->WantsReply()) continue;
    const absl::Time asked = origin.asked != nullptr ? *origin.asked : sources_.Now();
    observer->OnAnswered(
        {origin.path, origin.query, reply.first(octets), source, asked, clock_.Now()});
  }
  return octets;
}

size_t ReplyFinisher::LimitRate(const ReplyOrigin& origin, MutableOctets reply, size_t octets) {
  const IpAddress& client = origin.path.client.ip;
  const MonotonicTime now = sources_.Monotonic();
  // Sending is most of a query's cost. Under overload, that time is needed for other clients.
  const RateLimitDecision decision = limiter_->Judge(
      client, ClassifyResponse(origin.query, reply.first(octets)), now, !origin.path.overloaded);
  if (decision.began) LogLimiting(client, now);
  switch (decision.verdict) {
    case RateLimitDecision::kSend:
      return octets;
    case RateLimitDecision::kDrop:
      return 0;
    case RateLimitDecision::kSlip:
      break;
  }
  const uint16_t flags = LoadU16(&reply[2]);
  const auto rcode = static_cast<Rcode>(flags & 0x0f);
  // Errors are as small as a truncated reply, and TCP would bring no other.
  if (rcode != Rcode::kNoError && rcode != Rcode::kNxDomain) return octets;
  ReplyWriter writer(origin.query, reply, kPlainUdpOctetsMax, true);
  octets = writer.Finish(rcode, static_cast<uint16_t>((flags & (kFlagAa | kFlagRa)) | kFlagTc));
  // A client that signed its query would discard the truncated reply without a signature.
  return sources_.config().transfer != nullptr ? Sign(origin, reply, octets) : octets;
}

void ReplyFinisher::LogLimiting(const IpAddress& client, MonotonicTime now) {
  if (now - limit_logged_ < kLimitLogInterval) {
    ++limits_unlogged_;
    return;
  }
  limit_logged_ = now;
  const RateLimitOptions& options = limiter_->options();
  PHAROS_LOG(kWarn, "agent.dns", "rate limit: limiting responses: network=%s/%d others_since=%d",
             NetworkOf(client, options).ToString(),
             client.is_v4() ? options.ipv4_prefix : options.ipv6_prefix,
             std::exchange(limits_unlogged_, 0));
}

[[gnu::noinline]] void ReplyFinisher::NoteName(const Query& query, size_t rcode) {
  names_.Add(rcode, query.question.empty() ? nullptr : &query.qname, query.qtype);
}

}  // namespace pharos::dns
