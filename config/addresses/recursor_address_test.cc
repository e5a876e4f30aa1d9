#include "config/addresses/recursor_address.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

namespace pharos::agent {
namespace {

TEST(ParseRecursor, ReadsTheFormsThatConsulAccepts) {
  const struct {
    std::string_view text, want, host = {}, interface = {};
  } kRows[] = {
      {"192.0.2.1", "192.0.2.1:53"},
      {"[192.0.2.1]:5353", "192.0.2.1:5353"},
      {"192.0.2.010:053", "192.0.2.10:53"},
      {"192.0.2.1:domain", "192.0.2.1:53"},
      {"192.0.2.1:", "192.0.2.1:53"},
      {":5353", "127.0.0.1:5353"},
      {"::1", "[::1]:53"},
      {"[2001:db8::1]", "[2001:db8::1]:53"},
      {"[2001:db8::1%eth0]:54", "[2001:db8::1]:54"},
      {"fe80::1%vpn0", "[fe80::1%vpn0]:53", "", "vpn0"},
      {"dns.example", "dns.example:53", "dns.example"},
      {"[dns.example.]:5353", "dns.example.:5353", "dns.example."},
      {"tls://192.0.2.1#dns.example", "tls://192.0.2.1:853#dns.example"},
      {"tls://dns.example.", "tls://dns.example.:853#dns.example", "dns.example."},
      {"file:/etc/resolv.conf", "file:/etc/resolv.conf"},
  };
  for (const auto& row : kRows) {
    const absl::StatusOr<RecursorAddress> got = ParseRecursor(row.text);
    ASSERT_TRUE(got.ok()) << got.status();
    EXPECT_EQ(got->upstream.ToString(), row.want);
    EXPECT_EQ(got->host, row.host) << row.text;
    EXPECT_EQ(got->interface, row.interface) << row.text;
    EXPECT_EQ(ParseRecursor(row.want)->upstream, got->upstream) << row.text;
  }
}

TEST(ParseRecursor, RefusesMistakes) {
  for (const std::string text : {"",
                                 ":",
                                 "8.8.8",
                                 "8.8.8.256",
                                 "8.8.8.8,1.1.1.1",
                                 "8.8.8.8:0",
                                 "8.8.8.8:65536",
                                 "8.8.8.8:no-such",
                                 "8.8.8.8%eth0",
                                 "[::1",
                                 "[::1]53",
                                 "fe80::1%",
                                 "a..b",
                                 "${DNS}",
                                 "udp://8.8.8.8",
                                 "unix:///s",
                                 "tls://",
                                 "tls://8.8.8.8#",
                                 "file:resolv.conf",
                                 "dns.example#name"}) {
    EXPECT_THAT(std::string(ParseRecursor(text).status().message()),
                testing::StartsWith("\"" + text + "\""));
  }
}

}  // namespace
}  // namespace pharos::agent
