// The fast path: queries for this datacenter's services (answer/ready_answer.h), for own records,
// and for external names whose answer is in the cache. It looks up a whole batch in stages, so that
// the waits for memory overlap. It writes the same bytes as the general path, which takes all other
// queries.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>

#include "base/octets.h"
#include "base/times.h"
#include "dns/answer/alias.h"
#include "dns/answer/answer.h"
#include "dns/answer/ready_answer.h"
#include "dns/answer/record_answer.h"
#include "dns/forward/cache/answer_cache.h"
#include "dns/forward/cache/cache_key.h"
#include "dns/rebind.h"
#include "dns/wire/query.h"

namespace pharos::dns {

// A parsed message and its look-up. Borrows from the message and from itself, so it is not copied.
struct ReadQuery {
  ReadQuery() = default;
  ReadQuery(const ReadQuery&) = delete;
  ReadQuery& operator=(const ReadQuery&) = delete;

  enum Kind : uint8_t {
    kOther,     // For the general path.
    kService,   // `service` is set.
    kExternal,  // `key` is set.
    kRecord,    // `records` is set.
    kHostName,  // Was kService; FastPath::Answer has used the answer cache for its reply.
  } kind = kOther;
  ParseResult parsed = ParseResult::kDrop;
  ServiceLookup service;
  CacheKey key;
  OwnName records;
  Query query;
  Name lower;  // The QNAME in lower case.
};

// Whether the cached answer for an external name needs no check, and no records added to it.
inline bool IsPlainAnswer(const AnswerConfig& config, const Name& lower, const CacheEntry& entry) {
  return config.CanForward(lower) && !MayBeRebinding(config, lower, entry) &&
         !LeadsToRecords(config, entry) &&
         !(entry.has_alias_end() && IsOpenAlias(config, lower, entry.alias_end()));
}

// One thread. All look-ups and answers are within one batch of AnswerSources.
class FastPath {
 public:
  // Requests in one call of LookUp.
  static constexpr size_t kBatchMax = 64;

  // `cache` is borrowed; null: no external name takes the fast path.
  explicit FastPath(CacheReader* cache) : cache_reader_(cache) {}

  // Borrows the configuration until the next call. This one rule says which settings close the fast
  // path: only `compression = false` does.
  void SetConfig(const AnswerConfig& config);
  void BeginBatch() { cache_now_.reset(); }

  // Parses each request into the element of `read` with the same index, and looks them all up.
  // `snapshot` is that of the contexts that Answer will get.
  void LookUp(std::span<const Octets> requests, const registry::Snapshot& snapshot,
              ReadQuery* read) const;

  // Writes the reply and returns its length, or 0 if the general path has to answer.
  size_t Answer(ReadQuery& read, const AnswerContext& context, MutableOctets reply);

 private:
  ReadQuery::Kind Classify(ReadQuery& read) const;
  size_t AnswerHostName(ReadQuery& read, const AnswerContext& context, MutableOctets reply);
  size_t AnswerFromCache(const ReadQuery& read, const AnswerContext& context, MutableOctets reply);

  CacheReader* const cache_reader_;
  const AnswerConfig* config_ = nullptr;
  const AnswerCache* cache_ = nullptr;  // Null while it is not used.
  ReadyAnswers ready_;
  std::optional<MonotonicTime> cache_now_;  // Of this batch.
};

}  // namespace pharos::dns
