#include "net/discover/discover.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "net/discover/request.h"

namespace pharos::net {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

bool Always() { return true; }

TEST(ParseDiscovery, ReadsTheWordsOfGoDiscover) {
  const struct {
    std::string_view shows, text;
    DiscoverWords want;
  } kRows[] = {
      {"words apart by blanks",
       "provider=aws  tag_key=role tag_value=consul",
       {{"provider", "aws"}, {"tag_key", "role"}, {"tag_value", "consul"}}},
      {"the provider need not come first",
       "region=eu provider=aws",
       {{"provider", "aws"}, {"region", "eu"}}},
      {"quotes hold blanks and equals signs",
       R"(provider=k8s label_selector="app=consul, component=server")",
       {{"provider", "k8s"}, {"label_selector", "app=consul, component=server"}}},
      {"a backslash holds quotes and itself", R"("a b"="c \"d\" \\")", {{"a b", R"(c "d" \)"}}},
      {"an empty value has quotes", R"(a="")", {{"a", ""}}},
  };
  for (const auto& row : kRows) {
    const auto got = ParseDiscovery(row.text);
    ASSERT_TRUE(got.ok()) << row.shows << ": " << got.status();
    EXPECT_EQ(*got, row.want) << row.shows;
  }
}

TEST(CheckDiscovery, SaysWhatIsWrong) {
  const struct {
    std::string_view text, want;
  } kRows[] = {
      {"provider=aws tag_key", "\"tag_key\" has no value"},
      {"provider=aws tag_key=", "\"tag_key\" has no value"},
      {"provider=aws tag_key=a=b", "has extra characters after \"a\""},
      {"provider=aws tag_key=\"a", "unterminated quote"},
      {"provider=aws tag_key=\"a\\", "unterminated quote"},
      {"provider=aws provider=k8s", "duplicate key \"provider\""},
      {"provider=aws tag_key=role", "requires tag_key and tag_value"},
      {"provider=aws service=ecs tag_key=a tag_value=b", "not ECS tasks"},
      {"provider=gce tag_value=consul", "provider \"gce\" is not supported; expected aws or k8s"},
      {"exec= ", "exec= has no command"},
  };
  for (const auto& row : kRows) {
    EXPECT_THAT(std::string(CheckDiscovery(row.text).message()), HasSubstr(row.want)) << row.text;
  }
  for (const std::string_view good :
       {"provider=aws tag_key=a tag_value=b", "provider=k8s", "exec=/usr/local/bin/agents --all"}) {
    EXPECT_TRUE(CheckDiscovery(good).ok()) << good;
  }
}

TEST(HideSecrets, KeepsWhatIsSafeToShow) {
  EXPECT_EQ(HideSecrets("provider=aws tag_key=a secret_access_key=\"x y\" tag_value=b"),
            "provider=aws tag_key=a secret_access_key=hidden ...");
  EXPECT_EQ(HideSecrets("provider=k8s namespace=b"), "provider=k8s namespace=b");
  EXPECT_EQ(HideSecrets("10.0.0.1:8301"), "10.0.0.1:8301");
  EXPECT_THAT(std::string(CheckDiscovery("provider=aws access_key_id=AKIA1 tag_key").message()),
              testing::Not(HasSubstr("AKIA1")));
}

TEST(Discover, TakesWhatACommandPrints) {
  const auto found = Discover("exec=printf '10.0.0.1 10.0.0.2:8301\\n\\nfd00::1\\n'", Always);
  ASSERT_TRUE(found.ok()) << found.status();
  EXPECT_THAT(*found, ElementsAre("10.0.0.1", "10.0.0.2:8301", "fd00::1"));
  EXPECT_THAT(*Discover("exec=true", Always), IsEmpty());
}

TEST(Discover, SaysHowACommandFailed) {
  EXPECT_THAT(std::string(Discover("exec=echo 10.0.0.1; exit 3", Always).status().message()),
              HasSubstr("exited with status 3"));
  EXPECT_THAT(std::string(Discover("exec=kill -9 $$", Always).status().message()),
              HasSubstr("signal 9"));
  EXPECT_THAT(std::string(Discover("exec=sleep 60", [] { return false; }).status().message()),
              HasSubstr("lookup canceled"));
}

// Nothing is sent: the URL is refused before libcurl sees it.
TEST(SendRequest, ReachesNothingButLoopbackInABuildForTests) {
  HttpRequest request = ProviderRequest("http://unreachable.invalid/");
  EXPECT_THAT(std::string(SendRequest(request, Always).status().message()),
              HasSubstr("only to loopback"));
}

}  // namespace
}  // namespace pharos::net
