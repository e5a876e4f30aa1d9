#include "dns/answer/ready_answer.h"

#include <algorithm>
#include <array>
#include <cstring>
#include <optional>

#include "dns/answer/alias.h"
#include "dns/answer/answer_limits.h"
#include "dns/answer/instance_choice.h"
#include "dns/answer/names/name_question.h"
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
  lookup.name = {};
  lookup.tag = {};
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

// On an on-demand agent: how fresh the data for this look-up is; kAbsent if it has none.
[[gnu::noinline]] Freshness FreshnessOfPart(const ServiceLookup& lookup,
                                            const AnswerContext& context) {
  if (lookup.name.empty() || context.freshness == Freshness::kAbsent) return context.freshness;
  const std::optional<Freshness> part = UsePart(context, registry::Topic::Service(lookup.name));
  return part ? std::max(*part, context.freshness) : Freshness::kAbsent;
}

// kAbsent if there is no catalog.
Freshness FreshnessOf(const ServiceLookup& lookup, const AnswerContext& context) {
  if (context.parts != nullptr) return FreshnessOfPart(lookup, context);
  return context.snapshot.index() == 0 ? Freshness::kAbsent : context.freshness;
}

// Adds the answer section of `cached`, the stored reply about `host`, which is the target of the
// writer's last record. False unless that is a chain of CNAMEs outside our zones followed by
// addresses of the query's type, and all of it fits.
bool AddCachedChain(Octets cached, Name host, const AnswerContext& context, uint32_t ttl_s,
                    Random random, ReplyWriter& writer) {
  constexpr size_t kRdlengthOffset = 8;
  size_t count = LoadU16(&cached[6]);
  size_t at = kHeaderOctets + host.size() + 4;
  Name owner;
  for (; count > 0; --count) {
    const std::optional<size_t> fixed = ReadName(cached, at, owner);
    if (!fixed || !(owner == host)) return false;
    if (static_cast<RrType>(LoadU16(&cached[*fixed])) != RrType::kCname) break;
    const size_t rdata = *fixed + kRecordFixedOctets;
    if (!ReadName(cached, rdata, host) || IsInZones(context.config, host) ||
        !writer.AddNameRecord(Section::kAnswer, RrType::kCname,
                              {{}, owner.wire(), 0, writer.last_target_offset()}, ttl_s,
                              {{}, host.wire()})) {
      return false;
    }
    at = rdata + LoadU16(&cached[*fixed + kRdlengthOffset]);
  }
  if (count == 0) return true;
  // The records of the RRset differ only in their TTL and address, and their owner is a pointer.
  const RrType type = writer.query().qtype;
  const size_t address_size = type == RrType::kA ? 4 : 16;
  const size_t record_size = kPointerOctets + kRecordFixedOctets + address_size;
  if (cached.size() - at < count * record_size || cached[at] <= kLabelOctetsMax) return false;
  const uint16_t pointer = LoadU16(&cached[at]);
  size_t next = count > 1 ? random.Below(static_cast<uint32_t>(count)) : 0;
  for (size_t i = 0; i < count; ++i) {
    const Octets record = cached.subspan(at + next * record_size, record_size);
    const bool in_rrset = LoadU16(&record[0]) == pointer &&
                          static_cast<RrType>(LoadU16(&record[2])) == type &&
                          LoadU16(&record[kPointerOctets + kRdlengthOffset]) == address_size;
    if (!in_rrset ||
        !writer.AddAddress(Section::kAnswer, {{}, host.wire(), 0, writer.last_target_offset()},
                           record.last(address_size), ttl_s)) {
      return false;
    }
    if (++next == count) next = 0;
  }
  return true;
}

// Each of the following writes a whole reply and returns its length.

// `why` is the extended error, or null.
[[gnu::noinline]] size_t WriteNegative(const Query& query, const ServiceLookup& lookup,
                                       const AnswerContext& context, Rcode rcode,
                                       const ExtendedError* why, MutableOctets reply) {
  ReplyWriter writer(query, reply, ReplyLimits::For(query, context.transport).octets_max, true);
  if (why != nullptr) writer.SetError(*why);
  const NameParts owner = context.config.standard ? writer.QnameSuffix(lookup.keyword_offset)
                                                  : ZoneInQuestion(query, *lookup.zone);
  const bool whole = AddSoaRecord(writer, Section::kAuthority, owner, *lookup.zone, context,
                                  context.config.soa.minimum_s);
  return writer.Finish(rcode, AuthoritativeFlags(context.config, !whole));
}

