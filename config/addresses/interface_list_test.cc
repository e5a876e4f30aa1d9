#include "config/addresses/interface_list.h"

#include <gtest/gtest.h>

namespace pharos::agent {
namespace {

InterfaceAddress AddressEntry(std::string_view address, int prefix_bits) {
  return {.name = "eth0", .address = *IpAddress::Parse(address), .prefix_bits = prefix_bits};
}

TEST(InterfaceAttribute, KnowsWhatAnAddressIs) {
  const struct {
    std::string_view address;
    int prefix_bits;
    std::string_view attribute, want;
  } kRows[] = {
      {"10.1.2.3", 24, "address", "10.1.2.3"},
      {"10.1.2.3", 24, "Name", "eth0"},
      {"10.1.2.3", 24, "string", "10.1.2.3/24"},
      {"10.1.2.3", 32, "string", "10.1.2.3"},
      {"10.1.2.3", 24, "type", "IPv4"},
      {"10.1.2.3", 24, "network", "10.1.2.0/24"},
      {"10.1.2.3", 24, "netmask", "255.255.255.0"},
      {"10.1.2.3", 24, "mask_bits", "24"},
      {"10.1.2.3", 24, "size", "256"},
      {"10.1.2.3", 24, "first_usable", "10.1.2.1"},
      {"10.1.2.3", 24, "last_usable", "10.1.2.254"},
      {"10.1.2.3", 24, "broadcast", "10.1.2.255"},
      {"10.1.2.3", 24, "uint32", "167838211"},
      {"10.1.2.3", 24, "hex", "0a010203"},
      {"10.1.2.3", 24, "octets", "10 1 2 3"},
      {"10.1.2.3", 24, "binary", "00001010000000010000001000000011"},
      {"10.1.2.3", 24, "flags", "up"},
      {"10.1.2.3", 32, "first_usable", "10.1.2.3"},
      {"10.1.2.3", 31, "last_usable", "10.1.2.3"},
      {"fd00::5", 64, "type", "IPv6"},
      {"fd00::5", 64, "network", "fd00::/64"},
      {"fd00::5", 64, "last_usable", "fd00::ffff:ffff:ffff:ffff"},
      {"fd00::5", 64, "size", "18446744073709551616"},
      {"::", 0, "size", "340282366920938463463374607431768211456"},
      {"::1", 128, "uint128", "1"},
  };
  for (const auto& row : kRows) {
    const auto got = InterfaceAttribute(AddressEntry(row.address, row.prefix_bits), row.attribute);
    ASSERT_TRUE(got.ok()) << row.attribute << ": " << got.status();
    EXPECT_EQ(*got, row.want) << row.attribute;
  }
  EXPECT_EQ(
      std::string(InterfaceAttribute(AddressEntry("::1", 128), "broadcast").status().message()),
      "unknown attribute \"broadcast\"; expected an attribute such as address, name, "
      "network, netmask, string or type");
}

TEST(MoveAddresses, StaysWithinAddressesAndNetworks) {
  const struct {
    std::string_view address;
    int prefix_bits;
    std::string_view operation, value, want;
  } kRows[] = {
      {"10.1.2.3", 24, "address", "+256", "10.1.3.3/24"},
      {"10.1.2.3", 24, "address", "-4", "10.1.1.255/24"},
      {"0.0.0.0", 8, "address", "-1", "255.255.255.255/8"},
      {"10.1.2.3", 24, "network", "+2", "10.1.2.2/24"},
      {"10.1.2.3", 24, "network", "-1", "10.1.2.255/24"},
      {"10.1.2.3", 24, "network", "+257", "10.1.2.1/24"},
      {"192.168.10.20", 24, "mask", "16", "192.168.0.0/16"},
      {"192.168.10.20", 24, "mask", "28", "192.168.10.16/24"},
      {"fd00::5", 64, "network", "-1", "fd00::ffff:ffff:ffff:ffff/64"},
  };
  for (const auto& row : kRows) {
    const auto got =
        MoveAddresses({AddressEntry(row.address, row.prefix_bits)}, row.operation, row.value);
    ASSERT_TRUE(got.ok()) << row.want << ": " << got.status();
    EXPECT_EQ(*InterfaceAttribute(got->at(0), "string"), row.want)
        << row.operation << " " << row.value;
  }
  EXPECT_FALSE(MoveAddresses({AddressEntry("10.1.2.3", 24)}, "address", "1").ok())
      << "the sign is missing";
  EXPECT_FALSE(MoveAddresses({AddressEntry("10.1.2.3", 24)}, "mask", "33").ok());
}

TEST(ReadInterfaceAddresses, FindsLoopbackAndItsNetwork) {
  const auto got = ReadInterfaceAddresses();
  ASSERT_TRUE(got.ok()) << got.status();
  bool has_loopback = false;
  for (const InterfaceAddress& entry : *got) {
    has_loopback |= entry.address.IsLoopback() && entry.prefix_bits >= 8;
  }
  EXPECT_TRUE(has_loopback);
}

}  // namespace
}  // namespace pharos::agent
