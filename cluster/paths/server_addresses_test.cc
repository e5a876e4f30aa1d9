#include "cluster/paths/server_addresses.h"

#include <gtest/gtest.h>

namespace pharos::cluster {
namespace {

TEST(ServerAddresses, AServerThatMovesLeavesItsOldAddress) {
  ServerAddresses servers;
  EXPECT_EQ(servers.Set("one", "10.0.0.1:8300"), std::nullopt);
  EXPECT_EQ(servers.Set("one", "10.0.0.1:8300"), std::nullopt);
  EXPECT_EQ(servers.Set("one", "10.0.0.9:8300"), "10.0.0.1:8300");
  EXPECT_EQ(servers.Remove("one"), "10.0.0.9:8300");
  EXPECT_EQ(servers.Remove("one"), std::nullopt);
}

TEST(ServerAddresses, AnAddressThatAnotherHasTakenIsStillOne) {
  ServerAddresses servers;
  servers.Set("one", "10.0.0.1:8300");
  servers.Set("two", "10.0.0.2:8300");
  EXPECT_EQ(servers.Set("two", "10.0.0.1:8300"), "10.0.0.2:8300");
  EXPECT_EQ(servers.Set("one", "10.0.0.3:8300"), std::nullopt);
  EXPECT_EQ(servers.Remove("two"), "10.0.0.1:8300");
}

}  // namespace
}  // namespace pharos::cluster
