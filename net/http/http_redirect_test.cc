#include "net/http/http_redirect.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace pharos::net {
namespace {

using ::testing::ElementsAre;

HttpRequest Redirected(int code, const std::string& location) {
  HttpReply reply;
  reply.code = code;
  reply.headers["location"] = location;
  EXPECT_TRUE(IsRedirect(reply));
  return *Redirect({.url = "http://web.example:81/a/b",
                    .method = "PUT",
                    .headers = {"Host: other", "authorization: secret", "Accept: */*"},
                    .body = "data"},
                   reply);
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

TEST(Redirect, CanRefuseToLoseTls) {
  HttpReply reply;
  reply.code = 301;
  reply.headers["location"] = "http://user:secret@web.example/";
  EXPECT_TRUE(
      Redirect({.url = "https://web.example/", .redirects = Redirects::kFollow}, reply).ok());
  EXPECT_EQ(
      Redirect({.url = "https://web.example/", .redirects = Redirects::kFollowUnlessTlsIsLost},
               reply)
          .status()
          .message(),
      "redirected to http://user:***@web.example/; expected an https URL");
}

}  // namespace
}  // namespace pharos::net
