#include "dns/kernel_cache/table.h"

#include <gtest/gtest.h>

#include <cstring>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/random.h"

namespace pharos::dns {
namespace {

class KernelTableTest : public testing::Test {
 protected:
  void Store(uint64_t hash, uint8_t fill, size_t reply_bytes) {
    table_.Store(hash, AsOctets(std::to_string(hash)),
                 {.replies = {std::vector<uint8_t>(reply_bytes, fill)}, .pool = {}});
  }

  // The reply, found as the program finds it.
  std::optional<std::vector<uint8_t>> Find(uint64_t hash) const {
    for (const uint64_t way : buckets_[(hash >> 16) & shared_->bucket_mask].ways) {
      const uint64_t position = way >> kCacheTagBits;
      if (static_cast<uint16_t>(way) != hash >> 48) continue;
      if (position < shared_->oldest_position) break;
      const uint64_t offset = position * kCacheChunkBytes;
      const uint8_t* const at = segments_[offset / kCacheSegmentBytes % shared_->segments].bytes +
                                offset % kCacheSegmentBytes;
      CacheHead head;
      std::memcpy(&head, at, sizeof head);
      EXPECT_EQ(AsText({at + sizeof head, head.query_bytes}), std::to_string(hash));
      const uint8_t* const reply = at + sizeof head + kCacheChunkBytes;
      return std::vector(reply, reply + head.reply_bytes);
    }
    return std::nullopt;
  }

  const std::unique_ptr<CacheShared> shared_ = std::make_unique<CacheShared>();
  std::vector<CacheBucket> buckets_{1024};
  std::vector<CacheSegment> segments_{4};
  KernelTable table_{*shared_, buckets_, segments_, 1};
};

TEST_F(KernelTableTest, AFullBucketEvictsItsOldestAndAQueryReplacesItself) {
  const auto hash_of = [](uint64_t tag) { return tag << 48; };
  for (uint8_t tag = 1; tag <= kCacheBucketWays; ++tag) Store(hash_of(tag), tag, 1);
  Store(hash_of(1), 7, 1);
  Store(hash_of(9), 9, 1);
  EXPECT_EQ(Find(hash_of(1)), std::vector<uint8_t>{7});
  EXPECT_EQ(Find(hash_of(2)), std::nullopt);
  EXPECT_EQ(Find(hash_of(3)), std::vector<uint8_t>{3});
  EXPECT_EQ(Find(hash_of(9)), std::vector<uint8_t>{9});
}

TEST_F(KernelTableTest, AnEntryIsIntactOrGoneAcrossManyLaps) {
  Random random(1);
  std::vector<uint64_t> hashes;
  const auto reply_of = [](uint64_t hash) {
    return std::vector<uint8_t>(1 + hash % kCacheReplyBytesMax, static_cast<uint8_t>(hash >> 9));
  };
  for (int i = 0; i < 5000; ++i) {
    const uint64_t hash = hashes.emplace_back(random.Next());
    Store(hash, reply_of(hash).front(), reply_of(hash).size());
    ASSERT_EQ(Find(hash), reply_of(hash));
    const uint64_t older = hashes[hashes.size() - 1 - random.Below(std::min(i + 1, 1000))];
    ASSERT_EQ(Find(older).value_or(reply_of(older)), reply_of(older));
  }
  EXPECT_GT(table_.bytes_written(), 5 * table_.capacity());
  EXPECT_EQ(Find(hashes.front()), std::nullopt);
}

TEST(KernelTableSizeTest, StaysWithinTheConfiguredBytes) {
  for (const size_t bytes : {1U << 20, (2U << 20) - 1, 16U << 20, 1U << 30}) {
    const KernelTable::Size size = KernelTable::Size::For(bytes);
    const size_t used = size.buckets * sizeof(CacheBucket) + size.segments * sizeof(CacheSegment);
    EXPECT_LE(used, bytes);
    EXPECT_GT(used, bytes - sizeof(CacheSegment));
  }
}

}  // namespace
}  // namespace pharos::dns
