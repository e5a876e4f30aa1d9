#include "http/server/access.h"

#include <gtest/gtest.h>

#include <string_view>

#include "http/api/failed_logins.h"
#include "http/server/message.h"

namespace pharos::http {
namespace {

TEST(Access, ReadsATokenWhereverClientsPutIt) {
  const struct {
    std::string_view shows;
    TextPairs query, headers;
    std::string_view want;
  } kRows[] = {
      {"nowhere", {}, {}, ""},
      {"the parameter goes first", {{"token", "a"}}, {{"x-consul-token", "b"}}, "a"},
      {"an empty one is none", {{"token", ""}}, {{"x-consul-token", "b"}}, "b"},
      {"then the header", {}, {{"authorization", "Bearer c"}, {"x-consul-token", "b"}}, "b"},
      {"then the bearer's", {}, {{"authorization", "bearer  c"}}, "c"},
      {"other schemes are no tokens", {}, {{"authorization", "Basic c"}}, ""},
  };
  for (const auto& row : kRows) {
    Request request;
    request.query = row.query;
    request.headers = row.headers;
    EXPECT_EQ(TokenOf(request), row.want) << row.shows;
  }
}

TEST(Access, TellsOfWhatItLeftOutOnceAndOnlyATokensHolder) {
  EXPECT_FALSE(Access::Nothing()->SeesNode("a"));
  EXPECT_FALSE(Access::Nothing()->TakeHasCut());
  const acl::AccessControl control({});
  const RealClock clock;
  const Access access(control, clock, "secret", {});
  EXPECT_FALSE(access.SeesNode("a"));
  EXPECT_TRUE(access.TakeHasCut());
  EXPECT_FALSE(access.TakeHasCut());
}

TEST(FailedLogins, LetAClientTryOnlySoOften) {
  FailedLogins logins;
  const MonotonicTime now = MonotonicTime::Now();
  for (int i = 0; i < static_cast<int>(FailedLogins::kAtOnceMax); ++i) {
    ASSERT_TRUE(logins.Add("10.0.0.1", now));
  }
  EXPECT_FALSE(logins.Add("10.0.0.1", now));
  EXPECT_TRUE(logins.Add("10.0.0.2", now)) << "others are not held to it";
  EXPECT_TRUE(logins.Add("10.0.0.1", now + absl::Seconds(1)));
}

}  // namespace
}  // namespace pharos::http
