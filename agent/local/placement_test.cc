#include "agent/local/placement.h"

#include <gtest/gtest.h>

#include <nlohmann/json.hpp>
#include <string>
#include <string_view>

namespace pharos::agent {
namespace {

// Each side gives its replies in order: y accepts, n refuses, and - is silent.
std::string Decision(PortTest::Side preferred, std::string_view host, std::string_view own) {
  using enum PortTest::Reply;
  PortTest test(preferred);
  while (true) {
    std::string_view& replies = test.side() == PortTest::Side::kHost ? host : own;
    if (replies.empty()) return "open";
    const PortTest::Reply reply = replies[0] == 'y'   ? kAccepted
                                  : replies[0] == 'n' ? kRefused
                                                      : kNone;
    replies.remove_prefix(1);
    if (test.OnReply(reply) == PortTest::Next::kDecided)
      return test.side() == PortTest::Side::kHost ? "host" : "own";
  }
}

TEST(PortTest, LeavesTheHostOnlyIfItRefusesWhileTheProgramListens) {
  constexpr auto kGuess = PortTest::Side::kHost;
  EXPECT_EQ(Decision(kGuess, "y", "y"), "host");
  EXPECT_EQ(Decision(kGuess, "nnnn", "nnyy"), "own");
  EXPECT_EQ(Decision(kGuess, "ny", "yy"), "host") << "it began to listen between two connections";
  EXPECT_EQ(Decision(kGuess, "nnny", "ynyy"), "host") << "it stopped for a moment";
  EXPECT_EQ(Decision(kGuess, "n-n-", "yyyy"), "open");
  EXPECT_EQ(Decision(kGuess, "nnnn", "----"), "open");
}

TEST(PortTest, KeepsAnInheritedAddressUnlessOnlyTheHostAnswers) {
  constexpr auto kInherited = PortTest::Side::kOwn;
  EXPECT_EQ(Decision(kInherited, "yy", "-y"), "own");
  EXPECT_EQ(Decision(kInherited, "n-n", "-n-"), "open");
  EXPECT_EQ(Decision(kInherited, "yy", "n-"), "host");
}

TEST(Placement, IsStoredWholeAndIgnoredIfDamaged) {
  const Placement placement{"172.17.0.2", "10.7.0.2", true, Placement::State::kAnswered};
  const nlohmann::json stored = nlohmann::json::parse(PlacementJson(placement).dump());
  EXPECT_EQ(ParsePlacement(stored), placement);
  for (const auto& field : stored.items()) {
    nlohmann::json damaged = stored;
    damaged[field.key()] = 258U;
    EXPECT_EQ(ParsePlacement(damaged), std::nullopt) << field.key();
  }
}

}  // namespace
}  // namespace pharos::agent
