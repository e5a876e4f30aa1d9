// Answers from the agent's own records (own_records.h). The answer cache holds only what recursors
// said, and the records are applied whenever it is read, so a reload has nothing to evict.
#pragma once

#include <cstddef>
#include <optional>

#include "dns/answer/answer.h"
#include "dns/answer/names/own_records.h"
#include "dns/answer/pending_reply.h"
#include "dns/forward/cache/cache_entry.h"

namespace pharos::dns {

// Writes the reply to a query of class IN whose QNAME has the records `name`, and returns its
// length. Does not allocate. Returns 0, and draws no random number, for a zone transfer and for a
// CNAME that must be followed beyond the records. The caller checks who may ask.
size_t WriteRecordReply(const Query& query, OwnName name, const AnswerContext& context,
                        MutableOctets reply);

// The general path. nullopt if the QNAME has no records, or the catalog answers it. kForward if the
// client is to be refused, or if PendingQueries must follow a CNAME.
std::optional<Handled> AnswerFromRecords(PendingReply& reply);

// The records as a recursor would give them, with the CNAME records that stay among them. nullopt
// if the name has none.
std::optional<UpstreamAnswer> FindRecordAnswer(const AnswerConfig& config,
                                               const UpstreamQuestion& question);

// A recursor's answer up to its first CNAME to a name that has records. nullopt if it has none.
std::optional<UpstreamAnswer> CutAtRecords(const AnswerConfig& config,
                                           const UpstreamQuestion& question,
                                           const UpstreamAnswer& answer);
// Whether the cached answer has such a CNAME.
inline bool LeadsToRecords(const AnswerConfig& config, const CacheEntry& entry) {
  return config.records != nullptr &&
         entry.AnyAliasTarget([&config](const Name& target) { return config.HasRecords(target); });
}

}  // namespace pharos::dns
