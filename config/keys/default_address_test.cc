#include "config/keys/default_address.h"

#include <gtest/gtest.h>

#include "config/testing/load_texts.h"

namespace pharos::agent {
namespace {

TEST(DefaultAddress, IsReplacedOnlyIfTheMachineLackedOne) {
  const struct {
    std::string shows, hcl, machine, advertised, added;
    bool restarts;
  } kRows[] = {
      {"a private address", "", "eth0=10.0.0.5/24", "10.0.0.5", "eth1=10.0.1.5/24", false},
      {"a public one before link-local", "", "dummy0=169.254.1.1/32 eth0=203.0.113.5/24",
       "203.0.113.5", "docker0=172.17.0.1/16", false},
      {"DHCP is late", "", "eth0=fe80::5/64", "127.0.0.1", "eth0=10.0.0.5/24", true},
      {"the link comes up", "", "", "127.0.0.1", "eth0=fe80::5/64 eth0=169.254.3.4/16", false},
      {"a fallback address", "", "eth0=169.254.3.4/16", "169.254.3.4", "eth0=10.0.0.5/24", true},
      {"IPv6 is late", "", "", "127.0.0.1", "eth0=fd00::5/64", true},
      {"IPv6 comes first", "", "eth0=fd00::5/64", "fd00::5", "eth0=10.0.0.5/24", true},
      {"IPv6 only, and a bridge", "", "eth0=fd00::5/64", "fd00::5", "docker0=172.17.0.1/16", false},
      {"IPv6 is asked for", R"(bind_addr = "::")", "eth0=fd00::5/64", "fd00::5", "eth0=10.0.0.5/24",
       false},
      {"loopback is stated", R"(advertise_addr = "127.0.0.1")", "", "127.0.0.1", "eth0=10.0.0.5/24",
       false},
  };
  for (const auto& row : kRows) {
    SCOPED_TRACE(row.shows);
    const ConfigRequest request{.hcl = {R"(data_dir = "/d")", row.hcl}};
    const auto loaded = LoadConfig(request, MachineWith(row.machine));
    ASSERT_TRUE(loaded.ok()) << loaded.status();
    EXPECT_EQ(loaded->config.advertise_addr.ToString(), row.advertised);
    EXPECT_FALSE(HasBetterDefaultAddress(loaded->config, loaded->machine.interfaces));
    const Machine later = MachineWith(row.machine + " " + row.added);
    EXPECT_EQ(HasBetterDefaultAddress(loaded->config, later.interfaces), row.restarts);
    if (!row.restarts) continue;
    const auto restarted = LoadConfig(request, later);
    ASSERT_TRUE(restarted.ok()) << restarted.status();
    EXPECT_FALSE(HasBetterDefaultAddress(restarted->config, later.interfaces)) << "restarts once";
  }
}

}  // namespace
}  // namespace pharos::agent
