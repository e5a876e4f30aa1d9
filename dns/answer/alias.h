// Aliases outside that lead to names which the recursors do not know: ours, or those of a forward
// zone. A recursor says then that there is nothing at the end, and the agent, who is asked for all
// names of its node, goes on from there.
#pragma once

#include <cstddef>
#include <optional>
#include <vector>

#include <array>
#include "absl/functional/function_ref.h"
#include "dns/answer/answer.h"
#include "dns/answer/names/answer_config.h"
#include "dns/forward/cache/alias_end.h"
#include "dns/forward/upstreams/resolver.h"
#include "dns/wire/name.h"

namespace pharos::dns {

// Names that one answer goes on to. More are somebody's mistake.
inline constexpr int kAliasesMax = 8;

bool IsInZones(const AnswerConfig& config, const Name& name);

// Whether the agent continues a recursor's answer about `qname` from the end of its CNAME chain.
bool IsOpenAlias(const AnswerConfig& config, const Name& qname, const AliasEnd& end);

// The name to go on to from what upstreams answered; nullopt: the answer is whole, or there is
// nobody else to ask.
std::optional<Name> FindOpenAlias(const AnswerConfig& config, const UpstreamQuestion& question,
                                  const UpstreamAnswer& answer);

// The NSEC and NSEC3 records, with their signatures, of the zones whose wildcards have produced
// records of the answer. A validator needs them wherever the chain ends (RFC 4035 section 3.1.3.3).
std::vector<Record> WildcardProofs(const UpstreamAnswer& answer);

// Adds what was answered about the name that `chain` ends at.
void JoinAnswers(const UpstreamAnswer& rest, UpstreamAnswer& chain);

// The query `like`, but for another name and type. Borrows from itself, so it is not copied.
class DerivedQuery {
 public:
  DerivedQuery(const Query& like, const Name& name, RrType type);
  DerivedQuery(const DerivedQuery&) = delete;
  DerivedQuery& operator=(const DerivedQuery&) = delete;

  Query query;

 private:
  std::array<uint8_t, kNameOctetsMax + 4> question_;
};

using AnswerFunction =
    absl::FunctionRef<Handled(const Query&, const AnswerContext&, MutableOctets)>;

// What the agent itself answers about a name of ours.
struct OwnAnswer {
  Handled handled;
  UpstreamAnswer answer;  // kReply
  bool cut = false;       // It had TC.
};
// As the client of `like` would get it, in at most `octets_max`. An outcome of kDrop: none.
OwnAnswer AnswerOwnName(const Query& like, const Name& name, RrType type,
                        const AnswerContext& context, size_t octets_max,
                        AnswerFunction answer = Answer);

}  // namespace pharos::dns
