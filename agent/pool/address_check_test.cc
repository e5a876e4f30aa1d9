#include "agent/pool/address_check.h"

#include <gtest/gtest.h>

namespace pharos::agent {
namespace {

constexpr AddressCheck::Round kSilentRound = {
    .servers = 3, .confirmations = 3, .has_server = true, .has_third_member = true};

TEST(AddressCheck, AnAddressIsUnreachableFromUnansweredPingsUntilAPacketArrives) {
  AddressCheck check;
  for (int round = 0; round <= AddressCheck::kRoundsMax; ++round) {
    EXPECT_FALSE(check.is_unreachable());
    EXPECT_TRUE(check.Next(kSilentRound));
  }
  EXPECT_TRUE(check.is_unreachable());
  EXPECT_TRUE(check.Next({}));
  EXPECT_TRUE(check.is_unreachable()) << "also between two servers, or after their replacement";
  EXPECT_FALSE(check.Next({.has_received = true}));
  EXPECT_FALSE(check.is_unreachable());
}

TEST(AddressCheck, SilenceWithAnotherExplanationStartsTheCountAgain) {
  using Round = AddressCheck::Round;
  for (bool Round::*const fact : {&Round::has_received, &Round::has_server,
                                  &Round::has_third_member, &Round::has_other_key}) {
    Round explained = kSilentRound;
    explained.*fact = !(explained.*fact);
    AddressCheck check;
    for (int round = 1; round < 20; ++round) {
      check.Next(round % (AddressCheck::kRoundsMax + 1) == 0 ? explained : kSilentRound);
      EXPECT_FALSE(check.is_unreachable());
    }
  }
}

TEST(AddressCheck, SilenceCountsOnlyIfMostServersHaveReachedTheAddress) {
  const struct {
    const char* shows;
    int servers, confirmations;
    bool is_unreachable;
  } kRows[] = {{"behind NAT", 3, 0, false},
               {"only the server at its site", 3, 1, false},
               {"half of the servers", 4, 2, false},
               {"most servers", 3, 2, true},
               {"the only server", 1, 1, true}};
  for (const auto& row : kRows) {
    AddressCheck::Round round = kSilentRound;
    round.servers = row.servers;
    round.confirmations = row.confirmations;
    AddressCheck check;
    for (int i = 0; i <= AddressCheck::kRoundsMax; ++i) check.Next(round);
    EXPECT_EQ(check.is_unreachable(), row.is_unreachable) << row.shows;
  }
}

TEST(AddressCheck, StateIsExchangedSeveralTimesBeforeAnAddressIsUnreachable) {
  AddressCheck check;
  for (const bool exchanges : {false, true, true, true, false, false}) {
    check.Next(kSilentRound);
    EXPECT_EQ(check.should_exchange_state(), exchanges);
  }
}

}  // namespace
}  // namespace pharos::agent
