#include <gtest/gtest.h>

#include <string>

#include "absl/strings/str_cat.h"
#include "config/testing/load_texts.h"

namespace pharos::agent {
namespace {

Config ServerWithGrpc(const std::string& hcl) {
  const absl::StatusOr<LoadedConfig> loaded =
      LoadConfig({.hcl = {R"(node_name = "n" bind_addr = "127.0.0.1" data_dir = "/tmp" server = true
                  cert_file = "cert" key_file = "key" ports { grpc = 8502 })",
                          hcl}},
                 Machine{});
  EXPECT_TRUE(loaded.ok()) << loaded.status();
  return loaded.ok() ? loaded->config : Config();
}

TEST(GrpcGuard, DemandsTheCertificatesThatHttpsDemands) {
  const struct {
    const char *hcl, *ca_file;  // Null: no certificate is demanded.
  } kRows[] = {
      {"", nullptr},
      {"verify_incoming_rpc = true", nullptr},
      {"verify_incoming = true", "ca"},
      {"verify_incoming_https = true", "ca"},
      {"tls { https { verify_incoming = true } }", "ca"},
      {R"(tls { https { verify_incoming = true ca_file = "web" } })", "web"},
      {R"(verify_incoming = true tls { https { ca_file = "web" } })", "ca"},
      {R"(verify_incoming_https = true tls { grpc { ca_file = "own" } })", "own"},
      {"verify_incoming = true tls { https { verify_incoming = false } }", "ca"},
      {"verify_incoming_https = true tls { grpc { verify_incoming = false } }", nullptr},
  };
  for (const auto& row : kRows) {
    const Config config = ServerWithGrpc(absl::StrCat(R"(ca_file = "ca" )", row.hcl));
    EXPECT_EQ(config.ports.grpc_tls, 8503) << row.hcl;
    EXPECT_EQ(config.grpc.verify_incoming, row.ca_file != nullptr) << row.hcl;
    EXPECT_EQ(config.grpc.tls.ca_file, row.ca_file == nullptr ? "ca" : row.ca_file) << row.hcl;
  }
  EXPECT_EQ(ServerWithGrpc("verify_incoming_https = true").ports.grpc_tls, -1) << "without a CA";
}

TEST(GrpcGuard, KeepsPlainGrpcWherePlainHttpIs) {
  const struct {
    const char *client_addr, *hcl, *listens;
  } kRows[] = {
      {"0.0.0.0", "", "0.0.0.0 "},
      {"0.0.0.0 ::", R"(addresses { http = "127.0.0.1 ::1" })", "127.0.0.1 ::1 "},
      {"10.0.0.5 127.0.0.1", R"(addresses { http = "127.0.0.1" })", "127.0.0.1 "},
      {"10.0.0.5 127.0.0.1", R"(addresses { http = "0.0.0.0" })", "10.0.0.5 127.0.0.1 "},
      {"0.0.0.0", R"(addresses { http = "unix:///run/http" })", ""},
      {"0.0.0.0", "ports { http = -1 }", ""},
      {"0.0.0.0", R"(ports { http = -1 } addresses { grpc = "10.0.0.5" })", "10.0.0.5 "},
      {"0.0.0.0", "ports { http = -1 } verify_incoming_https = false", "0.0.0.0 "},
  };
  for (const auto& row : kRows) {
    const bool is_stated = std::string_view(row.hcl).find("verify_") != std::string_view::npos;
    const Config config =
        ServerWithGrpc(absl::StrCat(R"(ca_file = "ca" client_addr = ")", row.client_addr, "\" ",
                                    row.hcl, is_stated ? "" : " verify_incoming_https = true"));
    std::string listens;
    for (const ListenAddress& at : config.addresses.grpc) {
      if (config.ports.grpc > 0) absl::StrAppend(&listens, at.ip.ToString(), " ");
    }
    EXPECT_EQ(listens, row.listens) << row.client_addr << " " << row.hcl;
  }
}

TEST(AdvertisedAddress, IsOneThatOthersCanReach) {
  const std::string eth0 = "GetInterfaceIP `eth0`", lo = "GetInterfaceIP `lo`";
  const std::string first = "GetDefaultInterfaces | attr `address`";
  const struct {
    std::string shows, machine, function, advertised, listener;  // Empty: an error.
  } kRows[] = {
      {"DHCP is late", "eth0=fe80::5/64", eth0, "", "fe80::5"},
      {"a fallback address meanwhile", "eth0=169.254.3.4/16", eth0, "", "169.254.3.4"},
      {"which stays", "eth0=169.254.3.4/16 eth0=10.0.0.5/24", eth0, "10.0.0.5", "169.254.3.4"},
      {"DHCPv6", "eth0=fe80::5/64 eth0=fd00::5/128", eth0, "fd00::5", "fe80::5"},
      {"a routed address on loopback", "lo=10.0.0.5/32", lo, "10.0.0.5", "127.0.0.1"},
      {"as an alias", "lo:0=10.0.0.5/32", lo, "10.0.0.5", "127.0.0.1"},
      {"a cluster on one machine", "eth0=10.0.0.5/24", lo, "127.0.0.1", "127.0.0.1"},
      {"only an alias has IPv4", "eth0:1=10.0.0.5/24 eth0=fe80::5/64", eth0, "10.0.0.5", "fe80::5"},
      {"an alias by its label", "eth0=10.0.0.5/24 eth0:1=10.0.1.5/24", "GetInterfaceIP `eth0:1`",
       "10.0.1.5", "10.0.1.5"},
      {"the same in a pipeline", "eth0=10.0.0.5/24 eth0:1=10.0.1.5/24",
       "GetAllInterfaces | include `name` `:1$` | attr `address`", "10.0.1.5", "10.0.1.5"},
      {"only a VLAN has an address", "eth0=fe80::5/64 eth0.7=10.0.7.5/24", eth0, "10.0.7.5",
       "fe80::5"},
      {"a similar name", "eth0=10.0.0.5/24 veth0=10.9.0.1/16", eth0, "10.0.0.5", "10.0.0.5"},
      {"the plural", "eth0=10.0.0.5/24 eth0=fe80::5/64", "GetInterfaceIPs `eth0`", "10.0.0.5",
       "10.0.0.5"},
      {"a private alias beside a bridge",
       "eth0=203.0.113.5/24 eth0:1=192.168.1.5/17 docker0=172.17.0.1/16", "GetPrivateIP",
       "192.168.1.5", "172.17.0.1"},
      {"a lab network beside a bridge", "eth0=198.18.0.5/24 docker0=172.17.0.1/16", "GetPrivateIP",
       "198.18.0.5", "172.17.0.1"},
      {"a pipeline before DHCP", "eth0=fe80::5/64", first, "", "fe80::5"},
      {"a pipeline after it", "eth0=169.254.3.4/16 eth0=10.0.0.5/24", first, "10.0.0.5",
       "169.254.3.4"},
      {"one that asks for link-local", "eth0=169.254.3.4/16 eth0=10.0.0.5/24",
       "GetAllInterfaces | include `rfc` `3927` | attr `address`", "169.254.3.4", "169.254.3.4"},
      {"a name from a pipeline", "eth0=fe80::5/64 docker0=172.17.0.1/16",
       "GetDefaultInterfaces | attr `name` | GetInterfaceIP", "", "fe80::5"},
  };
  for (const auto& row : kRows) {
    SCOPED_TRACE(row.shows);
    const auto load = [&row](const std::string& before) {
      return LoadConfig({.hcl = {absl::StrCat(R"(data_dir = "/d" )", before, R"( = "{{ )",
                                              row.function, " }}\"")}},
                        MachineWith(row.machine));
    };
    for (const char* key : {"advertise_addr", "bind_addr"}) {
      const auto loaded = load(key);
      EXPECT_EQ(loaded.ok() ? loaded->config.advertise_addr.ToString() : "", row.advertised) << key;
    }
    const auto behind_nat = load(R"(advertise_addr = "192.0.2.1" bind_addr)");
    ASSERT_TRUE(behind_nat.ok()) << behind_nat.status();
    EXPECT_EQ(behind_nat->config.bind_addr.ToString(),
              row.advertised.empty() ? row.listener : row.advertised);
    const auto listening = load(R"(bind_addr = "169.254.1.1" client_addr)");
    ASSERT_TRUE(listening.ok()) << listening.status();
    EXPECT_EQ(listening->config.addresses.dns.front().ToString(), row.listener);
    EXPECT_EQ(listening->config.advertise_addr.ToString(), "169.254.1.1");
  }
}

}  // namespace
}  // namespace pharos::agent
