#include "dns/answer/alias.h"

#include <gtest/gtest.h>

#include <string>
#include <string_view>
#include <vector>

#include "dns/testing/upstream_test_message.h"

namespace pharos::dns {
namespace {

constexpr const char* kAlias = "www.example. 60 IN CNAME ";
constexpr const char* kAliasSoa = "example. 60 IN SOA ns.example. root.example. 1 2 3 4 60";

TEST(FindOpenAlias, LeadsToWhatTheRecursorsDoNotKnow) {
  AnswerConfig config;
  config.recursion_available = true;
  Zone zone;
  zone.name = *Name::FromText("consul.");
  config.zones.push_back(zone);
  config.forward_zones.Set(*Name::FromText("corp.test."), {});
  const struct {
    std::string_view shows;
    Rcode rcode;
    std::vector<std::string> answer, authority;
    std::string_view want;  // Empty: there is nothing to go on to.
  } kRows[] = {
      {"one of our names",
       Rcode::kNxDomain,
       {"Web.Service.consul."},
       {kAliasSoa},
       "web.service.consul."},
      {"one of ours that the recursor does not deny",
       Rcode::kNoError,
       {"web.service.consul."},
       {},
       ""},
      {"one of a forward zone",
       Rcode::kNxDomain,
       {"app.corp.test."},
       {kAliasSoa},
       "app.corp.test."},
      {"one that the server did not look for", Rcode::kNoError, {"a.test."}, {}, "a.test."},
      {"one that does not exist", Rcode::kNxDomain, {"a.test."}, {}, ""},
      {"one without records of the type", Rcode::kNoError, {"a.test."}, {kAliasSoa}, ""},
      {"a failure", Rcode::kServFail, {"web.service.consul."}, {}, ""},
      {"no alias", Rcode::kNxDomain, {}, {kAliasSoa}, ""},
  };
  for (const auto& row : kRows) {
    UpstreamAnswer answer;
    answer.rcode = row.rcode;
    for (const std::string& text : row.answer) answer.answer.push_back(MakeRecord(kAlias + text));
    for (const std::string& text : row.authority) answer.authority.push_back(MakeRecord(text));
    const std::optional<Name> found = FindOpenAlias(config, Ask("www.example."), answer);
    EXPECT_EQ(found, row.want.empty() ? std::nullopt : Name::FromText(row.want)) << row.shows;
    EXPECT_FALSE(FindOpenAlias(config, Ask("www.example.", RrType::kCname), answer)) << row.shows;
  }
}

TEST(IsOpenAlias, OnlyNxdomainFromAZonesServerLeadsToTheRecursors) {
  AnswerConfig config;
  config.recursion_available = true;
  config.forward_zones.Set(*Name::FromText("corp.test."), {});
  const Name inside = *Name::FromText("www.corp.test."), outside = *Name::FromText("www.example.");
  EXPECT_TRUE(
      IsOpenAlias(config, inside, {.name = outside, .was_looked_for = true, .is_nxdomain = true}));
  EXPECT_FALSE(IsOpenAlias(config, inside, {.name = outside, .was_looked_for = true}));
}

TEST(FindOpenAlias, ReadsChainsInAnyOrder) {
  AnswerConfig config;
  config.recursion_available = true;
  UpstreamAnswer answer;
  answer.rcode = Rcode::kNoError;
  for (const char* const text :
       {"b.example. 60 IN A 192.0.2.1", "a.example. 60 IN CNAME b.example.",
        "www.example. 60 IN CNAME a.example."}) {
    answer.answer.push_back(MakeRecord(text));
  }
  EXPECT_FALSE(FindOpenAlias(config, Ask("www.example."), answer)) << "its end is there";
  answer.answer.front() = MakeRecord("b.example. 60 IN CNAME a.example.");
  EXPECT_FALSE(FindOpenAlias(config, Ask("www.example."), answer)) << "a circle";
}

}  // namespace
}  // namespace pharos::dns
