#include "dns/kernel_cache/table.h"

#include <netinet/in.h>

#include <algorithm>
#include <atomic>
#include <bit>
#include <cstring>

#include "absl/hash/hash.h"
#include "absl/strings/string_view.h"
#include "base/check.h"

namespace pharos::dns {
namespace {

static_assert(sizeof(CacheHead) % kCacheChunkBytes == 0);

constexpr uint64_t kChunksPerSegment = kCacheSegmentBytes / kCacheChunkBytes;
constexpr uint64_t kTagMask = (uint64_t{1} << kCacheTagBits) - 1;
constexpr size_t kServiceVersions = kCacheVersions / 2;
// A typical entry has 250 bytes, so a full cache uses between a quarter and a half of the ways.
constexpr size_t kBytesPerBucket = 256;

template <typename T>
std::atomic_ref<T> Atomic(T& value) {
  return std::atomic_ref<T>(value);
}

size_t Padded(size_t bytes) {
  return (bytes + kCacheChunkBytes - 1) / kCacheChunkBytes * kCacheChunkBytes;
}

uint8_t* PutPadded(uint8_t* at, Octets bytes) {
  return std::fill_n(std::ranges::copy(bytes, at).out, Padded(bytes.size()) - bytes.size(), 0);
}

}  // namespace

KernelTable::Size KernelTable::Size::For(size_t bytes) {
  const size_t buckets = std::bit_floor(bytes / kBytesPerBucket);
  return {static_cast<uint32_t>(buckets),
          static_cast<uint32_t>((bytes - buckets * sizeof(CacheBucket)) / sizeof(CacheSegment))};
}

uint16_t KernelTable::VersionIndexOfService(std::string_view lower_name) {
  const size_t hash = absl::HashOf(absl::string_view(lower_name.data(), lower_name.size()));
  return static_cast<uint16_t>(hash % kServiceVersions);
}

uint16_t KernelTable::VersionIndexOfExternal(uint64_t key_hash) {
  return static_cast<uint16_t>(kServiceVersions + key_hash % (kCacheVersions - kServiceVersions));
}

// The first lap begins with the second segment, so that an empty way points before the oldest
// entry.
KernelTable::KernelTable(CacheShared& shared, std::span<CacheBucket> buckets,
                         std::span<CacheSegment> segments, uint64_t hash_seed)
    : shared_(shared), buckets_(buckets), segments_(segments), position_(kChunksPerSegment) {
  CHECK(std::has_single_bit(buckets.size()) && segments.size() > 2);
  shared.hash_seed = hash_seed;
  shared.bucket_mask = static_cast<uint32_t>(buckets.size() - 1);
  shared.segments = static_cast<uint32_t>(segments.size());
  shared.oldest_position = position_;
}

void KernelTable::Store(uint64_t hash, Octets query, const KernelEntry& entry) {
  CacheHead head = entry.head;
  head.query_bytes = static_cast<uint16_t>(query.size());
  head.variants = static_cast<uint8_t>(entry.replies.size());
  head.reply_bytes = entry.replies.empty() ? 0 : static_cast<uint16_t>(entry.replies[0].size());
  const size_t bytes = sizeof head + Padded(query.size()) +
                       head.variants * Padded(head.reply_bytes) + Padded(entry.pool.size());
  uint8_t* at = Allocate(bytes);
  std::memcpy(at, &head, sizeof head);
  at = PutPadded(at + sizeof head, query);
  for (const std::vector<uint8_t>& reply : entry.replies) at = PutPadded(at, reply);
  PutPadded(at, entry.pool);
  Link(hash, position_ - bytes / kCacheChunkBytes);
}

uint8_t* KernelTable::Allocate(size_t bytes) {
  const uint64_t chunks = bytes / kCacheChunkBytes;
  const uint64_t segment = (position_ + chunks - 1) / kChunksPerSegment;
  position_ = std::max(position_, segment * kChunksPerSegment);
  // A segment is given up before it is overwritten. So a program that still finds its position
  // valid after reading has read the entry whole.
  if (segment + 2 > segments_.size()) {
    Atomic(shared_.oldest_position).store((segment + 2 - segments_.size()) * kChunksPerSegment);
    // Even a seq_cst store may be overtaken by the plain stores that follow it.
    std::atomic_thread_fence(std::memory_order_release);
  }
  CacheSegment& memory = segments_[segment % segments_.size()];
  const uint64_t chunk = position_ % kChunksPerSegment;
  position_ += chunks;
  memory.hits_reported[chunk] = 0;
  return memory.bytes + chunk * kCacheChunkBytes;
}

// The program takes the first way with the tag. Otherwise the oldest is replaced.
void KernelTable::Link(uint64_t hash, uint64_t position) {
  auto& ways = buckets_[(hash >> 16) % buckets_.size()].ways;
  const uint64_t tag = hash >> (64 - kCacheTagBits);
  auto* way = std::ranges::find_if(ways, [tag](uint64_t each) { return (each & kTagMask) == tag; });
  if (way == std::end(ways)) way = std::ranges::min_element(ways);
  Atomic(*way).store(position << kCacheTagBits | tag, std::memory_order_release);
}

void KernelTable::ResetServiceVersions() {
  for (uint16_t i = 0; i < kServiceVersions; ++i) SetVersion(i, 0);
}

void KernelTable::RenewLease(uint64_t end_ns) { Atomic(shared_.lease_end_ns).store(end_ns); }

void KernelTable::SetSamplesLeft(int32_t count) { Atomic(shared_.samples_left).store(count); }
void KernelTable::SetNewNamesLeft(int32_t count) { Atomic(shared_.new_names_left).store(count); }
void KernelTable::WakeAtNextMiss() { Atomic(shared_.wants_wakeup).store(1); }
void KernelTable::ForgetClients() { Atomic(shared_.clients_epoch).fetch_add(1); }
void KernelTable::SetAdmitsClients(bool admits) {
  Atomic(shared_.admits_clients).store(admits ? 1 : 0);
}
uint64_t KernelTable::epoch() const { return Atomic(shared_.epoch).load(); }
void KernelTable::OutdateAll() { Atomic(shared_.epoch).fetch_add(1); }

uint64_t KernelTable::Version(uint16_t index) const {
  return Atomic(shared_.versions[index]).load();
}

void KernelTable::SetVersion(uint16_t index, uint64_t version) {
  Atomic(shared_.versions[index]).store(version);
}

void KernelTable::SetSerial(uint32_t serial) { Atomic(shared_.serial).store(htonl(serial)); }

}  // namespace pharos::dns
