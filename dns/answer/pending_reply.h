// The reply to one lookup while its records are being added, and the ways to finish it. Each of
// those returns the query's outcome, and is called once.
#pragma once

#include <vector>

#include "dns/answer/answer_limits.h"
#include "dns/answer/lookup.h"
#include "dns/answer/needed_parts.h"
#include "dns/answer/soa_record.h"
#include "dns/wire/reply_writer.h"

namespace pharos::dns {

struct PendingReply : Lookup {
  PendingReply(const Query& asked, const AnswerContext& from, MutableOctets room,
               const ReplyLimits& its_limits)
      : Lookup(asked, from),
        limits(its_limits),
        buffer(room),
        writer(asked, room, limits.octets_max, config.compression),
        parts(from) {}

  // The records so far, unless a part of a catalog or an external name must be fetched first.
  Handled Positive();
  // NXDOMAIN or NODATA with the SOA record. SERVFAIL if the name may exist after all.
  Handled Negative(Rcode rcode);
  // Without records; `why` is for people who look into it.
  Handled Refuse(Rcode rcode, const ExtendedError& why);
  // SERVFAIL, discarding the records and the extended error that the reply has so far.
  Handled Fail(const ExtendedError& why) const;
  Handled FinishWith(Rcode rcode);

  void AddSoa(Section section);
  uint32_t negative_ttl_s() const { return is_drawn ? 0 : config.soa.minimum_s; }
  // The zone's name, as a pointer into the question.
  NameParts ZoneOwner() const { return ZoneInQuestion(query, *question.zone); }
  // Whether `service.<zone>` and the like own an SOA record.
  bool HasSoaAtKeyword() const;

  const ReplyLimits limits;
  const MutableOctets buffer;
  ReplyWriter writer;
  NeededParts parts;
  bool cut = false;  // Instances were left out; those shown are a fair sample.
  // A split has chosen one target, so nothing is to be cached. Nor does `cut` set TC: the retry
  // would draw again, and favor the targets that fit.
  bool is_drawn = false;
  bool is_delegated = false;   // Secondaries may refer this name to the servers.
  bool must_truncate = false;  // Records were left out that a client must not take for absent.
  std::vector<UpstreamQuestion> needed;  // External names that must be resolved first.
  Rcode chain_end = Rcode::kNoError;     // Of the name at which a chain of CNAMEs ends.
};

}  // namespace pharos::dns
