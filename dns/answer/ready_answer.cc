#include "dns/answer/ready_answer.h"

#include <algorithm>
#include <array>
#include <cstring>
#include <optional>

#include "dns/answer/answer_limits.h"
#include "dns/answer/instance_choice.h"
#include "dns/answer/name_question.h"
#include "dns/answer/soa_record.h"
#include "dns/answer/srv_records.h"
#include "dns/wire/reply_writer.h"

namespace pharos::dns {
namespace {

using registry::Freshness;

uint64_t LoadWord(const uint8_t* at) {
  uint64_t word;
  std::memcpy(&word, at, sizeof word);
  return word;
}

// `suffix` has at least eight bytes.
bool EndsWith(Octets name, Octets suffix) {
  if (name.size() < suffix.size()) return false;
  const uint8_t* const end = name.data() + name.size() - suffix.size();
  const size_t last = suffix.size() - 8;
  for (size_t i = 0; i < last; i += 8) {
    if (LoadWord(end + i) != LoadWord(&suffix[i])) return false;
  }
  return LoadWord(end + last) == LoadWord(&suffix[last]);
}

// Reads up to two labels before a suffix as ParseNameQuestion does. False if `labels` has more, or
// does not end where a label ends.
bool ReadNameAndTag(std::string_view labels, ServiceLookup& lookup) {
  lookup.name = lookup.tag = {};
  if (labels.empty()) return true;
  const size_t first_end = static_cast<size_t>(labels[0]) + 1;
  if (first_end > labels.size()) return false;
  const std::string_view first(labels.data() + 1, first_end - 1);
  if (first_end == labels.size()) {
    if (first != "_tcp") lookup.name = first;
    return true;
  }
  if (first_end + static_cast<size_t>(labels[first_end]) + 1 != labels.size()) return false;
  const std::string_view second = labels.substr(first_end + 1);
  if (!first.starts_with('_') || !second.starts_with('_')) {
    lookup.tag = first;
    lookup.name = second;
    return true;
  }
  // RFC 2782: the service comes first.
  lookup.name = first.substr(1);
  if (second != "_tcp") lookup.tag = second.substr(1);
  return !lookup.name.empty();
}

// How fresh the data for this look-up is; kAbsent if the agent has none.
Freshness FreshnessFor(const ServiceLookup& lookup, const AnswerContext& context) {
  if (context.parts == nullptr) {
    return context.snapshot.index() == 0 ? Freshness::kAbsent : context.freshness;
  }
  if (lookup.name.empty() || context.freshness == Freshness::kAbsent) return context.freshness;
  const std::optional<Freshness> part = UsePart(context, registry::Topic::Service(lookup.name));
  return part ? std::max(*part, context.freshness) : Freshness::kAbsent;
}

// One reply in the making. Each method completes it and returns its length.
class ReadyReply {
 public:
  ReadyReply(const Query& query, const ServiceLookup& lookup, const AnswerContext& context,
             MutableOctets reply, bool stale)
      : query_(query),
        lookup_(lookup),
        context_(context),
        limits_(ReplyLimits::For(query, context.transport)),
        writer_(query, reply, limits_.octets_max, true) {
    if (stale) writer_.SetError(kStaleCatalog);
  }

  size_t Negative(Rcode rcode) {
    const Zone& zone = *lookup_.zone;
    const bool whole =
        AddSoaRecord(writer_, Section::kAuthority, ZoneInQuestion(query_, zone), zone, context_);
    return writer_.Finish(rcode, AuthoritativeFlags(context_.config, !whole));
  }

  size_t Failing(const Candidates& candidates) {
    FailingText text;
    if (query_.edns) {
      if (const auto why = DescribeFailing(candidates, text)) writer_.SetError(*why);
    }
    return Negative(Rcode::kNxDomain);
  }

  // `address_at(position)` returns an array of `kOctets`. 0: not even one record fits.
  template <size_t kOctets, typename AddressAt>
  size_t Addresses(const Candidates& candidates, const registry::Selection& selection,
                   size_t available, AddressAt address_at) {
    constexpr size_t kHeadOctets = kPointerOctets + kRecordFixedOctets;
    constexpr size_t kRecordOctets = kHeadOctets + kOctets;
    const CountLimit limit = LimitCount(context_.config, limits_, available, true);
    const size_t drawn = std::min(limit.count, writer_.Room() / kRecordOctets);
    if (drawn == 0) return 0;
    size_t count = drawn;
    if (limit.by_udp_limit) {
      const size_t uncompressed = query_.qname.size() + kRecordFixedOctets + kOctets;
      const size_t fitting = UncompressedRoom(query_.question.size()) / uncompressed;
      count = std::min(count, std::max<size_t>(fitting, 1));
    }
    std::array<uint8_t, kHeadOctets> head;
    ReplyWriter::PutFixed(Put16(head.data(), 0xc000 | kHeaderOctets), query_.qtype,
                          candidates.ttl_s, kOctets);
    uint8_t* at = writer_.AddRaw(Section::kAnswer, count, count * kRecordOctets);
    for (const uint32_t position :
         PickInstances(context_, candidates, selection, drawn).first(count)) {
      const std::array<uint8_t, kOctets> address = address_at(position);
      at = PutBytes(PutBytes(at, head), address);
    }
    return Positive(count < WantedCount(context_.config, available, true));
  }

