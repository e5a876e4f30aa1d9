#include "agent/local/leases/placement.h"

#include <gtest/gtest.h>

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
    const std::string best = test.best() == PortTest::Side::kHost ? "host" : "own";
    if (replies.empty()) return best + "?";
    const PortTest::Reply reply = replies[0] == 'y'   ? kAccepted
                                  : replies[0] == 'n' ? kRefused
                                                      : kNone;
    replies.remove_prefix(1);
    if (test.OnReply(reply) == PortTest::Next::kDecided)
      return test.best() == PortTest::Side::kHost ? "host" : "own";
  }
}

TEST(PortTest, LeavesTheHostOnlyIfItRefusesWhileTheProgramListens) {
  constexpr auto kGuess = PortTest::Side::kHost;
  EXPECT_EQ(Decision(kGuess, "y", "y"), "host");
  EXPECT_EQ(Decision(kGuess, "nnnn", "nnyy"), "own");
  EXPECT_EQ(Decision(kGuess, "ny", "yy"), "host") << "it began to listen between two connections";
  EXPECT_EQ(Decision(kGuess, "nnny", "ynyy"), "host") << "it stopped for a moment";
  EXPECT_EQ(Decision(kGuess, "n-n-", "yyyy"), "host?");
  EXPECT_EQ(Decision(kGuess, "nnnn", "----"), "host?");
}

TEST(PortTest, LeavesTheOwnAddressOnlyWhileTheHostAccepts) {
  constexpr auto kGuess = PortTest::Side::kOwn;
  EXPECT_EQ(Decision(kGuess, "yy", "y"), "own");
  EXPECT_EQ(Decision(kGuess, "n-n", "-n-"), "own?");
  EXPECT_EQ(Decision(kGuess, "y", ""), "host?")
      << "a silent address takes longer than a program waits";
  EXPECT_EQ(Decision(kGuess, "yy", "-"), "host");
  EXPECT_EQ(Decision(kGuess, "yyy", "nn"), "host?");
  EXPECT_EQ(Decision(kGuess, "yyy", "nny"), "own") << "it was behind a proxy, and listened late";
}

}  // namespace
}  // namespace pharos::agent
