#include "http/api/response_cache.h"

#include <gtest/gtest.h>

namespace pharos::http {
namespace {

EncodedBody OfSize(size_t size) { return {std::make_shared<const Body>(std::string(size, 'x'))}; }

TEST(ResponseCache, HoldsOneVersionOfEachAnswer) {
  ResponseCache cache;
  cache.Insert("a", {1, 1}, OfSize(1000));
  const size_t bytes = cache.bytes();
  EXPECT_NE(cache.Find("a", {1, 1}), nullptr);
  EXPECT_EQ(cache.Find("a", {2, 1}), nullptr);
  cache.Insert("a", {1, 2}, OfSize(1000));
  EXPECT_EQ(cache.Find("a", {1, 1}), nullptr);
  EXPECT_EQ(cache.bytes(), bytes);
}

TEST(ResponseCache, EvictsTheLeastRecentlyUsedAtItsLimit) {
  ResponseCache cache(30'000);
  cache.Insert("a", {}, OfSize(10'000));
  cache.Insert("b", {}, OfSize(10'000));
  EXPECT_NE(cache.Find("a", {}), nullptr);
  cache.Insert("c", {}, OfSize(10'000));
  cache.Insert("too large", {}, OfSize(30'000));
  EXPECT_LE(cache.bytes(), 30'000U);
  for (const char* kept : {"a", "c"}) EXPECT_NE(cache.Find(kept, {}), nullptr);
  for (const char* gone : {"b", "too large"}) EXPECT_EQ(cache.Find(gone, {}), nullptr);
}

}  // namespace
}  // namespace pharos::http
