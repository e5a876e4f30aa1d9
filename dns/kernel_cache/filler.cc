#include "dns/kernel_cache/filler.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "dns/answer/instance_choice.h"
#include "dns/answer/names/reverse_name.h"
#include "dns/answer/soa_record.h"
#include "dns/reply_finisher.h"

namespace pharos::dns {
namespace {

// The program's clock advances once a tick, which is at most this long.
constexpr uint64_t kClockLagNs = 10'000'000;
// How long the program leaves a query to the socket without reporting it again.
constexpr uint64_t kUncacheableNs = 10'000'000'000, kWaitingNs = 200'000'000;
constexpr size_t kSrvTargetsMax = 3;  // They have kCacheVariantsMax orders.
constexpr int kSrvDrawsMax = 200;     // Enough to see them all, but once in 10^15 times.

// The program checks allow_recursion itself.
std::shared_ptr<const AnswerConfig> ForAnyClient(const AnswerConfig& config) {
  auto copy = std::make_shared<AnswerConfig>(config);
  copy->may_recurse.reset();
  return copy;
}

// Why the first `count` instances are not all equally likely; empty if they are.
std::string_view FindPreference(const AnswerConfig& config, const Candidates& candidates,
                                const registry::Selection& selection, size_t count) {
  if (config.locality != LocalityPreference::kOff)
    return "dns_config.locality orders the instances";
  if (!selection.weighted()) return {};
  const auto weight_before = [&](size_t i) -> uint64_t {
    if (selection.tree() != nullptr) return selection.tree()->entries.WeightBefore(i);
    return i == 0 ? 0 : selection.WeightSums(candidates.include)[i - 1];
  };
  for (size_t i = 2; i <= count; ++i) {
    if (weight_before(i) == i * weight_before(1)) continue;
    return selection.merged()
               ? "instances share an address, and the addresses are not equally likely"
               : "the instances have different weights";
  }
  return {};
}

}  // namespace

KernelFiller::KernelFiller(KernelTable& table, CacheReader& cache, const Clock& clock,
                           const KernelCatalog& catalog, const AnswerConfig& config)
    : table_(table),
      cache_(cache),
      sources_(*catalog.catalog, clock, ForAnyClient(config), SecureRandomU64()),
      fast_path_(&cache),
      reply_(kMessageOctetsMax) {
  fast_path_.SetConfig(sources_.config());
  SetCatalog(catalog);
  removals_ = cache.cache().OnRemoved([&table](uint64_t hash) {
    const uint16_t index = KernelTable::VersionIndexOfExternal(hash);
    table.SetVersion(index, table.Version(index) + 1);
  });
}

void KernelFiller::SetCatalog(const KernelCatalog& catalog) {
  table_.OutdateAll();
  replacing_.End();
  // The identities of another catalog's snapshots may be higher than those of this one's.
  table_.ResetServiceVersions();
  has_whole_catalog_ = catalog.is_whole;
  sources_.SetCatalog(*catalog.catalog);
  sources_.SetFreshness(catalog.freshness);
  freshness_changes_ = catalog.freshness->OnChange([this] { table_.OutdateAll(); });
  replacing_ = catalog.catalog->BeforeReplacing(
      [this](const auto& before, const auto& next) { OutdateChanges(before, next); });
}

void KernelFiller::SetConfig(const AnswerConfig& config) {
  table_.OutdateAll();
  sources_.SetConfig(ForAnyClient(config));
  fast_path_.SetConfig(sources_.config());
}

// On the catalog's thread. An entry's version is the identity of the snapshot that it was made
// from, and identities rise, so an entry that is being made from `before` is outdated too.
void KernelFiller::OutdateChanges(const registry::Snapshot& before,
                                  const registry::Snapshot& next) {
  const auto outdate = [&](const std::string& name, auto* /*was*/, auto* /*is*/) {
    table_.SetVersion(KernelTable::VersionIndexOfService(name), next.identity());
  };
  next.ForEachChangedService(before, outdate);
  next.entries().ForEachChanged(before.entries(), outdate);
  table_.SetSerial(CatalogSerial(next));
}

std::optional<KernelEntry> KernelFiller::MakeEntry(Octets query, uint64_t now_ns) {
  const uint64_t epoch = table_.epoch();  // Before the batch reads the freshness.
  sources_.BeginBatch();
  const absl::Cleanup end_batch = [this] { sources_.EndBatch(); };
  const AnswerContext context = sources_.MakeContext({});
  ReadQuery read;
  fast_path_.LookUp({&query, 1}, context.snapshot, &read);
  const std::optional<Edns>& edns = read.query.edns;
  std::optional<KernelEntry> entry;
  if (read.kind == ReadQuery::kOther) {
    entry = {.why_not = context.config.compression
                            ? "the name is neither a service of this datacenter nor external"
                            : "dns_config.disable_compression is set"};
  } else if (read.kind == ReadQuery::kRecord) {
    entry = {.why_not = "the name has an own record"};
  } else if (query.size() !=
                 kHeaderOctets + read.query.question.size() + (edns ? kOptBaseOctets : 0) ||
             (edns && edns->version > 0)) {
    entry = {.why_not = "the query has EDNS options or a signature"};
  } else if (EndsWithArpa(read.lower)) {
    entry = {.why_not = "it is a reverse name"};
  } else if (read.kind == ReadQuery::kService) {
    entry = context.config.NeedsSigner(read.query) ? KernelEntry{.why_not = "the answer is signed"}
                                                   : MakeForService(read, context);
    entry->head.version_index = KernelTable::VersionIndexOfService(read.service.name);
    entry->head.version = context.snapshot.identity();
    entry->head.expires_ns = std::numeric_limits<uint64_t>::max();
  } else {
    entry = MakeForExternal(read, context, now_ns);
  }
  if (!entry) return std::nullopt;
  entry->head.epoch = epoch;
  if (!entry->replies.empty()) return entry;
  if (read.kind == ReadQuery::kOther || read.kind == ReadQuery::kRecord)
    entry->head.version = std::numeric_limits<uint64_t>::max();
  entry->head.expires_ns = now_ns + kUncacheableNs;
  return entry;
}

KernelEntry KernelFiller::MakeWaitingEntry(uint64_t now_ns) const {
  KernelEntry entry;
  entry.head.epoch = table_.epoch();
  entry.head.version = std::numeric_limits<uint64_t>::max();
  entry.head.expires_ns = now_ns + kWaitingNs;
  return entry;
}

std::vector<uint8_t> KernelFiller::AnswerService(const ReadQuery& read,
                                                 const AnswerContext& context) {
  const size_t bytes = ReadyAnswers::Answer(read.query, read.service, context, reply_);
  return {reply_.begin(), reply_.begin() + static_cast<ptrdiff_t>(bytes)};
}

KernelEntry KernelFiller::MakeForService(const ReadQuery& read, const AnswerContext& context) {
  if (!has_whole_catalog_) return {.why_not = "this is an on-demand agent"};
  if (context.freshness != registry::Freshness::kFresh) return {.why_not = "the catalog is stale"};
  const ServiceLookup& lookup = read.service;
  if (lookup.is_steered) return {.why_not = "a resolver or a splitter steers the name"};
  const registry::ServiceEntry* const service = context.snapshot.FindService(lookup.name);
  if (service == nullptr && lookup.name.starts_with('_')) {
    return {.why_not = "the answer depends on the tags of all services"};
  }
  std::vector<std::vector<uint8_t>> replies = {AnswerService(read, context)};
  if (replies[0].empty()) return {.why_not = "the type is ANY, or an address is a host name"};
  const RrType type = read.query.qtype;
  const size_t answers = LoadU16(&replies[0][6]);
  if (answers == 0 && context.config.transfer != nullptr) {
    return {.why_not = "its SOA record has the serial of a transferred zone"};
  }
  const std::optional<Candidates> candidates =
      FindInService(context, service, lookup.name, lookup.tag).candidates;
  if (answers == 0 || !candidates) return MakeServiceEntry(type, std::move(replies), {});
  // NOLINTNEXTLINE(clang-analyzer-core.NullDereference): only A, AAAA and SRV have answers.
  const registry::Selection& selection =
      type == RrType::kSrv ? candidates->records->srv : *SelectionFor(*candidates->records, type);
  const size_t count = selection.Count(candidates->include);
  if (count == 1) return MakeServiceEntry(type, std::move(replies), {});
  if (type == RrType::kSrv && (count > kSrvTargetsMax || answers < count)) {
    return {.why_not = "the service has more than 3 SRV records"};
  }
  if (count * (type == RrType::kAaaa ? 16 : 4) > kCachePoolBytesMax) {
    return {.why_not = "the service has more than 256 IPv4 or 64 IPv6 addresses"};
  }
  const std::string_view preference = FindPreference(context.config, *candidates, selection, count);
  if (!preference.empty()) return {.why_not = preference};
  std::vector<uint8_t> pool;
  if (type != RrType::kSrv) {
    for (size_t i = 0; i < count; ++i) {
      const Octets address = AddressFor(selection.Nth(candidates->instances, i).dns, type);
      pool.insert(pool.end(), address.begin(), address.end());
    }
    return MakeServiceEntry(type, std::move(replies), std::move(pool));
  }
  const size_t orders = count == 2 ? 2 : kCacheVariantsMax;
  for (int i = 0; i < kSrvDrawsMax && replies.size() < orders; ++i) {
    std::vector<uint8_t> reply = AnswerService(read, context);
    if (reply.size() != replies[0].size()) break;
    if (std::ranges::find(replies, reply) == replies.end()) replies.push_back(std::move(reply));
  }
  if (replies.size() < orders) return {.why_not = "its length depends on the order of its records"};
  return MakeServiceEntry(type, std::move(replies), {});
}

std::optional<KernelEntry> KernelFiller::MakeForExternal(const ReadQuery& read,
                                                         const AnswerContext& context,
                                                         uint64_t now_ns) {
  const uint16_t index = KernelTable::VersionIndexOfExternal(read.key.hash);
  const uint64_t version = table_.Version(index);  // Before the answer cache is read.
  const MonotonicTime now = cache_.Now();
  const CacheEntry* const cached = cache_.cache().FindFresh(read.key, now);
  if (cached == nullptr) return std::nullopt;
  KernelEntry entry;
  if (cached->from_fallback) {
    entry.why_not = "the answer is from a recursor that stands in for another";
  } else if (!IsPlainAnswer(context.config, read.lower, *cached)) {
    entry.why_not = "the agent has to check or extend the recursor's answer";
  } else if (const size_t bytes =
                 cached->WriteReply(read.query, cached->stored,
                                    ReplyOctetsMax(read.query, Transport::kUdp), 0, reply_);
             bytes == 0) {
    entry.why_not = "the response is truncated";
  } else {
    entry = MakeExternalEntry(read.query.qtype, Octets(reply_).first(bytes));
  }
  const auto monotonic = [&](MonotonicTime time) {
    return now_ns + static_cast<uint64_t>(absl::ToInt64Nanoseconds(time - now)) - kClockLagNs;
  };
  entry.head.version_index = index;
  entry.head.version = version;
  entry.head.stored_ns = monotonic(cached->stored);
  entry.head.expires_ns = monotonic(cached->expires);
  entry.head.hits_to_report =
      static_cast<uint8_t>(kPopularHits + 1 - cached->hits.load(std::memory_order_relaxed));
  return entry;
}

void KernelFiller::NoteHit(Octets query) {
  sources_.BeginBatch();
  ReadQuery read;
  fast_path_.LookUp({&query, 1}, sources_.snapshot(), &read);
  const CacheEntry* const cached = read.kind == ReadQuery::kExternal
                                       ? cache_.cache().FindFresh(read.key, cache_.Now())
                                       : nullptr;
  const bool is_popular = cached != nullptr && AnswerCache::NoteHit(*cached);
  sources_.EndBatch();
  if (is_popular) cache_.WantRenewal(QuestionOf(read.query));
}

}  // namespace pharos::dns
