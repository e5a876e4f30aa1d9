#include "dns/xdp/frame.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "absl/strings/escaping.h"
#include "base/text/hex.h"

namespace pharos::dns {
namespace {

// From 10.0.0.1:4000 to 10.0.0.2:53, with the MTU 1500, the hop limit 65 and two bytes of padding.
constexpr char kIpv4Query[] =
    "020000000002020000000001"
    "05dc"
    "4541001f00000000401166cc0a0000010a000002"
    "0fa00035000b0000"
    "616263"
    "ffff";
constexpr char kIpv6Query[] =
    "020000000002020000000001"
    "0500"
    "60ff0000000b1140"
    "fd000001000000000000000000000001"
    "fd000001000000000000000000000002"
    "0fa00035000b0000"
    "616263";

struct Buffer {
  explicit Buffer(const std::string& hex, size_t size = 1792) : bytes(size) {
    const std::string frame = BytesOfHex(hex);
    std::ranges::copy(frame, bytes.begin());
    length = frame.size();
  }
  std::vector<uint8_t> bytes;
  size_t length;
};

std::string Respond(const std::string& query, const std::string& response) {
  Buffer buffer(query);
  QueryFrame frame;
  EXPECT_TRUE(frame.Read(buffer.bytes, buffer.length));
  const size_t length = frame.WriteResponse(AsOctets(response));
  return absl::BytesToHexString(std::string(AsText(Octets(buffer.bytes).first(length))));
}

TEST(QueryFrame, ReadsTheMessageAndTheAddresses) {
  QueryFrame frame;
  Buffer v6(kIpv6Query), v4(kIpv4Query);
  ASSERT_TRUE(frame.Read(v6.bytes, v6.length));
  EXPECT_EQ(frame.client().ToString() + " " + frame.local().ToString(),
            "[fd00:1::1]:4000 [fd00:1::2]:53");
  EXPECT_EQ(frame.capacity(), 1280U - 48);
  ASSERT_TRUE(frame.Read(v4.bytes, v4.length));
  EXPECT_EQ(frame.client().ToString() + " " + frame.local().ToString(),
            "10.0.0.1:4000 10.0.0.2:53");
  EXPECT_EQ(AsText(frame.message()), "abc");
  EXPECT_EQ(frame.capacity(), 1500U - 28);
}

TEST(QueryFrame, ComparesAddressesAsItReadsThem) {
  for (const char* const query : {kIpv4Query, kIpv6Query}) {
    Buffer original(query);
    QueryFrame first, second;
    ASSERT_TRUE(first.Read(original.bytes, original.length));
    for (size_t i = 0; i < original.length; ++i) {
      Buffer changed(query);
      changed.bytes[i] ^= 1;
      if (!second.Read(changed.bytes, changed.length)) continue;
      EXPECT_EQ(second.HasLocalOf(first), second.local() == first.local()) << i;
      EXPECT_EQ(second.HasClientIpOf(first), second.client().ip == first.client().ip) << i;
    }
  }
}

TEST(QueryFrame, CapacityIsAlsoLimitedByTheBuffer) {
  Buffer small(kIpv4Query, 100);
  QueryFrame frame;
  ASSERT_TRUE(frame.Read(small.bytes, small.length));
  EXPECT_EQ(frame.capacity(), 58U);
}

TEST(QueryFrame, RefusesAFrameShorterThanItsHeadersSay) {
  Buffer buffer(kIpv6Query);
  for (size_t length = 0; length < buffer.length; ++length) {
    EXPECT_FALSE(QueryFrame().Read(buffer.bytes, length)) << length;
  }
}

TEST(QueryFrame, WritesTheResponseWithItsChecksums) {
  EXPECT_EQ(Respond(kIpv4Query, "hello world"),
            "0200000000010200000000020800"
            "4500002700004000411125c40a0000020a000001"
            "00350fa000134a2268656c6c6f20776f726c64");
  EXPECT_EQ(Respond(kIpv6Query, "hello world"),
            "02000000000102000000000286dd"
            "60000000001311fffd000001000000000000000000000002fd000001000000000000000000000001"
            "00350fa00013641e68656c6c6f20776f726c64");
}

TEST(QueryFrame, WritesAChecksumOfZeroAsAllOnes) {
  const std::string checksum = BytesOfHex(Respond(kIpv6Query, std::string(2, 0)).substr(120, 4));
  EXPECT_EQ(Respond(kIpv6Query, checksum).substr(120, 4), "ffff");
}

}  // namespace
}  // namespace pharos::dns
