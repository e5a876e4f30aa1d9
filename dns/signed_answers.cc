#include "dns/signed_answers.h"

#include <optional>
#include <utility>

#include "absl/hash/hash.h"

namespace pharos::dns {
namespace {

// Without a window, refused queries do not count, so a busy client still fills the cache.
RateLimitOptions SigningLimit(uint32_t factor) {
  return {.responses_per_second = factor * SignedAnswers::kExistingPerSecond,
          .nxdomains_per_second = factor * SignedAnswers::kMissingPerSecond,
          .window_s = 0,
          .slip = 0,
          .ipv4_prefix = 32,
          .ipv6_prefix = 128,
          .table_size = 1024};
}

}  // namespace

Handled SignedAnswers::Answer(const Query& query, const ServiceLookup* service,
                              const AnswerContext& context, MutableOctets reply,
                              Random& continue_with, absl::FunctionRef<bool()> defers) {
  bool is_fast = false;
  const auto answer_unsigned = [&] {
    const size_t bytes =
        service == nullptr ? 0 : ReadyAnswers::Answer(query, *service, context, reply);
    // Only the general path knows whether there may be names below a tag.
    is_fast = bytes > 0 && !(static_cast<Rcode>(reply[3] & 0x0f) == Rcode::kNxDomain &&
                             (!service->tag.empty() || service->name.starts_with('_')));
    return is_fast ? Handled{.outcome = Outcome::kReply, .reply_octets = bytes}
                   : dns::Answer(query, context, reply);
  };
  // First as for any client, so that a set that is signed already gets its usual random order.
  const Random before = context.random;
  context.scratch.draw.reset();
  Handled handled = answer_unsigned();
  if (is_fast) counters_.fast_path.Add();
  if (handled.outcome == Outcome::kReply) {
    bool has_new_set = false, is_deferred = false;
    const auto may_sign = [&](SignatureKind kind, bool is_set) {
      has_new_set = has_new_set || is_set;
      if (is_set || !TakeFromLimit(kind, context)) return false;
      if (kind != SignatureKind::kMissingName) return true;
      is_deferred = defers();
      return !is_deferred;
    };
    const std::optional<size_t> bytes =
        signer_.Sign(query, context, reply, handled.reply_octets, may_sign);
    if (is_deferred) return handled;
    if (bytes || !has_new_set) {
      handled.reply_octets = bytes ? *bytes : Refuse(query, context, reply);
      return handled;
    }
  }
  // A split's target is drawn once. A few generators could not give each target its share.
  if (context.scratch.draw && handled.outcome != Outcome::kReply) {
    continue_with = before;
    return handled;
  }
  continue_with = SubsetGenerator(query, context);
  const Random own = std::exchange(context.random, continue_with);
  context.scratch.repeats_draw = context.scratch.draw.has_value();
  handled = answer_unsigned();
  context.scratch.repeats_draw = false;
  context.random = own;
  if (handled.outcome == Outcome::kReply) {
    handled.reply_octets = Sign(query, context, reply, handled.reply_octets);
  }
  return handled;
}

size_t SignedAnswers::Sign(const Query& query, const AnswerContext& context, MutableOctets reply,
                           size_t bytes, bool was_deferred) {
  const std::optional<size_t> signed_bytes =
      signer_.Sign(query, context, reply, bytes, [&](SignatureKind kind, bool /*is_set*/) {
        return (was_deferred && kind == SignatureKind::kMissingName) ||
               TakeFromLimit(kind, context);
      });
  return signed_bytes ? *signed_bytes : Refuse(query, context, reply);
}

// Of the last kSubsets seconds, one is chosen at random and becomes the seed.
Random SignedAnswers::SubsetGenerator(const Query& query, const AnswerContext& context) const {
  const uint64_t second =
      context.clock->Monotonic().millis() / 1000 - context.random.Below(kSubsets);
  return Random(absl::HashOf(seed_, second, query.qname));
}

bool SignedAnswers::TakeFromLimit(SignatureKind kind, const AnswerContext& context) {
  if (!per_client_ || !total_) {
    per_client_.emplace(SigningLimit(1), seed_);
    total_.emplace(SigningLimit(2), seed_);
  }
  const ResponseClass of_kind{.kind = kind == SignatureKind::kMissingName ? ResponseKind::kNxDomain
                                                                          : ResponseKind::kAnswer};
  const MonotonicTime now = context.clock->Monotonic();
  return per_client_->Judge(context.client, of_kind, now).verdict == RateLimitDecision::kSend &&
         total_->Judge({}, of_kind, now).verdict == RateLimitDecision::kSend;
}

size_t SignedAnswers::Refuse(const Query& query, const AnswerContext& context,
                             MutableOctets reply) {
  counters_.signing.limited.Add();
  return WriteSigningFailure(query, context.config,
                             {InfoCode::kOther, "too many new signatures a second"}, reply);
}

}  // namespace pharos::dns