// `pick(count)` returns positions, and `address_at(position)` an array of `kOctets`. Returns 0 if
// not even one record fits.
template <size_t kOctets, typename Pick, typename AddressAt>
size_t WriteAddresses(const Query& query, const AnswerContext& context, size_t available,
                      uint32_t ttl_s, const ExtendedError* why, MutableOctets reply, Pick pick,
                      AddressAt address_at) {
  constexpr size_t kHeadOctets = kPointerOctets + kRecordFixedOctets;
  constexpr size_t kRecordOctets = kHeadOctets + kOctets;
  const AnswerConfig& config = context.config;
  const ReplyLimits limits = ReplyLimits::For(query, context.transport);
  ReplyOpt opt(query);
  if (why != nullptr) opt.SetError(*why);
  const size_t taken = kHeaderOctets + query.question.size() + opt.octets();
  if (taken + kRecordOctets > limits.octets_max) return 0;
  const CountLimit limit = LimitCount(config, limits, available, true);
  const size_t drawn = std::min(limit.count, (limits.octets_max - taken) / kRecordOctets);
  const std::span<const uint32_t> positions = pick(drawn);
  size_t count = drawn;
  if (limit.by_udp_limit) {
    const size_t uncompressed = query.qname.size() + kRecordFixedOctets + kOctets;
    const size_t fitting = UncompressedRoom(query.question.size()) / uncompressed;
    count = std::min(count, std::max<size_t>(fitting, 1));
  }
  const bool truncated =
      count < WantedCount(config, available, true) && TruncatesCut(config, limits, count);
  WriteHeader(query, Rcode::kNoError, AuthoritativeFlags(config, truncated),
              {static_cast<uint16_t>(count), 0, 0}, reply.data());
  std::array<uint8_t, kHeadOctets> head;
  ReplyWriter::PutFixed(Put16(head.data(), 0xc000 | kHeaderOctets),
                        kOctets == 4 ? RrType::kA : RrType::kAaaa, ttl_s, kOctets);
  uint8_t* at = PutBytes(&reply[kHeaderOctets], query.question);
  for (const uint32_t position : positions.first(count)) {
    const std::array<uint8_t, kOctets> address = address_at(position);
    std::memcpy(at, head.data(), kHeadOctets);
    std::memcpy(at + kHeadOctets, address.data(), kOctets);
    at += kRecordOctets;
  }
  at = opt.Write(Rcode::kNoError, at, reply.data() + limits.octets_max);
  return static_cast<size_t>(at - reply.data());
}

size_t WriteFew(const Query& query, const ServiceLookup& lookup, const AnswerContext& context,
                const ExtendedError* why, MutableOctets reply) {
  if (query.qtype == RrType::kAaaa) {
    return WriteNegative(query, lookup, context, Rcode::kNoError, why, reply);
  }
  const registry::FewAddresses few = *lookup.few;
  std::array<uint32_t, 3> order = {0, 1, 2};
  const auto pick = [&](size_t count) {
    ShuffleInPlace(std::span(order).first(few.count), count, context.random);
    return std::span<const uint32_t>(order).first(count);
  };
  return WriteAddresses<4>(query, context, few.count, context.config.service_ttls.Get(lookup.name),
                           why, reply, pick, [&few](uint32_t i) { return few.v4[i]; });
}

[[gnu::noinline]] size_t WriteFromTree(const Query& query, const AnswerContext& context,
                                       const Candidates& candidates, size_t available,
                                       const ExtendedError* why, MutableOctets reply) {
  const registry::Selection& v4 = candidates.records->a;
  const auto& entries = v4.tree()->entries;
  const auto write = [&](auto address_at) {
    return WriteAddresses<4>(
        query, context, available, candidates.ttl_s, why, reply,
        [&](size_t count) { return PickFromTree(context, candidates, v4, count); }, address_at);
  };
  if (const auto* const array = entries.data()) {
    return write([array](uint32_t position) { return array[position].v4; });
  }
  return write([&entries](uint32_t position) { return entries[position].v4; });
}

// No target is a host name.
size_t WriteSrv(const Query& query, const ServiceLookup& lookup, const AnswerContext& context,
                const Candidates& candidates, const ExtendedError* why, MutableOctets reply) {
  const ReplyLimits limits = ReplyLimits::For(query, context.transport);
  ReplyWriter writer(query, reply, limits.octets_max, true);
  if (why != nullptr) writer.SetError(*why);
  const registry::ReadyRecords* ready = lookup.entry->ready.get();
  SrvRecords records(context, limits, *lookup.zone, candidates, writer);
  if (!records.Choose(ready != nullptr && ready->has_srv() ? ready : nullptr)) {
    return WriteNegative(query, lookup, context, Rcode::kNoError, why, reply);
  }
  records.Write([](Octets, uint16_t) {});
  const bool truncated =
      records.cut() && TruncatesCut(context.config, limits, writer.answer_count());
  return writer.Finish(Rcode::kNoError, AuthoritativeFlags(context.config, truncated));
}

