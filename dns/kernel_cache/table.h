// The agent's side of the memory that it shares with the BPF programs (dns/bpf/cache_types.h).
// Entries are appended to a ring of segments, so the oldest are evicted; one that is still in use
// misses once and is stored again. One thread, except where noted.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>

#include "base/octets.h"
#include "dns/bpf/cache_types.h"
#include "dns/kernel_cache/entry.h"

namespace pharos::dns {

class KernelTable {
 public:
  struct Size {
    // The largest that fits into `bytes`.
    static Size For(size_t bytes);
    uint32_t buckets, segments;
  };
  // What an entry depends on: a service, or an entry of the answer cache.
  static uint16_t VersionIndexOfService(std::string_view lower_name);
  static uint16_t VersionIndexOfExternal(uint64_t key_hash);

  // Borrows the memory, which is all zeros.
  KernelTable(CacheShared& shared, std::span<CacheBucket> buckets, std::span<CacheSegment> segments,
              uint64_t hash_seed);

  // Replaces the entry for this query, if there is one.
  void Store(uint64_t hash, Octets query, const KernelEntry& entry);
  void ResetServiceVersions();
  void RenewLease(uint64_t end_ns);
  void SetSamplesLeft(int32_t count);
  void SetNewNamesLeft(int32_t count);
  void WakeAtNextMiss();
  void ForgetClients();
  void SetAdmitsClients(bool admits);
  uint64_t bytes_written() const { return position_ * kCacheChunkBytes - kCacheSegmentBytes; }
  uint64_t capacity() const { return (segments_.size() - 1) * kCacheSegmentBytes; }

  // The rest from any thread.
  uint64_t epoch() const;
  void OutdateAll();
  uint64_t Version(uint16_t index) const;
  void SetVersion(uint16_t index, uint64_t version);
  void SetSerial(uint32_t serial);

 private:
  uint8_t* Allocate(size_t bytes);
  void Link(uint64_t hash, uint64_t position);

  CacheShared& shared_;
  const std::span<CacheBucket> buckets_;
  const std::span<CacheSegment> segments_;
  uint64_t position_;  // Of the next entry.
};

}  // namespace pharos::dns
