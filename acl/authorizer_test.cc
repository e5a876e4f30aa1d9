#include "acl/authorizer.h"

#include <gtest/gtest.h>

#include "base/random.h"

#include <algorithm>
#include <string>
#include <string_view>
#include <vector>

namespace pharos::acl {
namespace {

using enum Resource;
using enum Level;

TEST(Authorizer, DecidesByTheClosestRule) {
  const struct {
    std::string_view shows;
    std::vector<Rule> rules;
    std::string_view name;
    Level deny, allow;  // By what is so without a rule.
  } kRows[] = {
      {"without a rule, the default counts", {}, "web", kDeny, kWrite},
      {"a rule is for its very name", {{kService, false, "web", kRead}}, "web2", kDeny, kWrite},
      {"a prefix fits its own text", {{kService, true, "web", kRead}}, "web", kRead, kRead},
      {"and all that begin with it", {{kService, true, "web", kRead}}, "webhook", kRead, kRead},
      {"the exact rule goes before every prefix",
       {{kService, true, "web", kDeny}, {kService, false, "web-a", kWrite}},
       "web-a",
       kWrite,
       kWrite},
      {"also where it allows less",
       {{kService, true, "", kWrite}, {kService, false, "web", kDeny}},
       "web",
       kDeny,
       kDeny},
      {"of prefixes the longest counts",
       {{kService, true, "", kWrite}, {kService, true, "web", kRead}, {kService, true, "w", kDeny}},
       "webhook",
       kRead,
       kRead},
      {"of two rules for the same, deny counts",
       {{kService, false, "web", kWrite}, {kService, false, "web", kDeny}},
       "web",
       kDeny,
       kDeny},
      {"else the higher level",
       {{kService, true, "web", kRead}, {kService, true, "web", kWrite}},
       "web",
       kWrite,
       kWrite},
      {"letter case matters", {{kService, false, "WEB", kRead}}, "web", kDeny, kWrite},
      {"nodes are no services", {{kNode, true, "", kRead}}, "web", kDeny, kWrite},
  };
  for (const auto& row : kRows) {
    const Authorizer deny(row.rules, Authorizer::Otherwise::kDeny, "id");
    const Authorizer allow(row.rules, Authorizer::Otherwise::kAllow, "id");
    EXPECT_EQ(deny.LevelOf(kService, row.name), row.deny) << row.shows;
    EXPECT_EQ(allow.LevelOf(kService, row.name), row.allow) << row.shows;
  }
}

TEST(Authorizer, GivesTokensToNobodyByDefault) {
  const Authorizer anybody({}, Authorizer::Otherwise::kAllow, "id");
  EXPECT_FALSE(anybody.May(kAcl, kRead));
  EXPECT_TRUE(anybody.May(kOperator, kWrite));
  EXPECT_TRUE(Authorizer::Everything()->May(kAcl, kWrite));
  EXPECT_FALSE(Authorizer::Nothing()->May(kNode, kRead, "a"));
}

TEST(Authorizer, KnowsWhetherAllNamesAreAllowed) {
  const struct {
    std::string_view shows;
    std::vector<Rule> rules;
    bool deny, allow;
  } kRows[] = {
      {"no rule", {}, false, true},
      {"the prefix of all", {{kService, true, "", kRead}}, true, true},
      {"but for one", {{kService, true, "", kRead}, {kService, false, "db", kDeny}}, false, false},
      {"one only", {{kService, false, "web", kRead}}, false, true},
      {"but for some", {{kService, true, "", kRead}, {kService, true, "d", kDeny}}, false, false},
      {"none", {{kService, true, "", kDeny}}, false, false},
  };
  for (const auto& row : kRows) {
    EXPECT_EQ(Authorizer(row.rules, Authorizer::Otherwise::kDeny, "").MayAll(kService, kRead),
              row.deny)
        << row.shows;
    EXPECT_EQ(Authorizer(row.rules, Authorizer::Otherwise::kAllow, "").MayAll(kService, kRead),
              row.allow)
        << row.shows;
  }
}

TEST(Authorizer, FindsTheAllowedRunsOfASortedList) {
  Random random(1);
  const auto random_name = [&random](uint32_t length_max) {
    std::string name(random.Below(length_max + 1), 'a');
    for (char& each : name) each = "aAb\xFF"[random.Below(4)];
    return name;
  };
  for (int round = 0; round < 300; ++round) {
    std::vector<std::string> names(random.Below(600));
    for (std::string& name : names) name = random_name(5);
    std::ranges::sort(names);
    std::vector<Rule> rules;
    for (uint32_t i = random.Below(12); i > 0; --i) {
      rules.push_back({random.Below(5) == 0 ? kNode : kService, random.Below(2) == 0,
                       random_name(3), random.Below(2) == 0 ? kDeny : kRead});
    }
    const Authorizer authorizer(
        rules, round % 2 == 0 ? Authorizer::Otherwise::kDeny : Authorizer::Otherwise::kAllow, "id");
    const Positions part{names.size() / 10, names.size() - names.size() / 7};
    std::vector<Positions> expected;
    for (size_t at = part.begin; at < part.end; ++at) {
      if (!authorizer.May(kService, kRead, names[at])) continue;
      if (expected.empty() || expected.back().end != at) expected.push_back({at, at});
      ++expected.back().end;
    }
    const auto name_at = [&names](size_t at) -> std::string_view { return names.at(at); };
    EXPECT_EQ(authorizer.AllowedIn(kService, kRead, part, name_at), expected) << round;
  }
}

TEST(Authorizer, SaysWhatIsMissing) {
  const Authorizer token({}, Authorizer::Otherwise::kDeny, "a1");
  EXPECT_EQ(token.Check(kService, kWrite, "web").message(),
            "Permission denied: token with AccessorID 'a1' lacks permission 'service:write' on "
            "\"web\"");
}

TEST(Authorizer, SharedTablesCountLikeItsOwnRules) {
  Random random(1);
  const std::vector<std::string> names = {"", "a", "b", "aa", "ab", "ba", "aab", "aba", "abb"};
  for (int round = 0; round < 300; ++round) {
    std::vector<Rule> all;
    Authorizer::Tables tables;
    for (int table = 0; table < 3; ++table) {
      std::vector<Rule> rules;
      for (uint64_t count = random.Below(4); count > 0; --count) {
        rules.push_back({Resource::kKey, random.Below(3) > 0, names[random.Below(names.size())],
                         static_cast<Level>(random.Below(4))});
      }
      all.insert(all.end(), rules.begin(), rules.end());
      tables.push_back(std::make_shared<const RuleTable>(rules));
    }
    const auto otherwise = static_cast<Authorizer::Otherwise>(random.Below(2));
    const Authorizer whole(all, otherwise, ""), split({}, otherwise, "", tables);
    const auto expected_level = [&](const std::string& name) {
      std::pair<bool, size_t> best;  // Whether the rule is exact, and its length.
      std::optional<Level> level;
      for (const Rule& rule : all) {
        const std::pair<bool, size_t> rank(!rule.prefix, rule.name.size());
        if (rank < best || (rule.prefix ? !name.starts_with(rule.name) : name != rule.name))
          continue;
        level = Combine(std::exchange(best, rank) == rank ? level : std::nullopt, rule.level);
      }
      return level.value_or(otherwise == Authorizer::Otherwise::kAllow ? Level::kWrite
                                                                       : Level::kDeny);
    };
    EXPECT_EQ(split.MayWriteAnything(), whole.MayWriteAnything()) << round;
    for (const Level level : {Level::kRead, Level::kWrite}) {
      EXPECT_EQ(split.MayAny(Resource::kKey, level), whole.MayAny(Resource::kKey, level)) << round;
      EXPECT_EQ(split.MayAll(Resource::kKey, level), whole.MayAll(Resource::kKey, level)) << round;
      for (const std::string& name : names) {
        EXPECT_EQ(whole.LevelOf(Resource::kKey, name), expected_level(name)) << round;
        EXPECT_EQ(split.LevelOf(Resource::kKey, name), expected_level(name)) << round;
        EXPECT_EQ(split.MayAllWithPrefix(Resource::kKey, level, name),
                  whole.MayAllWithPrefix(Resource::kKey, level, name))
            << round;
      }
    }
  }
}

}  // namespace
}  // namespace pharos::acl
