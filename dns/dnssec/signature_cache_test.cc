#include "dns/dnssec/signature_cache.h"

#include <gmock/gmock.h>
#include <set>
#include <vector>

namespace pharos::dns {
namespace {

RrsetHash HashOfAddresses(const std::vector<uint32_t>& addresses) {
  RrsetHash hash(Name(), RrType::kA, 0, Name());
  for (const uint32_t address : addresses) {
    std::array<uint8_t, 4> rdata{};
    StoreU32(rdata.data(), address);
    hash.Add(rdata);
  }
  return hash;
}

TEST(RrsetHash, DependsOnTheRecordsButNotOnTheirOrder) {
  EXPECT_EQ(HashOfAddresses({1, 2, 3}), HashOfAddresses({3, 1, 2}));
  std::set<uint64_t> values;
  for (uint32_t a = 0; a < 300; ++a) {
    for (uint32_t b = 0; b < a; ++b) values.insert(HashOfAddresses({a, b}).value());
  }
  EXPECT_EQ(values.size(), 300u * 299 / 2);
}

TEST(SignatureCache, StaysWithinItsLimitAndKeepsWhatIsUsed) {
  constexpr size_t kBytesMax = 100'000;
  SignatureCache cache(kBytesMax);
  for (uint32_t i = 0; i < 10'000; ++i) {
    cache.Put(HashOfAddresses({i}), {});
    ASSERT_NE(cache.Find(HashOfAddresses({0})), nullptr);
    ASSERT_LE(cache.bytes(), kBytesMax);
  }
  EXPECT_EQ(cache.Find(HashOfAddresses({1})), nullptr);
}

TEST(SignatureCache, KeepsItsSizeOnceItIsFull) {
  SignatureCache cache(100'000);
  uint32_t address = 0;
  while (address < 1'000) cache.Put(HashOfAddresses({address++}), {});
  const size_t full = cache.bytes();
  while (address < 10'000) {
    cache.Put(HashOfAddresses({address++}), {});
    ASSERT_EQ(cache.bytes(), full);
  }
}

}  // namespace
}  // namespace pharos::dns
