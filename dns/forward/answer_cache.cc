#include "dns/forward/answer_cache.h"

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
  for (List* list : {&answers_, &failures_}) {
    while (list->oldest != nullptr) {
      const CacheEntry::Owned owned(list->oldest);
      list->oldest = owned->newer;
    }
  }
}

void AnswerCache::List::PushNewest(CacheEntry* entry) {
  entry->older = newest;
  entry->newer = nullptr;
  (newest != nullptr ? newest->newer : oldest) = entry;
  newest = entry;
  ++size;
}

void AnswerCache::List::Remove(CacheEntry* entry) {
  (entry->older != nullptr ? entry->older->newer : oldest) = entry->newer;
  (entry->newer != nullptr ? entry->newer->older : newest) = entry->older;
  --size;
}

CacheEntry* AnswerCache::Lookup(const UpstreamQuestion& question) const {
  return Lookup(CacheKey::Of(question, question.qname.Lower()));
}

bool AnswerCache::HasFailed(const CacheEntry& entry, MonotonicTime now) const {
  const int64_t until_ns = entry.failed_until_ns.load(std::memory_order_relaxed);
  return now.nanos() < until_ns && entry.failed_in_outage.load(std::memory_order_relaxed) ==
                                       outage_.load(std::memory_order_relaxed);
}

void AnswerCache::NoteFailed(CacheEntry& entry, MonotonicTime until) const {
  entry.failed_in_outage.store(outage_.load(std::memory_order_relaxed), std::memory_order_relaxed);
  entry.failed_until_ns.store(until.nanos(), std::memory_order_relaxed);
}

CacheResult AnswerCache::Find(const UpstreamQuestion& question, MonotonicTime now,
                              UpstreamAnswer& answer, CacheCounters& counters) const {
  const RcuGuard guard;
  CacheEntry* const entry = Lookup(question);
  const bool fresh = entry != nullptr && now < entry->expires && IsOfUse(*entry);
  if (!fresh && (entry == nullptr || !HasFailed(*entry, now))) {
    counters.misses.Add();
    return CacheResult::kMiss;
  }
  if (!fresh) {
    NoteUsed(*entry);
    if (!GiveStale(*entry, question, now, answer, counters)) {
      counters.failures.Add();
      entry->Decode(question, absl::ZeroDuration(), 0, 0, answer);
      answer.rcode = Rcode::kServFail;
      if (!answer.extended_error) {
        answer.extended_error = {InfoCode::kCachedError, "cached recursor failure"};
      }
    }
    return CacheResult::kFailed;
  }
  counters.hits.Add();
  entry->Decode(question, now - entry->stored, 0, std::numeric_limits<uint32_t>::max(), answer);
  return NoteHit(*entry) ? CacheResult::kPopular : CacheResult::kHit;
}

MonotonicTime AnswerCache::RenewalTime(const UpstreamQuestion& question) const {
  const CacheEntry* const entry = Lookup(question);
  if (entry == nullptr || !IsOfUse(*entry)) return MonotonicTime::InfiniteFuture();
  const absl::Duration lifetime = entry->expires - entry->stored;
  if (lifetime < 2 * kRenewalAheadMin) return MonotonicTime::InfiniteFuture();
  return entry->expires - std::max(lifetime / 10, kRenewalAheadMin);
}

bool AnswerCache::FindStale(const UpstreamQuestion& question, MonotonicTime now,
                            UpstreamAnswer& answer) {
  const CacheEntry* const entry = Lookup(question);
  return entry != nullptr && GiveStale(*entry, question, now, answer, counters_);
}

bool AnswerCache::FindAtAnyAge(const UpstreamQuestion& question, MonotonicTime now,
                               UpstreamAnswer& answer, CacheCounters& counters) const {
  const RcuGuard guard;
  const CacheEntry* const entry = Lookup(question);
  if (entry == nullptr) return false;
  if (now >= entry->expires || !IsOfUse(*entry)) {
    return GiveStale(*entry, question, now, answer, counters);
  }
  counters.hits.Add();
  entry->Decode(question, now - entry->stored, 0, std::numeric_limits<uint32_t>::max(), answer);
  return true;
}

bool AnswerCache::HasPreferredRecords(const UpstreamQuestion& question, MonotonicTime now) const {
  const CacheEntry* const entry = Lookup(question);
  return entry != nullptr && !entry->stands_in && !entry->IsDenial() && MayServeStale(*entry, now);
}

bool AnswerCache::MayServeStale(const CacheEntry& entry, MonotonicTime now) const {
  if (entry.failure_only || now >= entry.expires + kStaleLifetime) return false;
  // What an upstream said in another's place is still better than SERVFAIL, except for NXDOMAIN.
  return IsOfUse(entry) || !entry.IsNxDomain();
}

