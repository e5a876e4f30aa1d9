// What the recursors answered, remembered: positive and negative answers (RFC 2308), and
// answers past their TTL for when nobody answers (RFC 8767).
//
// One question's reply is one entry, kept and given back whole: a record is never taken out of it
// to answer another question, so that a reply can poison nothing but the name it was asked about.
// One thread at a time writes; any thread finds, without a lock (base/threads/rcu.h). The time is
// always an argument.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>

#include "base/containers/prefetch.h"
#include "base/counter.h"
#include "base/subscription.h"
#include "base/threads/rcu.h"
#include "base/times.h"
#include "dns/forward/cache/cache_entry.h"
#include "dns/forward/upstreams/resolver.h"

namespace pharos::dns {

// However long the TTL: a mistake upstream is forgotten in a day.
inline constexpr absl::Duration kPositiveLifetimeMax = absl::Hours(24);
// RFC 8767 section 5: how long past its TTL an answer may serve (1 to 3 days).
inline constexpr absl::Duration kStaleLifetime = absl::Hours(24);
// The least that RFC 8767 allows. With more, it would outlast the failure in the clients' caches.
inline constexpr uint32_t kStaleTtl_s = 1;
// An entry asked for more often than this since it came is fetched anew before it expires: when a
// tenth of its life is left, or up to twice kRenewalAheadMin. A shorter life is not worth the
// traffic.
inline constexpr uint32_t kPopularHits = 3;
// A short life leaves less time for hits, so it needs only one for each of these periods.
inline constexpr int64_t kSecondsAPopularHit = 5;
inline constexpr absl::Duration kRenewalAheadMin = absl::Seconds(1);

// Of who finds, and of who writes; each thread that finds has its own.
struct CacheCounters {
  Counter hits, misses, stale;
  Counter evictions, flushed;
  Counter entries, octets;  // As they stand now.
};

enum class CacheResult : uint8_t {
  kMiss,  // Ask. There may still be a stale answer when that fails.
  kHit,   // `answer` is filled.
  // `answer` is filled, and is asked for so often that it is to be renewed before it expires; said
  // once an entry.
  kPopular,
};

class AnswerCache {
 public:
  // Keeps entries of at most `octets_max` in all, counted as CacheEntry::cost_octets. The table
  // that they are found by is made for so many, and stays as it is.
  explicit AnswerCache(size_t octets_max);
  AnswerCache(const AnswerCache&) = delete;
  AnswerCache& operator=(const AnswerCache&) = delete;
  // When nobody reads any more.
  ~AnswerCache();

  // From any thread, which gives its own counters.
  CacheResult Find(const UpstreamQuestion& question, MonotonicTime now, UpstreamAnswer& answer,
                   CacheCounters& counters) const;

  // The answer, fresh or stale, for a client that cannot wait. From any thread.
  bool FindAtAnyAge(const UpstreamQuestion& question, MonotonicTime now, UpstreamAnswer& answer,
                    CacheCounters& counters) const;

  // Find in steps, for the fast path. From any thread that holds an RcuGuard, which keeps the entry
  // alive. The two prefetches come first, each for a whole batch.
  void PrefetchPlace(const CacheKey& key) const { PrefetchLine(&PlaceOf(key.hash)); }
  void PrefetchEntry(const CacheKey& key) const {
    const auto* const entry =
        reinterpret_cast<const uint8_t*>(PlaceOf(key.hash).load(std::memory_order_relaxed));
    if (entry == nullptr) return;
    for (const size_t offset : {0, 64, 128, 192}) PrefetchLine(entry + offset);
  }
  // Null unless there is an answer that has not expired.
  const CacheEntry* FindFresh(const CacheKey& key, MonotonicTime now) const {
    const CacheEntry* const entry = Lookup(key);
    return entry != nullptr && now < entry->expires ? entry : nullptr;
  }
  // The entry was used for a reply. True if that made it popular (CacheResult::kPopular).
  static bool NoteHit(const CacheEntry& entry) {
    NoteUsed(entry);
    const uint32_t hits = entry.hits.load(std::memory_order_relaxed);
    if (hits > kPopularHits) return false;
    // Threads that count at the same time may both find it popular, which is asked for once all the
    // same.
    entry.hits.store(hits + 1, std::memory_order_relaxed);
    return hits == kPopularHits;
  }

