#include "dns/forward/upstreams/resolv_conf.h"

#include <gtest/gtest.h>

#include <cstdio>
#include <fstream>
#include <string>
#include <vector>

namespace pharos::dns {
namespace {

std::string ToText(const std::vector<SocketAddress>& addresses) {
  std::string text;
  for (const SocketAddress& address : addresses) text += address.ToString() + " ";
  return text;
}

TEST(ReadNameservers, TakesWhatTheCLibraryTakes) {
  const struct {
    std::string_view shows, text, want;
  } kRows[] = {
      {"in their order", "nameserver 192.0.2.2\nnameserver 192.0.2.1\n",
       "192.0.2.2:53 192.0.2.1:53 "},
      {"beside other lines", "# nameserver 192.0.2.9\nsearch example\nnameserver\t192.0.2.1 # x",
       "192.0.2.1:53 "},
      {"IPv6, with its interface", "nameserver fe80::1%lo\nnameserver ::1\n",
       "[fe80::1%lo]:53 [::1]:53 "},
      {"each once", "nameserver 192.0.2.1\nnameserver 192.0.2.1\n", "192.0.2.1:53 "},
      {"no names, no halves", "nameserver dns.example\nnameserver\nnameserverx 192.0.2.1\n", ""},
      {"line ends of other systems", "nameserver 192.0.2.1\r\n", "192.0.2.1:53 "},
      {"nothing", "", ""},
  };
  for (const auto& row : kRows) EXPECT_EQ(ToText(ReadNameservers(row.text)), row.want) << row.shows;
}

TEST(NameserversOf, KeepsEachAddressAsWritten) {
  EXPECT_EQ(NameserversOf("nameserver 0::1\r\n#nameserver a\n nameserver b c\nnameserver 0::1"),
            (std::vector<std::string>{"0::1", "b", "0::1"}));
}

TEST(ExpandFiles, PutsTheServersInThePlaceOfTheirFile) {
  const std::string path = testing::TempDir() + "/resolv_conf_test";
  std::ofstream(path) << "nameserver 127.0.0.1\nnameserver 192.0.2.1\n";
  const std::vector<Upstream> given = {*ParseUpstream("192.0.2.7"), *ParseUpstream("file:" + path),
                                       *ParseUpstream("file:/nonexistent"),
                                       *ParseUpstream("192.0.2.8:54")};
  const auto is_own = [](const Upstream& upstream) { return upstream.address.ip.IsLoopback(); };
  LastNameservers last;
  const auto expand = [&] {
    std::string text;
    for (const Upstream& each : ExpandFiles(given, is_own, last)) text += each.ToString() + " ";
    return text;
  };
  const std::string found = "192.0.2.7:53 192.0.2.1:53 192.0.2.8:54 ";
  EXPECT_EQ(expand(), found);

  const std::string before = FilesFingerprint(given, {});
  EXPECT_EQ(FilesFingerprint(given, {}), before);
  std::ofstream(path) << "nameserver 192.0.2.3\n";
  EXPECT_NE(FilesFingerprint(given, {}), before);
  EXPECT_EQ(expand(), "192.0.2.7:53 192.0.2.3:53 192.0.2.8:54 ");
  std::ofstream(path) << "nameserver 192.0.2.1\n";
  expand();
  std::ofstream(path) << "search example\n";
  EXPECT_EQ(expand(), found) << "it is being written";
  std::remove(path.c_str());
  EXPECT_EQ(expand(), found) << "it is being replaced";
  EXPECT_FALSE(ParseUpstream("file:resolv.conf").ok());
}

}  // namespace
}  // namespace pharos::dns
