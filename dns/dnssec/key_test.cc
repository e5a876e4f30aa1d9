#include "dns/dnssec/key.h"

#include <gmock/gmock.h>

#include "absl/strings/escaping.h"

namespace pharos::dns {
namespace {

// The example of RFC 6605 section 6.1.
TEST(DnssecKey, TagAndDigestAreThoseOfTheRfc) {
  std::string point;
  ASSERT_TRUE(absl::Base64Unescape(
      "GojIhhXUN/u4v54ZQqGSnyhWJwaubCvTmeexv7bR6edbkrSqQpF64cYbcB7wNcP+e+MAnLr+Wi9xMWyQLc8NAA==",
      &point));
  EXPECT_EQ(DsText(*Name::FromText("Example.NET"), "\1\1\3\15" + point),
            "55648 13 2 B4C8C1FE2E7477127B27115656AD6256F424625BF5C1E2770CE6D6E37DF61D17");
}

TEST(DnssecKey, ReadsWhatItWroteAndNothingElse) {
  const DnssecKey key = *DnssecKey::Generate(KeyRole::kZone);
  const std::string serialized = key.Serialize();
  EXPECT_EQ(DnssecKey::Parse(serialized, KeyRole::kZone)->dnskey(), key.dnskey());
  for (size_t size = 0; size < serialized.size(); ++size) {
    EXPECT_FALSE(DnssecKey::Parse(serialized.substr(0, size), KeyRole::kZone).ok()) << size;
  }
}

}  // namespace
}  // namespace pharos::dns
