#include "net/http/url.h"

#include <gtest/gtest.h>

namespace pharos::net {
namespace {

TEST(CompleteUrl, AddsWhatIsMissingAndEncodesTheRest) {
  EXPECT_EQ(CompleteUrl("http://:9000/a b", "http"), "http://127.0.0.1:9000/a%20b");
  EXPECT_EQ(CompleteUrl("https://u:p@:9000", "http"), "https://u:p@127.0.0.1:9000");
  EXPECT_EQ(CompleteUrl("http://u:p@ss@web/a@b", "http"), "http://u:p%40ss@web/a@b");
  EXPECT_EQ(CompleteUrl("web/?to=http://:1", "https"), "https://web/?to=http://:1");
  EXPECT_EQ(CompleteUrl("../a@b", ""), "../a@b");
  EXPECT_EQ(CompleteUrl("", "http"), "http://");
}

TEST(RedactUrl, HidesOnlyThePassword) {
  EXPECT_EQ(RedactUrl("https://user:p@s:s@web:1/a:b@c"), "https://user:***@web:1/a:b@c");
  EXPECT_EQ(RedactUrl("user:pass@web"), "user:***@web");
  for (const char* url : {"https://user@web:1/", "http://[::1]:1/a@b", "http://web?a:b@c", ""}) {
    EXPECT_EQ(RedactUrl(url), url);
  }
}

TEST(Url, HasTheHostToResolve) {
  EXPECT_EQ(Url("http://user@Web:1/").host_to_resolve(), "web");
  EXPECT_EQ(Url("http://[::1]:1/").host_to_resolve(), "::1");
  EXPECT_EQ(Url("http://[fe80::1%25eth0]/").host_to_resolve(), "fe80::1%eth0");
}

TEST(Url, KnowsLoopback) {
  for (const char* url :
       {"http://127.0.0.1:80/x", "https://127.9.9.9", "http://[::1]:1/", "http://localhost/"}) {
    EXPECT_TRUE(Url(url).is_loopback()) << url;
  }
  for (const char* url :
       {"http://192.0.2.1/", "http://example.com/", "http://127.0.0.1.example.com/",
        "http://127.0.0.1@192.0.2.1/", "http://[2001:db8::1]/", "", "x"}) {
    EXPECT_FALSE(Url(url).is_loopback()) << url;
  }
}

}  // namespace
}  // namespace pharos::net