  // All else is for the writer's thread.
  CacheResult Find(const UpstreamQuestion& question, MonotonicTime now, UpstreamAnswer& answer) {
    return Find(question, now, answer, counters_);
  }
  // When all upstreams have failed: an answer past its TTL, with the TTLs of RFC 8767 section 4.
  // A fallback upstream's NXDOMAIN counts only if it was stored after `preferred_fails_since`, or
  // the name is disowned.
  bool FindStale(const UpstreamQuestion& question, MonotonicTime now, UpstreamAnswer& answer,
                 MonotonicTime preferred_fails_since = MonotonicTime::InfiniteFuture());
  // Whether a fallback upstream's answer would replace the cached one with something else.
  bool IsChangedBy(const UpstreamQuestion& question, const UpstreamAnswer& fallback,
                   MonotonicTime now) const;
  // Whether the cached answer, of any age, is negative. An empty AAAA answer does not count, since
  // it usually accompanies IPv4 addresses.
  bool IsDenied(const UpstreamQuestion& question) const;
  // Whether a fallback upstream has given records for the question.
  bool IsKnownToFallback(const UpstreamQuestion& question) const;
  // Whether FindStale would find records, and only the preferred upstream has ever given any.
  bool HasPreferredRecords(const UpstreamQuestion& question, MonotonicTime now) const;
  // The same for the addresses of the question's name, whatever its type.
  bool HasPreferredAddresses(UpstreamQuestion question, MonotonicTime now) const;
  // When the answer that is there is to be renewed; infinite future where it is not worth while.
  MonotonicTime RenewalTime(const UpstreamQuestion& question) const;

  // Remembers a NOERROR or NXDOMAIN reply for as long as it says; one that says 0, or is negative
  // without SOA (RFC 2308 section 5), is not kept. One before it that has expired is gone all the
  // same: it must not come back as a stale answer (RFC 8767 section 4). An answer from a
  // fallback upstream expires at `fallback_until` at the latest, and does not replace a fresh one
  // from the preferred upstream.
  void Insert(const UpstreamQuestion& question, const UpstreamAnswer& answer, MonotonicTime now,
              std::optional<MonotonicTime> fallback_until = std::nullopt, bool disowned = false);

  // Forgets everything, or a name, those below it and the aliases of these. Returns the number of
  // entries.
  size_t Flush();
  size_t Flush(const Name& domain);
  size_t FlushIf(absl::FunctionRef<bool(const CacheEntry&)> condition);
  // Forgets negative answers.
  size_t FlushDenials();

  // Calls `listener` with the hash of an entry's key, on the writer's thread, once readers can no
  // longer find that entry. From any thread.
  Subscription OnRemoved(std::function<void(uint64_t hash)> listener) const {
    return removed_.Add(std::move(listener));
  }

  void SetOctetsMax(size_t octets_max);
  size_t octets_max() const { return octets_max_; }
  size_t octets() const { return octets_; }
  size_t size() const { return size_; }
  const CacheCounters& counters() const { return counters_; }

 private:
  struct List {
    CacheEntry* oldest = nullptr;
    CacheEntry* newest = nullptr;
    void PushNewest(CacheEntry* entry);
    void Remove(CacheEntry* entry);
  };
  using Place = std::atomic<CacheEntry*>;

  Place& PlaceOf(uint64_t hash) const { return table_[hash & table_mask_]; }
  CacheEntry* Lookup(const UpstreamQuestion& question) const;
  CacheEntry* Lookup(const CacheKey& key) const {
    CacheEntry* entry = PlaceOf(key.hash).load(std::memory_order_acquire);
    while (entry != nullptr && !entry->Matches(key)) {
      entry = entry->next.load(std::memory_order_acquire);
    }
    return entry;
  }
  static void NoteUsed(const CacheEntry& entry) {
    // A store would take the entry from the caches of other cores.
    if (!entry.used.load(std::memory_order_relaxed)) {
      entry.used.store(true, std::memory_order_relaxed);
    }
  }
  static bool MayServeStale(const CacheEntry& entry, MonotonicTime now,
                            MonotonicTime preferred_fails_since = MonotonicTime::InfiniteFuture());
  // Replaces `before`, which may be null.
  void Add(CacheEntry::Owned entry, CacheEntry* before);
  void Remove(CacheEntry* entry);
  void EvictToFit();
  // Makes room by one answer: the oldest that nobody has asked for since it was last looked at.
  void EvictAnswer();
  void GiveStale(const CacheEntry& entry, const UpstreamQuestion& question, MonotonicTime now,
                 UpstreamAnswer& answer, CacheCounters& counters) const;
  void PublishSize();

  size_t octets_max_;
  size_t octets_ = 0;
  size_t size_ = 0;
  List answers_;
  const size_t table_mask_;
  const std::unique_ptr<Place[]> table_;  // Lists by hash, newest first.
  RcuTrash<CacheEntry::Owned> trash_;
  CacheCounters counters_;
  mutable Signal<uint64_t> removed_;
};

// How long `answer` may be kept: 0 if not at all.
absl::Duration AnswerLifetime(const UpstreamQuestion& question, const UpstreamAnswer& answer);

}  // namespace pharos::dns
