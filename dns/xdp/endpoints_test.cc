#include "dns/xdp/endpoints.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace pharos::dns {
namespace {

SocketAddress At(const char* text) { return *ParseSocketAddress(text, 0); }

TEST(Endpoints, AreTheLocalAddressesThatASocketReceives) {
  const IpAddress addresses[] = {At("10.0.0.1").ip, At("10.0.0.2").ip, At("fd00::1").ip};
  const SocketAddress listening[] = {At("0.0.0.0:53"), At("10.0.0.2:8600"), At("10.0.0.3:8600")};
  EXPECT_THAT(ListEndpoints(addresses, listening),
              testing::ElementsAre(At("10.0.0.1:53"), At("10.0.0.2:53"), At("10.0.0.2:8600")));
}

TEST(Endpoints, IncludeAnycastAddressesButNotThoseOfOtherInterfaces) {
  EXPECT_TRUE(TakesAddressesOf({.index = 2}, 2));
  EXPECT_TRUE(TakesAddressesOf({.index = 1, .is_loopback = true}, 2));
  EXPECT_TRUE(TakesAddressesOf({.index = 3, .kind = "dummy"}, 2));
  EXPECT_FALSE(TakesAddressesOf({.index = 3, .kind = "dummy", .has_master = true}, 2));
  EXPECT_FALSE(TakesAddressesOf({.index = 3, .kind = "vlan"}, 2));
  EXPECT_FALSE(TakesAddressesOf({.index = 3}, 2));
}

}  // namespace
}  // namespace pharos::dns