// Everything but IPv4 addresses. Not inlined, which keeps the most frequent answer short.
[[gnu::noinline]] size_t WriteOther(const Query& query, const ServiceLookup& lookup,
                                    const AnswerContext& context, const Candidates& candidates,
                                    const ExtendedError* why, MutableOctets reply) {
  const registry::RecordSet& records = *candidates.records;
  if (candidates.AllFail()) {
    FailingText text;
    std::optional<ExtendedError> failing;
    if (query.edns && why == nullptr) failing = DescribeFailing(candidates, text);
    return WriteNegative(query, lookup, context, Rcode::kNxDomain, failing ? &*failing : why,
                         reply);
  }
  const size_t v6 = query.qtype == RrType::kAaaa ? records.aaaa.Count(candidates.include) : 0;
  if (v6 > 0) {
    return WriteAddresses<16>(
        query, context, v6, candidates.ttl_s, why, reply,
        [&](size_t count) { return PickInstances(context, candidates, records.aaaa, count); },
        [&](uint32_t position) { return candidates.At(records.aaaa, position).dns.v6; });
  }
  if (records.names.Count(candidates.include) > 0) return 0;
  if (query.qtype == RrType::kSrv) return WriteSrv(query, lookup, context, candidates, why, reply);
  return WriteNegative(query, lookup, context, Rcode::kNoError, why, reply);
}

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
    lookup.keyword_offset = wire.size() - suffix.wire.size();
    return ReadNameAndTag(AsText(wire.first(lookup.keyword_offset)), lookup);
  }
  return false;
}

[[gnu::flatten]] size_t ReadyAnswers::Answer(const Query& query, const ServiceLookup& lookup,
                                             const AnswerContext& context, MutableOctets reply) {
  const RrType type = query.qtype;
  if (type > RrType::kSrv &&
      ((type >= RrType::kIxfr && type <= RrType::kAny) || context.config.AsksForProof(query))) {
    return 0;
  }
  const Freshness freshness = FreshnessOf(lookup, context);
  if (freshness != Freshness::kFresh && freshness != Freshness::kStale) return 0;
  const ExtendedError* const why = freshness == Freshness::kStale ? &kStaleCatalog : nullptr;
  if (lookup.few != nullptr) return WriteFew(query, lookup, context, why, reply);
  if (type == RrType::kSoa) return 0;
  if (lookup.name.empty())
    return WriteNegative(query, lookup, context, Rcode::kNoError, why, reply);
  const Found found = FindInService(context, lookup.entry, lookup.name, lookup.tag);
  if (!found.candidates) {
    if (lookup.is_steered) return 0;
    return WriteNegative(query, lookup, context, found.otherwise, why, reply);
  }
  const Candidates& candidates = *found.candidates;
  const registry::Selection& v4 = candidates.records->a;
  const size_t available = type == RrType::kA ? v4.Count(candidates.include) : 0;
  if (available == 0) return WriteOther(query, lookup, context, candidates, why, reply);
  const registry::ReadyRecords* const ready = lookup.entry->ready.get();
  if (ready == nullptr) return WriteFromTree(query, context, candidates, available, why, reply);
  return WriteAddresses<4>(
      query, context, available, candidates.ttl_s, why, reply,
      [&](size_t count) { return PickInstances(context, candidates, v4, count); },
      [ready](uint32_t position) { return ready->v4(position); });
}

size_t ReadyAnswers::AnswerHostName(const Query& query, const ServiceLookup& lookup,
                                    const AnswerContext& context,
                                    absl::FunctionRef<Octets(const Name& host)> find,
                                    MutableOctets reply) {
  const RrType type = query.qtype;
  const bool wants_addresses = type == RrType::kA || type == RrType::kAaaa;
  if (!wants_addresses || !query.recursion_desired || lookup.entry == nullptr) return 0;
  const Freshness freshness = FreshnessOf(lookup, context);
  if (freshness != Freshness::kFresh && freshness != Freshness::kStale) return 0;
  const Found found = FindInService(context, lookup.entry, lookup.name, lookup.tag);
  if (!found.candidates) return 0;
  const Candidates& candidates = *found.candidates;
  if (SelectionFor(*candidates.records, type)->Count(candidates.include) > 0) return 0;

  const Random before = context.random;
  const auto decline = [&] {
    context.random = before;
    return size_t{0};
  };
  std::optional<Name> host;
  TakeNamedInstance(context, candidates, [&](const registry::Instance& instance) {
    if (KindFor(instance.dns, type) != registry::AddressKind::kName) return false;
    host = Name::FromWire(AsOctets(instance.dns.name_wire));
    return true;
  });
  const AnswerConfig& config = context.config;
  if (!host || IsInZones(config, *host) || !config.CanForward(*host)) return decline();
  const Octets cached = find(*host);
  if (cached.empty()) return decline();

  ReplyWriter writer(query, reply, ReplyLimits::For(query, context.transport).octets_max, true);
  if (freshness == Freshness::kStale) writer.SetError(kStaleCatalog);
  // The general path also rotates the addresses with a copy of the generator.
  if (!writer.AddNameRecord(Section::kAnswer, RrType::kCname, writer.QnameOwner(), candidates.ttl_s,
                            {{}, host->wire()}) ||
      !AddCachedChain(cached, *host, context, candidates.ttl_s, context.random, writer)) {
    return decline();
  }
  return writer.Finish(Rcode::kNoError, AuthoritativeFlags(config, false));
}

}  // namespace pharos::dns
