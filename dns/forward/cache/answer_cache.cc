#include "dns/forward/cache/answer_cache.h"

#include <algorithm>
#include <bit>
#include <limits>
#include <vector>

namespace pharos::dns {
namespace {

bool IsSoa(const Record& record) { return record.type == RrType::kSoa; }

// Whether the reply says that what was asked for is not there.
bool IsNegative(const UpstreamQuestion& question, const UpstreamAnswer& answer) {
  if (answer.rcode == Rcode::kNxDomain) return true;
  if (question.qtype == RrType::kAny) return answer.answer.empty();
  if (answer.ends_in_other_zone) return false;
  return std::ranges::none_of(
      answer.answer, [&question](const Record& record) { return record.type == question.qtype; });
}

// Of the table. At twice an entry's usual size there is about one for two places.
constexpr size_t kOctetsAPlace = 512;
constexpr size_t kPlacesMin = 1024;
constexpr size_t kPlacesMax = size_t{1} << 22;
// Entries in use that are passed over in search of one that is not.
constexpr int kSecondChances = 64;

size_t PlacesFor(size_t octets_max) {
  return std::bit_ceil(std::clamp(octets_max / kOctetsAPlace, kPlacesMin, kPlacesMax));
}

}  // namespace

absl::Duration AnswerLifetime(const UpstreamQuestion& question, const UpstreamAnswer& answer) {
  uint32_t ttl_s = std::numeric_limits<uint32_t>::max();
  for (const std::vector<Record>* section :
       {&answer.answer, &answer.authority, &answer.additional}) {
    for (const Record& record : *section) {
      // With its names spelled out, RDATA can be longer than any message may hold.
      ttl_s = record.rdata.size() > kMessageOctetsMax ? 0 : std::min(ttl_s, record.ttl_s);
    }
  }
  if (!IsNegative(question, answer)) return std::min(absl::Seconds(ttl_s), kPositiveLifetimeMax);

  const auto soa = std::ranges::find_if(answer.authority, IsSoa);
  if (soa == answer.authority.end()) return absl::ZeroDuration();
  const uint32_t minimum_s = LoadU32(soa->rdata.data() + soa->rdata.size() - 4);
  return absl::Seconds(std::min(ttl_s, minimum_s));
}

AnswerCache::AnswerCache(size_t octets_max)
    : octets_max_(octets_max),
      table_mask_(PlacesFor(octets_max) - 1),
      table_(std::make_unique<Place[]>(table_mask_ + 1)) {}

AnswerCache::~AnswerCache() {
  while (answers_.oldest != nullptr) {
    const CacheEntry::Owned owned(answers_.oldest);
    answers_.oldest = owned->newer;
  }
}

void AnswerCache::List::PushNewest(CacheEntry* entry) {
  entry->older = newest;
  entry->newer = nullptr;
  (newest != nullptr ? newest->newer : oldest) = entry;
  newest = entry;
}

void AnswerCache::List::Remove(CacheEntry* entry) {
  (entry->older != nullptr ? entry->older->newer : oldest) = entry->newer;
  (entry->newer != nullptr ? entry->newer->older : newest) = entry->older;
}

CacheEntry* AnswerCache::Lookup(const UpstreamQuestion& question) const {
  return Lookup(CacheKey::Of(question, question.qname.Lower()));
}

CacheResult AnswerCache::Find(const UpstreamQuestion& question, MonotonicTime now,
                              UpstreamAnswer& answer, CacheCounters& counters) const {
  const RcuGuard guard;
  CacheEntry* const entry = Lookup(question);
  if (entry == nullptr || now >= entry->expires) {
    counters.misses.Add();
    return CacheResult::kMiss;
  }
  counters.hits.Add();
  entry->Decode(question, now - entry->stored, 0, std::numeric_limits<uint32_t>::max(), answer);
  return NoteHit(*entry) ? CacheResult::kPopular : CacheResult::kHit;
}

MonotonicTime AnswerCache::RenewalTime(const UpstreamQuestion& question) const {
  const CacheEntry* const entry = Lookup(question);
  if (entry == nullptr) return MonotonicTime::InfiniteFuture();
  const absl::Duration lifetime = entry->expires - entry->stored;
  if (lifetime < 2 * kRenewalAheadMin) return MonotonicTime::InfiniteFuture();
  // The preferred upstream may use up its timeout again.
  const absl::Duration half = kFailureLifetime / 2;
  if (entry->from_fallback && lifetime > half) return entry->expires - half;
  // Where the TTL allows, a refresh can time out before clients have to wait for it.
  return entry->expires - std::max(lifetime / 10, std::min(lifetime / 2, 2 * kRenewalAheadMin));
}

bool AnswerCache::FindStale(const UpstreamQuestion& question, MonotonicTime now,
                            UpstreamAnswer& answer, MonotonicTime preferred_fails_since) {
  const CacheEntry* const entry = Lookup(question);
  if (entry == nullptr || !MayServeStale(*entry, now, preferred_fails_since)) return false;
  GiveStale(*entry, question, now, answer, counters_);
  return true;
}

bool AnswerCache::IsChangedBy(const UpstreamQuestion& question, const UpstreamAnswer& fallback,
                              MonotonicTime now) const {
  const CacheEntry* const entry = Lookup(question);
  if (entry == nullptr) return true;
  if ((fallback.rcode == Rcode::kNxDomain && !entry->has_alias_end()) || fallback.answer.empty())
    return !entry->IsDenial() && !HasPreferredRecords(question, now);
  UpstreamAnswer cached;
  entry->Decode(question, absl::ZeroDuration(), 0, 0, cached);
  return cached.answer.empty() ||
         std::ranges::count(fallback.answer, cached.answer.back().rdata, &Record::rdata) == 0;
}

bool AnswerCache::IsDenied(const UpstreamQuestion& question) const {
  const CacheEntry* const entry = Lookup(question);
  return entry != nullptr &&
         (question.qtype == RrType::kAaaa ? entry->IsNxDomain() : entry->IsDenial());
}

bool AnswerCache::IsKnownToFallback(const UpstreamQuestion& question) const {
  const CacheEntry* const entry = Lookup(question);
  return entry != nullptr && entry->known_to_fallback;
}

bool AnswerCache::FindAtAnyAge(const UpstreamQuestion& question, MonotonicTime now,
                               UpstreamAnswer& answer, CacheCounters& counters) const {
  const RcuGuard guard;
  const CacheEntry* const entry = Lookup(question);
  if (entry == nullptr) return false;
  if (now >= entry->expires) {
    if (!MayServeStale(*entry, now)) return false;
    GiveStale(*entry, question, now, answer, counters);
    return true;
  }
  counters.hits.Add();
  entry->Decode(question, now - entry->stored, 0, std::numeric_limits<uint32_t>::max(), answer);
  return true;
}

bool AnswerCache::HasPreferredRecords(const UpstreamQuestion& question, MonotonicTime now) const {
  const CacheEntry* const entry = Lookup(question);
  return entry != nullptr && !entry->known_to_fallback && !entry->IsDenial() &&
         MayServeStale(*entry, now);
}

bool AnswerCache::HasPreferredAddresses(UpstreamQuestion question, MonotonicTime now) const {
  const CacheEntry* const own = Lookup(question);
  const bool may_be_deleted =
      own != nullptr && own->IsNxDomain() && (!own->from_fallback || own->disowned);
  for (const RrType type : {RrType::kA, RrType::kAaaa}) {
    question.qtype = type;
    if (!HasPreferredRecords(question, now)) continue;
    const CacheEntry& entry = *Lookup(question);
    if (!entry.has_alias_end() && (!may_be_deleted || now < entry.expires)) return true;
  }
  return false;
}

bool AnswerCache::MayServeStale(const CacheEntry& entry, MonotonicTime now,
                                MonotonicTime preferred_fails_since) {
  // A fallback upstream may not know internal names, so its NXDOMAIN from an earlier failure is no
  // better than SERVFAIL.
  return now < entry.expires + kStaleLifetime &&
         !(entry.from_fallback && entry.IsNxDomain() && !entry.disowned &&
           entry.stored < preferred_fails_since);
}

void AnswerCache::GiveStale(const CacheEntry& entry, const UpstreamQuestion& question,
                            MonotonicTime now, UpstreamAnswer& answer,
                            CacheCounters& counters) const {
  NoteUsed(entry);
  entry.Decode(question, now - entry.stored, kStaleTtl_s, kStaleTtl_s, answer);
  answer.stale = true;
  const bool no_name = answer.rcode == Rcode::kNxDomain;
  answer.extended_error = {no_name ? InfoCode::kStaleNxDomain : InfoCode::kStaleAnswer};
  answer.error_text.clear();
  counters.stale.Add();
}

void AnswerCache::Insert(const UpstreamQuestion& question, const UpstreamAnswer& answer,
                         MonotonicTime now, std::optional<MonotonicTime> fallback_until,
                         bool disowned) {
  const auto is_fresh_and_preferred = [now](const CacheEntry* entry) {
    return entry != nullptr && now < entry->expires && !entry->from_fallback;
  };
  absl::Duration lifetime = AnswerLifetime(question, answer);
  if (lifetime <= absl::ZeroDuration()) {
    CacheEntry* const before = Lookup(question);
    if (before != nullptr && !is_fresh_and_preferred(before)) Remove(before);
    return PublishSize();
  }
  if (fallback_until) lifetime = std::min(lifetime, *fallback_until - now);
  const bool limits_ttl = fallback_until || IsNegative(question, answer);
  const auto ttl_max_s =
      static_cast<uint32_t>(absl::ToInt64Seconds(limits_ttl ? lifetime : kPositiveLifetimeMax));
  CacheEntry::Owned entry = CacheEntry::Make(question, answer, now, lifetime, ttl_max_s);
  CacheEntry* const before = Lookup(entry->key());
  if (fallback_until && is_fresh_and_preferred(before)) return;
  entry->from_fallback = fallback_until.has_value();
  entry->disowned =
      disowned || (fallback_until && before != nullptr &&
                   (before->disowned || (!before->from_fallback && before->IsNxDomain())));
  entry->known_to_fallback =
      (fallback_until && !entry->IsDenial()) || (before != nullptr && before->known_to_fallback);
  const int64_t hits_in_life = absl::ToInt64Seconds(lifetime) / kSecondsAPopularHit;
  if (hits_in_life < kPopularHits) {
    entry->hits.store(kPopularHits - static_cast<uint32_t>(hits_in_life),
                      std::memory_order_relaxed);
  }
  Add(std::move(entry), before);
}

void AnswerCache::Add(CacheEntry::Owned entry, CacheEntry* before) {
  octets_ += entry->cost_octets();
  ++size_;
  CacheEntry* const added = entry.release();
  answers_.PushNewest(added);
  // Readers find the new one first, then the old one is taken away: there is always one.
  Place& place = PlaceOf(added->hash);
  added->next.store(place.load(std::memory_order_relaxed), std::memory_order_relaxed);
  place.store(added, std::memory_order_release);
  if (before != nullptr) Remove(before);
  EvictToFit();
  PublishSize();
}

void AnswerCache::Remove(CacheEntry* entry) {
  octets_ -= entry->cost_octets();
  --size_;
  answers_.Remove(entry);
  Place* place = &PlaceOf(entry->hash);
  while (place->load(std::memory_order_relaxed) != entry) {
    place = &place->load(std::memory_order_relaxed)->next;
  }
  // Who is at the entry still finds the way on from it.
  place->store(entry->next.load(std::memory_order_relaxed), std::memory_order_release);
  removed_.Emit(entry->hash);
  trash_.Add(CacheEntry::Owned(entry));
}

void AnswerCache::EvictAnswer() {
  for (int i = 0; i < kSecondChances && answers_.oldest->used.load(std::memory_order_relaxed);
       ++i) {
    CacheEntry* const used = answers_.oldest;
    used->used.store(false, std::memory_order_relaxed);
    answers_.Remove(used);
    answers_.PushNewest(used);
  }
  Remove(answers_.oldest);
}

void AnswerCache::EvictToFit() {
  while (octets_ > octets_max_) {
    EvictAnswer();
    counters_.evictions.Add();
  }
}

size_t AnswerCache::Flush() { return Flush(Name()); }

size_t AnswerCache::Flush(const Name& domain) {
  const auto is_in_domain = [&domain](const Name& name) { return name.IsAtOrBelow(domain); };
  const size_t flushed = FlushIf([&](const CacheEntry& entry) {
    return is_in_domain(*Name::FromWire(entry.qname())) || entry.AnyAliasTarget(is_in_domain);
  });
  counters_.flushed.Add(flushed);
  return flushed;
}

size_t AnswerCache::FlushDenials() {
  return FlushIf([](const CacheEntry& entry) { return entry.IsDenial() || entry.has_alias_end(); });
}

size_t AnswerCache::FlushIf(absl::FunctionRef<bool(const CacheEntry&)> condition) {
  size_t flushed = 0;
  for (CacheEntry* entry = answers_.oldest; entry != nullptr;) {
    CacheEntry* const newer = entry->newer;
    if (condition(*entry)) {
      Remove(entry);
      ++flushed;
    }
    entry = newer;
  }
  PublishSize();
  return flushed;
}

void AnswerCache::SetOctetsMax(size_t octets_max) {
  octets_max_ = octets_max;
  EvictToFit();
  PublishSize();
}

void AnswerCache::PublishSize() {
  counters_.entries.Set(size_);
  counters_.octets.Set(octets_);
}

}  // namespace pharos::dns
