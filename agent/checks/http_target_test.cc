#include "agent/checks/http_target.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace pharos::agent {
namespace {

using ::testing::ElementsAre;

HttpRequest Redirected(int code, const std::string& location) {
  HttpReply reply;
  reply.code = code;
  reply.location = location;
  EXPECT_TRUE(IsRedirect(reply));
  return *Redirect({.url = "http://web.example:81/a/b",
                    .method = "PUT",
                    .headers = {"Host: other", "authorization: secret", "Accept: */*"},
                    .body = "data"},
                   reply);
}

TEST(CompleteUrl, AddsTheHostAndEncodesSpaces) {
  EXPECT_EQ(CompleteUrl("http://:9000/a b"), "http://127.0.0.1:9000/a%20b");
  EXPECT_EQ(CompleteUrl("https://u:p@:9000"), "https://u:p@127.0.0.1:9000");
  EXPECT_EQ(CompleteUrl("http://web/?to=http://:1"), "http://web/?to=http://:1");
}

TEST(Redirect, KeepsMethodAndBodyOnlyFor307And308) {
  for (const int code : {301, 302, 303, 307, 308}) {
    const HttpRequest next = Redirected(code, "c");
    EXPECT_EQ(next.url, "http://web.example:81/a/c");
    EXPECT_EQ(next.method, code < 307 ? "GET" : "PUT");
    EXPECT_EQ(next.body, code < 307 ? "" : "data");
    EXPECT_EQ(next.headers.size(), 3);
  }
}

TEST(Redirect, KeepsCredentialsWithinTheDomain) {
  EXPECT_THAT(Redirected(302, "http://a.web.example/").headers,
              ElementsAre("authorization: secret", "Accept: */*"));
  EXPECT_THAT(Redirected(302, "//aweb.example/").headers, ElementsAre("Accept: */*"));
}

}  // namespace
}  // namespace pharos::agent
