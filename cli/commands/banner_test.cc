#include "cli/commands/banner.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "config/load/load.h"

namespace pharos::agent {
namespace {

TEST(FormatBanner, NamesTheAddressesOfEachListener) {
  const struct {
    std::string hcl, want;
  } kRows[] = {
      {"", "Client Addr: [127.0.0.1] (HTTP: 8500, HTTPS: -1, gRPC: -1, DNS: 8600)\n"},
      {R"(addresses { dns = "0.0.0.0" })",
       "Client Addr: [127.0.0.1] (HTTP: 8500, HTTPS: -1, gRPC: -1, DNS: 8600)\n"
       "          DNS Addr: [0.0.0.0]\n"},
      {R"(addresses { http = "unix:///s" })",
       "Client Addr: [unix:///s] (HTTP: 0, HTTPS: -1, gRPC: -1, DNS: 8600)\n"
       "          DNS Addr: [127.0.0.1]\n"},
      {R"(addresses { http = "0.0.0.0" } ports { http = -1 https = 8501 })",
       "Client Addr: [127.0.0.1] (HTTP: -1, HTTPS: -1, gRPC: -1, DNS: 8600)\n"},
  };
  for (const auto& row : kRows) {
    const absl::StatusOr<LoadedConfig> loaded = LoadConfig(
        {.hcl = {R"(data_dir = "/d" bind_addr = "127.0.0.1" node_name = "n" )" + row.hcl}}, {});
    ASSERT_TRUE(loaded.ok()) << loaded.status();
    EXPECT_THAT(FormatBanner(loaded->config, {}),
                testing::HasSubstr(row.want + "      Cluster Addr"))
        << row.hcl;
  }
}

}  // namespace
}  // namespace pharos::agent