bool AnswerCache::GiveStale(const CacheEntry& entry, const UpstreamQuestion& question,
                            MonotonicTime now, UpstreamAnswer& answer,
                            CacheCounters& counters) const {
  if (!MayServeStale(entry, now)) return false;
  entry.Decode(question, now - entry.stored, kStaleTtl_s, kStaleTtl_s, answer);
  answer.stale = true;
  const bool no_name = answer.rcode == Rcode::kNxDomain;
  answer.extended_error = {no_name ? InfoCode::kStaleNxDomain : InfoCode::kStaleAnswer};
  answer.error_text.clear();
  counters.stale.Add();
  return true;
}

void AnswerCache::Insert(const UpstreamQuestion& question, const UpstreamAnswer& answer,
                         MonotonicTime now, bool stands_in) {
  absl::Duration lifetime = AnswerLifetime(question, answer);
  if (lifetime <= absl::ZeroDuration()) {
    CacheEntry* before = Lookup(question);
    if (before != nullptr && (now >= before->expires || !IsOfUse(*before))) Remove(before);
    return PublishSize();
  }
  const bool negative = IsNegative(question, answer);
  if (negative && stands_in) lifetime = std::min(lifetime, kStandInDenialMax);
  const auto ttl_max_s =
      static_cast<uint32_t>(absl::ToInt64Seconds(negative ? lifetime : kPositiveLifetimeMax));
  CacheEntry::Owned entry = CacheEntry::Make(question, answer, now, lifetime, ttl_max_s);
  entry->stands_in = stands_in;
  const int64_t hits_in_life = absl::ToInt64Seconds(lifetime) / kSecondsAPopularHit;
  if (hits_in_life < kPopularHits) {
    entry->hits.store(kPopularHits - static_cast<uint32_t>(hits_in_life),
                      std::memory_order_relaxed);
  }
  Add(std::move(entry));
}

// Twice as long as the one before, unless that is long past.
absl::Duration AnswerCache::FailureLifetime(const CacheEntry* before, MonotonicTime now) const {
  if (before == nullptr || !before->failure_only) return kFailureLifetime;
  const MonotonicTime until =
      MonotonicTime::FromNanos(before->failed_until_ns.load(std::memory_order_relaxed));
  if (now >= until + kFailureLifetimeMax ||
      before->failed_in_outage.load(std::memory_order_relaxed) !=
          outage_.load(std::memory_order_relaxed)) {
    return kFailureLifetime;
  }
  return std::min((until - before->stored) * 2, kFailureLifetimeMax);
}

void AnswerCache::InsertFailure(const UpstreamQuestion& question, const UpstreamAnswer& why,
                                MonotonicTime now) {
  CacheEntry* const before = Lookup(question);
  if (before != nullptr && MayServeStale(*before, now))
    return NoteFailed(*before, now + kStaleRecheck);
  UpstreamAnswer failed;
  failed.extended_error = why.extended_error;
  failed.error_text = why.error_text;
  CacheEntry::Owned failure = CacheEntry::Make(question, failed, now, absl::ZeroDuration(), 0);
  failure->failure_only = true;
  NoteFailed(*failure, now + FailureLifetime(before, now));
  Add(std::move(failure));
}

void AnswerCache::Add(CacheEntry::Owned entry) {
  CacheEntry* const before = Lookup(entry->key());
  entry->outage = outage_.load(std::memory_order_relaxed);
  octets_ += entry->cost_octets();
  ++size_;
  CacheEntry* const added = entry.release();
  ListOf(added).PushNewest(added);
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
  ListOf(entry).Remove(entry);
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
  // A full cache keeps failures, too, which cost little and save their clients much: an eighth of
  // the entries may be such.
  while (failures_.size > kFailuresMax || octets_ > octets_max_) {
    if (failures_.size > std::min(kFailuresMax, size_ / 8)) {
      Remove(failures_.oldest);
    } else {
      EvictAnswer();
    }
    counters_.evictions.Add();
  }
}

size_t AnswerCache::Flush() { return Flush(Name()); }

size_t AnswerCache::Flush(const Name& domain) {
  const size_t flushed =
      FlushIf([&domain](const Name& qname, RrType) { return qname.IsAtOrBelow(domain); });
  counters_.flushed.Add(flushed);
  return flushed;
}

size_t AnswerCache::FlushIf(const std::function<bool(const Name& qname, RrType qtype)>& condition) {
  return RemoveIf([&condition](const CacheEntry& entry) {
    return condition(*Name::FromWire(entry.qname()), entry.key().qtype());
  });
}

size_t AnswerCache::FlushDenials() {
  return RemoveIf(
      [](const CacheEntry& entry) { return entry.IsDenial() || entry.has_alias_end(); });
}

size_t AnswerCache::RemoveIf(absl::FunctionRef<bool(const CacheEntry&)> condition) {
  size_t flushed = 0;
  for (const List* list : {&answers_, &failures_}) {
    for (CacheEntry* entry = list->oldest; entry != nullptr;) {
      CacheEntry* const newer = entry->newer;
      if (condition(*entry)) {
        Remove(entry);
        ++flushed;
      }
      entry = newer;
    }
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
