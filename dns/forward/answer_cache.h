// What the recursors answered, remembered: positive and negative answers (RFC 2308), failures
// (RFC 9520), and answers past their TTL for when nobody answers (RFC 8767).
//
// One question's reply is one entry, kept and given back whole: a record is never taken out of it
// to answer another question, so that a reply can poison nothing but the name it was asked about.
// One thread writes; any thread finds, without a lock (base/rcu.h). The time is always an argument.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>

#include "base/counter.h"
#include "base/prefetch.h"
#include "base/rcu.h"
#include "base/subscription.h"
#include "base/times.h"
#include "dns/forward/cache_entry.h"
#include "dns/forward/resolver.h"

namespace pharos::dns {

// However long the TTL: a mistake upstream is forgotten in a day.
inline constexpr absl::Duration kPositiveLifetimeMax = absl::Hours(24);
// What is not there by the word of an upstream that stands in for another may be there by that
// one's.
inline constexpr absl::Duration kStandInDenialMax = absl::Seconds(2);
// How long a failure is remembered, so that a name whose servers are down is not asked for by each
// client in turn (RFC 9520 section 3.2: 1 second to 5 minutes, 5 seconds recommended).
inline constexpr absl::Duration kFailureLifetime = absl::Seconds(5);
// A name that goes on failing is asked for less and less often, up to this: longer would keep names
// away after our own network has come back.
inline constexpr absl::Duration kFailureLifetimeMax = absl::Seconds(40);
inline constexpr size_t kFailuresMax = 4096;
// RFC 8767 section 5: how long past its TTL an answer may serve (1 to 3 days), and with which TTL.
inline constexpr absl::Duration kStaleLifetime = absl::Hours(24);
inline constexpr uint32_t kStaleTtl_s = 30;
// How long stale answers are given at once before upstreams are asked again.
inline constexpr absl::Duration kStaleRecheck = absl::Seconds(30);
// An entry asked for more often than this since it came is fetched anew before it expires: when a
// tenth of its life is left, or kRenewalAheadMin. A life below twice that is not worth the traffic.
inline constexpr uint32_t kPopularHits = 3;
// A short life leaves less time for hits, so it needs only one for each of these periods.
inline constexpr int64_t kSecondsAPopularHit = 5;
inline constexpr absl::Duration kRenewalAheadMin = absl::Seconds(1);

// Of who finds, and of who writes; each thread that finds has its own.
struct CacheCounters {
  Counter hits, misses, stale, failures;
  Counter evictions, flushed;
  Counter entries, octets;  // As they stand now.
};

enum class CacheResult : uint8_t {
  kMiss,  // Ask. There may still be a stale answer when that fails.
  kHit,   // `answer` is filled.
  // `answer` is filled, and is asked for so often that it is to be renewed before it expires; said
  // once an entry.
  kPopular,
  // Upstreams failed just now: `answer` is filled, with a stale answer or SERVFAIL.
  kFailed,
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
    return entry != nullptr && now < entry->expires && IsOfUse(*entry) ? entry : nullptr;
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
  bool FindStale(const UpstreamQuestion& question, MonotonicTime now, UpstreamAnswer& answer);
  // Whether FindStale would find records that are not those of an upstream that stood in.
  bool HasPreferredRecords(const UpstreamQuestion& question, MonotonicTime now) const;
  // When the answer that is there is to be renewed; infinite future where it is not worth while.
  MonotonicTime RenewalTime(const UpstreamQuestion& question) const;

  // Remembers a NOERROR or NXDOMAIN reply for as long as it says; one that says 0, or is negative
  // without SOA (RFC 2308 section 5), is not kept. One before it that has expired is gone all the
  // same: it must not come back as a stale answer (RFC 8767 section 4). With `stands_in` it is of
  // an upstream that is asked while another does not answer, and expires with the outage.
  void Insert(const UpstreamQuestion& question, const UpstreamAnswer& answer, MonotonicTime now,
              bool stands_in = false);
  // Remembers that no upstream had an answer, and what `why` says of it if it has an extended
  // error. An answer that is there stays.
  void InsertFailure(const UpstreamQuestion& question, const UpstreamAnswer& why,
                     MonotonicTime now);
  // An outage is over: failures are forgotten, and the answers of upstreams that stood in expire.
  void ForgetOutage() { outage_.fetch_add(1, std::memory_order_relaxed); }

  // Forgets everything, or all about a name and those below it; returns how many entries that were.
  size_t Flush();
  size_t Flush(const Name& domain);
  size_t FlushIf(const std::function<bool(const Name& qname, RrType qtype)>& condition);
  // Forgets negative answers and failures.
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
  // Oldest first. Failures have a list of their own, so that a flood of names that cannot be
  // resolved is bounded without pushing out answers.
  struct List {
    CacheEntry* oldest = nullptr;
    CacheEntry* newest = nullptr;
    size_t size = 0;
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
  List& ListOf(const CacheEntry* entry) { return entry->failure_only ? failures_ : answers_; }
  bool IsOfUse(const CacheEntry& entry) const {
    return !entry.failure_only &&
           (!entry.stands_in || entry.outage == outage_.load(std::memory_order_relaxed));
  }
  bool MayServeStale(const CacheEntry& entry, MonotonicTime now) const;
  bool HasFailed(const CacheEntry& entry, MonotonicTime now) const;
  void NoteFailed(CacheEntry& entry, MonotonicTime until) const;
  absl::Duration FailureLifetime(const CacheEntry* before, MonotonicTime now) const;
  void Add(CacheEntry::Owned entry);
  size_t RemoveIf(absl::FunctionRef<bool(const CacheEntry&)> condition);
  void Remove(CacheEntry* entry);
  void EvictToFit();
  // Makes room by one answer: the oldest that nobody has asked for since it was last looked at.
  void EvictAnswer();
  bool GiveStale(const CacheEntry& entry, const UpstreamQuestion& question, MonotonicTime now,
                 UpstreamAnswer& answer, CacheCounters& counters) const;
  void PublishSize();

  size_t octets_max_;
  size_t octets_ = 0;
  size_t size_ = 0;
  List answers_, failures_;
  const size_t table_mask_;
  const std::unique_ptr<Place[]> table_;  // Lists by hash, newest first.
  std::atomic<uint32_t> outage_{0};       // Counts them.
  RcuTrash<CacheEntry::Owned> trash_;
  CacheCounters counters_;
  mutable Signal<uint64_t> removed_;
};

// How long `answer` may be kept: 0 if not at all.
absl::Duration AnswerLifetime(const UpstreamQuestion& question, const UpstreamAnswer& answer);

}  // namespace pharos::dns
