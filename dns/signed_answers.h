// Answers the queries that get DNSSEC signatures, and bounds the signing that they can cause.
//
// A signature covers an RRset in any order, but no subset of it. A service that does not fit in a
// reply has too many subsets to sign each, so its replies come from a few generators whose seeds
// change slowly. They draw the same subsets again, until the instances change.
#pragma once

#include <cstdint>
#include <optional>

#include "absl/functional/function_ref.h"
#include "base/random.h"
#include "dns/answer/answer.h"
#include "dns/answer/ready_answer.h"
#include "dns/dnssec/reply_signer.h"
#include "dns/rate_limit.h"
#include "dns/worker_counters.h"

namespace pharos::dns {

// One thread. Contexts must have a clock.
class SignedAnswers {
 public:
  // Subsets of one service at a time. Each second, another one replaces the oldest.
  static constexpr uint32_t kSubsets = 16;
  // New signatures a second for one client address, for existing and for missing names each.
  // All clients together get twice as many.
  static constexpr uint32_t kExistingPerSecond = 8000;
  static constexpr uint32_t kMissingPerSecond = 3000;

  // Borrows the counters.
  SignedAnswers(WorkerCounters& counters, uint64_t seed)
      : counters_(counters), signer_(counters.signing), seed_(seed) {}

  void SetConfig(const AnswerConfig& config) { signer_.SetConfig(config); }

  // As Answer, for a query whose EDNS options were accepted and for which `NeedsSigner` holds.
  // `service` is its look-up on the fast path, or null. If the query has to wait, `context.random`
  // is not the generator to continue with: that is stored in `continue_with`.
  // `defers` is asked before a new signature for a missing name. If it agrees, there is no reply.
  Handled Answer(
      const Query& query, const ServiceLookup* service, const AnswerContext& context,
      MutableOctets reply, Random& continue_with,
      absl::FunctionRef<bool()> defers = [] { return false; });

  // Signs the reply to a query that has waited. Returns the new length.
  size_t Sign(const Query& query, const AnswerContext& context, MutableOctets reply, size_t bytes,
              bool was_deferred = false);

 private:
  Random SubsetGenerator(const Query& query, const AnswerContext& context) const;
  bool TakeFromLimit(SignatureKind kind, const AnswerContext& context);
  size_t Refuse(const Query& query, const AnswerContext& context, MutableOctets reply);

  WorkerCounters& counters_;
  ReplySigner signer_;
  const uint64_t seed_;
  std::optional<RateLimiter> per_client_, total_;  // Made for the first signature.
};

}  // namespace pharos::dns
