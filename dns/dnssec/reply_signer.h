// Turns a finished reply about a name of our zones into a signed one, in place (RFC 4035 section
// 3.1). Every form of name is signed in this one way, whichever path wrote the reply.
//
// It signs the records that are owned by our zones. So it must never see a reply in which a
// recursor could have put such a record.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include <string>
#include "absl/functional/function_ref.h"
#include "dns/answer/answer.h"
#include "dns/dnssec/rrset_signer.h"
#include "dns/wire/record_cursor.h"

namespace pharos::dns {

// Decides whether a signature that is not in the cache may be made. `is_set`: the RRset is in the
// answer section and has several records, so it may be one of very many random subsets.
using MaySign = absl::FunctionRef<bool(SignatureKind kind, bool is_set)>;

// One thread.
class ReplySigner {
 public:
  // Borrows the counters.
  explicit ReplySigner(SigningCounters& counters) : counters_(counters), signer_(counters) {}

  // Call it with every configuration, before a context has it.
  void SetConfig(const AnswerConfig& config);

  // The reply is the first `bytes` of `reply`, and `context.config.NeedsSigner(query)` holds.
  // Returns the new length. Without a usable key, the reply becomes SERVFAIL. nullopt if a
  // signature that it needs was not made; `reply` then holds no message.
  std::optional<size_t> Sign(const Query& query, const AnswerContext& context, MutableOctets reply,
                             size_t bytes, MaySign may_sign);

 private:
  class Rewrite;
  // An RRset of our zones in the unsigned reply. Its records are among those from `first` to
  // `last`.
  struct OwnRrset {
    Name owner;  // In lower case.
    const Zone* zone;
    size_t first, last;
    size_t count;
  };

  SigningCounters& counters_;
  RrsetSigner signer_;
  // Reused from reply to reply.
  std::vector<uint8_t> unsigned_;
  std::vector<RecordPlace> records_;
  std::vector<OwnRrset> rrsets_;
  std::vector<std::string> canonical_;
};

// A SERVFAIL reply with an extended error. Returns its length.
size_t WriteSigningFailure(const Query& query, const AnswerConfig& config, const ExtendedError& why,
                           MutableOctets reply);

}  // namespace pharos::dns
