#include "config/addresses/address_template.h"

#include <gtest/gtest.h>

namespace pharos::agent {
namespace {

std::vector<InterfaceAddress> FakeInterfaces() {
  const struct {
    std::string_view name, address;
    int prefix_bits;
    bool up, default_route;
  } kRows[] = {
      {"lo", "127.0.0.1", 8, true, false},       {"lo", "::1", 128, true, false},
      {"down0", "10.9.9.9", 24, false, false},   {"docker0", "172.17.0.1", 16, true, false},
      {"eth0", "fd00::5", 64, true, true},       {"eth0", "10.0.0.5", 24, true, true},
      {"eth0", "fe80::1", 64, true, true},       {"eth1", "192.168.1.7", 24, true, false},
      {"ppp0", "198.51.100.3", 32, true, false}, {"ppp0", "2001:db8::3", 64, true, false},
  };
  std::vector<InterfaceAddress> interfaces;
  for (const auto& row : kRows) {
    interfaces.push_back({.name = std::string(row.name),
                          .address = *IpAddress::Parse(row.address),
                          .up = row.up,
                          .prefix_bits = row.prefix_bits,
                          .default_route = row.default_route});
  }
  return interfaces;
}

TEST(ExpandAddressTemplates, ReadsTheInterfaces) {
  const struct {
    std::string_view shows, text, want;
  } kRows[] = {
      {"no template", "10.1.1.1 ::1", "10.1.1.1 ::1"},
      {"the private address of the default route, IPv4 first", "{{ GetPrivateIP }}", "10.0.0.5"},
      {"blanks inside do not matter", "{{GetPrivateIP}}", "10.0.0.5"},
      {"all private addresses", "{{ GetPrivateIPs }}", "172.17.0.1 10.0.0.5 192.168.1.7 fd00::5"},
      {"public: neither private, loopback nor link-local", "{{ GetPublicIPs }}",
       "198.51.100.3 2001:db8::3"},
      {"an interface by name", "{{ GetInterfaceIP \"eth1\" }}", "192.168.1.7"},
      {"by an expression", "{{ GetInterfaceIP \"^(ens|eth)1$\" }}", "192.168.1.7"},
      {"all of an interface", "{{ GetInterfaceIPs \"eth0\" }}", "10.0.0.5 fd00::5 fe80::1"},
      {"two templates beside text", "127.0.0.1 {{ GetPublicIP }} {{ GetInterfaceIP \"eth0\" }}",
       "127.0.0.1 198.51.100.3 10.0.0.5"},
      {"by network",
       R"({{ GetPrivateInterfaces | include "network" "192.168.0.0/16" | attr "address" }})",
       "192.168.1.7"},
      {"by one of two networks",
       R"({{ GetAllInterfaces | include "network" "192.0.2.0/24|172.16.0.0/12" | attr "address" }})",
       "172.17.0.1"},
      {"without some",
       R"x({{ GetPrivateInterfaces | exclude "name" "^(docker|eth0)" | join "address" "," }})x",
       "192.168.1.7"},
      {"of the default route",
       R"({{ GetDefaultInterfaces | exclude "type" "IPv6" | attr "address" }})", "10.0.0.5"},
      {"loopback",
       R"({{ GetAllInterfaces | include "name" "^lo$" | include "type" "IPv4" | attr "address" }})",
       "127.0.0.1"},
      {"by flags",
       R"({{ GetAllInterfaces | include "flags" "forwardable|up" | limit 1 | attr "name" }})",
       "docker0"},
      {"by RFC", R"({{ GetAllInterfaces | include "rfc" "4193" | attr "address" }})", "fd00::5"},
      {"by size", R"({{ GetAllInterfaces | include "size" "16" | attr "string" }})",
       "172.17.0.1/16"},
      {"sorted and unique",
       R"({{ GetAllInterfaces | sort "-name,type" | unique "name" | join "name" " " }})",
       "ppp0 lo eth1 eth0 down0 docker0"},
      {"the last ones", R"({{ GetAllInterfaces | offset "-2" | limit 1 | attr "address" }})",
       "198.51.100.3"},
      {"an offset", R"({{ GetAllInterfaces | offset 1 | attr "address" }})", "::1"},
      {"sums",
       R"({{ GetInterfaceIP "eth0" }} {{ GetPrivateInterfaces | math "network" "+2" | attr "address" }})",
       "10.0.0.5 10.0.0.2"},
      {"raw texts", "{{ GetInterfaceIP `eth1` }}", "192.168.1.7"},
      {"parentheses", R"({{ attr "address" (GetPrivateInterfaces | include "name" "eth1") }})",
       "192.168.1.7"},
      {"with, range and trimmed blanks",
       R"({{ with $list := GetAllInterfaces | include "name" "eth" | include "type" "IPv4" -}}
            {{- range $list -}} {{ Attr "address" . }} {{ end -}}
          {{- end }})",
       "10.0.0.5 192.168.1.7 "},
      {"range with blanks between",
       R"({{ range GetPrivateInterfaces | include "type" "IPv4" }}{{ attr "address" . }} {{ end }})",
       "10.0.0.5 172.17.0.1 192.168.1.7 "},
      {"if and else",
       R"({{ if GetAllInterfaces | include "name" "wlan" }}x{{ else }}{{ GetPrivateIP }}{{ end }})",
       "10.0.0.5"},
      {"a variable", R"({{ $x := GetInterfaceIP "eth1" }}{{ $x }}{{/* of the inner net */}})",
       "192.168.1.7"},
  };
  for (const auto& row : kRows) {
    const auto got = ExpandAddressTemplates(row.text, FakeInterfaces());
    ASSERT_TRUE(got.ok()) << row.shows << ": " << got.status();
    EXPECT_EQ(*got, row.want) << row.shows;
  }
}

TEST(ExpandAddressTemplates, SaysWhatItCannotDo) {
  const struct {
    std::string_view text, want;  // want: what the message begins with
  } kRows[] = {
      {"{{ GetInterfaceIP \"wlan0\" }}",
       "{{ GetInterfaceIP \"wlan0\" }} returns no address on this machine, which has lo "
       "127.0.0.1/8, lo ::1, down0 10.9.9.9/24 (down), docker0 172.17.0.1/16, eth0 fd00::5/64,"},
      {"{{ GetPrivateIP", "\"{{ GetPrivateIP\" opens a template with {{; expected }} after it"},
      {"{{ GetAllInterfaces }}",
       "{{ GetAllInterfaces }} returns interfaces; expected | attr \"address\""},
      {"{{ GetInterfaceIP eth0 }}", "\"eth0\" is not an address template function; expected GetPr"},
      {"{{ GetInterfaceIP }}", "GetInterfaceIP is missing an argument; expected an interface name"},
      {"{{ GetPrivateIP \"eth0\" }}", "GetPrivateIP has 1 arguments; expected 0"},
      {"{{ GetAllInterfaces | include \"colour\" \"red\" | attr \"address\" }}",
       "unknown selector \"colour\"; expected address, flags, name, network,"},
      {"{{ GetAllInterfaces | include \"network\" \"10.0.0.0/99\" | attr \"address\" }}",
       "unknown network \"10.0.0.0/99\"; expected one such as 10.0.0.0/8"},
      {"{{ GetAllInterfaces | include \"name\" \"(\" | attr \"address\" }}",
       "\"(\" is not a valid regular expression"},
      {"{{ GetAllInterfaces | sort \"colour\" | attr \"address\" }}",
       "unknown sort key \"colour\""},
      {"{{ GetAllInterfaces | }}",
       "end of expression found in {{ GetAllInterfaces | }}; expected a function"},
      {"{{ range GetAllInterfaces }}x",
       "{{ range GetAllInterfaces }} opens a block that is not closed"},
      {"{{ GetPrivateIP }}{{ end }}", "{{ end }} has no matching block"},
      {"{{ ansible_eth0.ipv4.address }}",
       "{{ ansible_eth0.ipv4.address }} looks like a template placeholder that was not filled in"},
  };
  for (const auto& row : kRows) {
    const auto got = ExpandAddressTemplates(row.text, FakeInterfaces());
    ASSERT_FALSE(got.ok()) << row.text;
    EXPECT_TRUE(std::string(got.status().message()).starts_with(row.want)) << got.status();
  }
}

// Each level would multiply what the one below gives.
TEST(ExpandAddressTemplates, BoundsWhatLoopsDo) {
  for (const std::string inner : {"", "x"}) {
    std::string text;
    for (int i = 0; i < 7; ++i) text += "{{ range GetAllInterfaces }}";
    text += inner;
    for (int i = 0; i < 7; ++i) text += "{{ end }}";
    const auto got = ExpandAddressTemplates(text, FakeInterfaces());
    EXPECT_EQ(std::string(got.status().message()), "the template exceeds the loop iteration limit");
  }
}

}  // namespace
}  // namespace pharos::agent
