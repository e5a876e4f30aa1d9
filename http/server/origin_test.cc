#include "http/server/origin.h"

#include <gtest/gtest.h>

#include "absl/status/statusor.h"

namespace pharos::http {
namespace {

TEST(Origin, SaysWhichPagesMayWrite) {
  const OriginRules rules{.allowed = {"https://ui.example.com", "http://ui.example.com:8080"},
                          .names = {"node1"},
                          .domains = {"consul"}};
  const struct {
    const char* shows;
    const char* origin;  // Null: none.
    const char* host;
    bool trusted;
  } kRows[] = {
      {"a program", nullptr, "evil.example", true},
      {"a page of another site", "https://evil.example", "127.0.0.1:8500", false},
      {"a name made to lead here", "http://evil.example:8500", "evil.example:8500", false},
      {"a page without an origin to tell", "null", "127.0.0.1:8500", false},
      {"what is no origin", "", "127.0.0.1:8500", false},
      {"an address", "http://127.0.0.1:8500", "127.0.0.1:8500", true},
      {"another address", "http://127.0.0.2:8500", "127.0.0.1:8500", false},
      {"an IPv6 address", "http://[::1]:8500", "[::1]:8500", true},
      {"another port of the machine", "http://localhost:3000", "localhost:8500", true},
      {"letters of any case, and a final dot", "http://LocalHost", "localhost.:8500", true},
      {"the node's name", "http://node1:8500", "Node1:8500", true},
      {"another node's name", "http://node2:8500", "node2:8500", false},
      {"a name of ours", "http://pharos.service.consul", "pharos.service.consul", true},
      {"one that only ends like it", "http://notconsul", "notconsul", false},
      {"an allowed one", "https://ui.example.com", "10.0.0.1:8500", true},
      {"the same with its scheme's port", "https://ui.example.com:443", "10.0.0.1:8500", true},
      {"an allowed one with a port", "http://ui.example.com:8080", "10.0.0.1:8500", true},
      {"another scheme", "http://ui.example.com", "10.0.0.1:8500", false},
      {"an allowed one as a part", "https://ui.example.com.evil.example", "10.0.0.1:8500", false},
      {"a name before an @", "http://localhost@evil.example", "localhost:8500", false},
      {"no host", "http://localhost:8500", "", false},
  };
  for (const auto& row : kRows) {
    Request request;
    request.method = Method::kPut;
    if (row.origin != nullptr) request.headers.emplace_back("origin", row.origin);
    request.headers.emplace_back("host", row.host);
    EXPECT_EQ(IsFromTrustedOrigin(request, rules), row.trusted) << row.shows;
  }
}

TEST(Origin, IsReadAsBrowsersWriteIt) {
  EXPECT_EQ(*ParseOrigin("HTTPS://UI.example.com:443"), "https://ui.example.com");
  EXPECT_EQ(*ParseOrigin("http://[2001:db8::1]:80"), "http://[2001:db8::1]");
  for (const char* wrong : {"", "*", "ui.example.com", "https://", "https://ui.example.com/",
                            "https://ui.example.com:port", "https://a b"}) {
    EXPECT_FALSE(ParseOrigin(wrong).ok()) << wrong;
  }
}

}  // namespace
}  // namespace pharos::http
