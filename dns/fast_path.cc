#include "dns/fast_path.h"

#include "absl/base/optimization.h"
#include "absl/container/inlined_vector.h"
#include "base/containers/prefetch.h"
#include "dns/answer/alias.h"
#include "dns/answer/handler.h"
#include "dns/answer/names/reverse_name.h"
#include "dns/forward/upstreams/forward_zone.h"
#include "dns/reply_finisher.h"

namespace pharos::dns {
namespace {

// Under `arpa`, the catalog may know the name, or a name below it.
[[gnu::always_inline]] inline bool CatalogMayKnow(const Name& lower, const AnswerContext& context) {
  if (!EndsWithArpa(lower)) return false;
  const ReverseName reverse = ReadReverseName(lower);
  if (reverse.kind == ReverseName::kPart) return true;
  return reverse.kind == ReverseName::kAddress &&
         !context.snapshot.FindAddress(reverse.address).empty();
}

[[gnu::noinline]] size_t AnswerRecord(const ReadQuery& read, const AnswerContext& context,
                                      MutableOctets reply) {
  if (!context.config.MayRecurse(context.client) || CatalogMayKnow(read.lower, context)) return 0;
  return WriteRecordReply(read.query, read.records, context, reply);
}

// A query that gets signatures is for SignedAnswers, which uses its look-up.
[[gnu::noinline, gnu::flatten]] bool MayAnswerWithEdns(ReadQuery& read,
                                                       const AnswerContext& context) {
  if (context.config.SignsFor(read.query) && read.kind == ReadQuery::kService) return false;
  return !read.query.edns || AcceptEdns(context, *read.query.edns);
}

template <size_t kSize>
void FindServices(std::span<ReadQuery* const, kSize> batch, const registry::Snapshot& snapshot,
                  bool at_random) {
  for (ReadQuery* each : batch) each->service.Start(snapshot);
  for (ReadQuery* each : batch) each->service.PrefetchShard();
  for (ReadQuery* each : batch) each->service.PrefetchSlot();
  for (ReadQuery* each : batch) {
    const RrType type = each->query.qtype;
    each->service.Find(at_random && (type == RrType::kA || type == RrType::kAaaa));
  }
  for (const ReadQuery* each : batch) each->service.PrefetchRecords(each->query.qtype);
}

template <typename Object>
void PrefetchObject(const Object& object) {
  const auto* const bytes = reinterpret_cast<const char*>(&object);
  for (size_t offset = 0; offset < sizeof object; offset += ABSL_CACHELINE_SIZE)
    PrefetchLine(bytes + offset);
  PrefetchLine(bytes + sizeof object - 1);
}

// Prefetches what registry::Steer reads first for the steered names of a batch.
[[gnu::noinline]] void PrefetchSteering(std::span<ReadQuery* const> batch,
                                        const registry::Snapshot& snapshot) {
  absl::InlinedVector<const registry::ConfigEntry*, 2 * FastPath::kBatchMax> entries;
  for (const ReadQuery* each : batch) {
    if (!each->service.is_steered) continue;
    const registry::NamedEntries& named = snapshot.entries().Find(each->service.name);
    for (const registry::EntryKind kind : registry::kSteeringKinds) {
      const registry::ConfigEntry* const entry = named[kind];
      if (entry == nullptr) continue;
      PrefetchObject(*entry);
      entries.push_back(entry);
    }
    if (const registry::ServiceEntry* const service = snapshot.FindService(each->service.name))
      PrefetchObject(*service);
  }
  constexpr size_t kUsualCount = 2;
  for (const registry::ConfigEntry* entry : entries) {
    for (size_t i = 0; i < kUsualCount; ++i) {
      if (i < entry->splits.size()) PrefetchObject(entry->splits[i]);
      if (i < entry->subsets.size()) PrefetchObject(entry->subsets[i]);
    }
  }
}

}  // namespace

void FastPath::SetConfig(const AnswerConfig& config) {
  config_ = &config;
  ready_.SetConfig(config);
  const bool reads_cache = cache_reader_ != nullptr && config.recursion_available;
  cache_ = reads_cache ? &cache_reader_->cache() : nullptr;
}

ReadQuery::Kind FastPath::Classify(ReadQuery& read) const {
  const Query& query = read.query;
  if (read.parsed != ParseResult::kQuery || query.qclass != RrClass::kIn || !config_->compression) {
    return ReadQuery::kOther;
  }
  read.lower.AssignLower(query.qname);
  if (ready_.Match(read.lower, read.service)) return ReadQuery::kService;
  if (config_->records != nullptr) [[unlikely]] {
    read.records = config_->records->Find(read.lower);
    if (!read.records.empty()) return ReadQuery::kRecord;
  }
  // The general path may change the response code of a cached DS answer.
  if (cache_ == nullptr || query.qtype == kTypeDs || IsInZones(*config_, read.lower))
    return ReadQuery::kOther;
  read.key = CacheKey::Of(query, read.lower);
  return ReadQuery::kExternal;
}

[[gnu::flatten]] void FastPath::LookUp(std::span<const Octets> requests,
                                       const registry::Snapshot& snapshot, ReadQuery* read) const {
  std::array<ReadQuery*, kBatchMax> services, externals;
  size_t service_count = 0, external_count = 0;
  for (const Octets request : requests) {
    read->parsed = ParseQuery(request, read->query);
    read->kind = Classify(*read);
    if (read->kind == ReadQuery::kService) {
      services[service_count++] = read;
    } else if (read->kind == ReadQuery::kExternal) {
      cache_->PrefetchPlace(read->key);
      externals[external_count++] = read;
    }
    ++read;
  }
  for (const ReadQuery* each : std::span(externals).first(external_count)) {
    cache_->PrefetchEntry(each->key);
  }
  const std::span<ReadQuery* const> batch = std::span(services).first(service_count);
  if (batch.empty()) return;
  const bool at_random = config_->locality == LocalityPreference::kOff;
  // A quiet agent gets one query at a time, which needs no loops.
  if (batch.size() == 1) return FindServices(batch.first<1>(), snapshot, at_random);
  FindServices(batch, snapshot, at_random);
  if (snapshot.entries().steering_count() > 0) PrefetchSteering(batch, snapshot);
}

size_t FastPath::Answer(ReadQuery& read, const AnswerContext& context, MutableOctets reply) {
  if (read.kind == ReadQuery::kOther) return 0;
  if (read.query.edns && !MayAnswerWithEdns(read, context)) return 0;
  if (read.kind != ReadQuery::kService) return AnswerFromCache(read, context, reply);
  const size_t octets = ReadyAnswers::Answer(read.query, read.service, context, reply);
  return octets > 0 ? octets : AnswerHostName(read, context, reply);
}

[[gnu::noinline]] size_t FastPath::AnswerHostName(ReadQuery& read, const AnswerContext& context,
                                                  MutableOctets reply) {
  if (cache_ == nullptr) return 0;
  UpstreamQuestion question{.qname = {}, .qtype = read.query.qtype};
  const CacheEntry* entry = nullptr;
  const auto find = [&](const Name& host) {
    if (context.config.HasRecords(host)) return Octets();
    question.qname.AssignLower(host);
    if (!cache_now_) cache_now_ = cache_reader_->Now();
    entry = cache_->FindFresh(CacheKey::Of(question, question.qname), *cache_now_);
    const bool is_complete =
        entry != nullptr && !LeadsToRecords(context.config, *entry) &&
        !(entry->has_alias_end() && IsOpenAlias(context.config, host, entry->alias_end()));
    return is_complete ? entry->plain_reply() : Octets();
  };
  const size_t octets =
      ReadyAnswers::AnswerHostName(read.query, read.service, context, find, reply);
  if (octets == 0) return 0;
  read.kind = ReadQuery::kHostName;
  if (AnswerCache::NoteHit(*entry)) cache_reader_->WantRenewal(question);
  return octets;
}

[[gnu::noinline]] size_t FastPath::AnswerFromCache(const ReadQuery& read,
                                                   const AnswerContext& context,
                                                   MutableOctets reply) {
  // With this branch in Answer, GCC would no longer inline that function.
  if (read.kind == ReadQuery::kRecord) return AnswerRecord(read, context, reply);
  if (!cache_now_) cache_now_ = cache_reader_->Now();
  const CacheEntry* const entry = cache_->FindFresh(read.key, *cache_now_);
  if (entry == nullptr) return 0;
  const AnswerConfig& config = context.config;
  if (!IsPlainAnswer(config, read.lower, *entry) || !config.MayRecurse(context.client) ||
      CatalogMayKnow(read.lower, context)) {
    return 0;
  }
  Random random = context.random;
  const size_t octets =
      entry->WriteReply(read.query, *cache_now_, ReplyOctetsMax(read.query, context.transport),
                        static_cast<uint32_t>(random.Next()), reply);
  if (octets == 0) return 0;
  context.random = random;
  if (AnswerCache::NoteHit(*entry)) {
    cache_reader_->WantRenewal(QuestionOf(read.query));
  }
  return octets;
}

}  // namespace pharos::dns