  size_t Srv(const Candidates& candidates) {
    const registry::ReadyRecords* ready = lookup_.entry->ready.get();
    SrvRecords records(context_, limits_, *lookup_.zone, candidates, writer_);
    if (!records.Choose(ready != nullptr && ready->has_srv() ? ready : nullptr)) {
      return Negative(Rcode::kNoError);
    }
    records.Write([](Octets, uint16_t) {});  // No target is a host name.
    return Positive(records.cut());
  }

 private:
  size_t Positive(bool cut) {
    const bool truncated = cut && TruncatesCut(context_.config, limits_, writer_.answer_count());
    return writer_.Finish(Rcode::kNoError, AuthoritativeFlags(context_.config, truncated));
  }

  const Query& query_;
  const ServiceLookup& lookup_;
  const AnswerContext& context_;
  const ReplyLimits limits_;
  ReplyWriter writer_;
};

}  // namespace

void ReadyAnswers::SetConfig(const AnswerConfig& config) {
  suffixes_.clear();
  for (const Zone& zone : config.zones) {
    AddSuffix(config, zone, {"service"});
    AddSuffix(config, zone, {"service", config.datacenter});
    AddSuffix(config, zone, {"service", config.datacenter, "dc"});
  }
}

void ReadyAnswers::AddSuffix(const AnswerConfig& config, const Zone& zone,
                             const std::vector<std::string_view>& labels) {
  std::vector<uint8_t> wire;
  for (const std::string_view label : labels) {
    wire.push_back(static_cast<uint8_t>(label.size()));
    wire.insert(wire.end(), label.begin(), label.end());
  }
  wire.insert(wire.end(), zone.name.wire().begin(), zone.name.wire().end());
  // A name as the suffix would have it must be read so by who decides it: not where one zone is
  // within another, say, or a datacenter is named like a keyword.
  std::vector<uint8_t> sample = {1, 'a'};
  sample.insert(sample.end(), wire.begin(), wire.end());
  const std::optional<Name> name = Name::FromWire(sample);
  if (!name) return;
  NameQuestion question;
  ParseNameQuestion(*name, RrType::kSrv, config, question);
  const bool own = question.datacenter.empty() || question.datacenter == config.datacenter;
  const bool has_zone_below = std::ranges::any_of(
      config.zones, [&](const Zone& other) { return other.name.IsAtOrBelow(name->Parent()); });
  if (question.form != NameForm::kService || question.name != "a" || question.zone != &zone ||
      !own || has_zone_below) {
    return;
  }
  suffixes_.push_back({std::move(wire), &zone});
}

bool ReadyAnswers::Match(const Name& lower, ServiceLookup& lookup) const {
  const Octets wire = lower.wire();
  for (const Suffix& suffix : suffixes_) {
    // A suffix begins with `service`, so it is long enough.
    if (!EndsWith(wire, suffix.wire)) continue;
    lookup.zone = suffix.zone;
    return ReadNameAndTag(AsText(wire.first(wire.size() - suffix.wire.size())), lookup);
  }
  return false;
}

size_t ReadyAnswers::Answer(const Query& query, const ServiceLookup& lookup,
                            const AnswerContext& context, MutableOctets reply) {
  const RrType type = query.qtype;
  if (type >= RrType::kIxfr && type <= RrType::kAny) return 0;
  const Freshness freshness = FreshnessFor(lookup, context);
  if (freshness != Freshness::kFresh && freshness != Freshness::kStale) return 0;
  ReadyReply ready(query, lookup, context, reply, freshness == Freshness::kStale);
  if (lookup.name.empty()) return ready.Negative(Rcode::kNoError);
  const Found found = FindInService(context, lookup.entry, lookup.name, lookup.tag);
  if (!found.candidates) return ready.Negative(found.otherwise);
  const Candidates& candidates = *found.candidates;
  const registry::RecordSet& records = *candidates.records;
  if (const size_t available = type == RrType::kA ? records.a.Count(candidates.include) : 0) {
    const registry::ReadyRecords& prepared = *lookup.entry->ready;
    return ready.Addresses<4>(candidates, records.a, available,
                              [&](uint32_t position) { return prepared.v4(position); });
  }
  if (const size_t available = type == RrType::kAaaa ? records.aaaa.Count(candidates.include) : 0) {
    return ready.Addresses<16>(candidates, records.aaaa, available, [&](uint32_t position) {
      return candidates.instances[position].dns.v6;
    });
  }
  if (candidates.AllFail()) return ready.Failing(candidates);
  if (records.names.Count(candidates.include) > 0) return 0;
  return type == RrType::kSrv ? ready.Srv(candidates) : ready.Negative(Rcode::kNoError);
}

}  // namespace pharos::dns
