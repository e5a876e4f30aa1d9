#include "agent/pool/address_check.h"

#include <gtest/gtest.h>

namespace pharos::agent {
namespace {

constexpr AddressCheck::Round kSilentRound = {
    .was_confirmed = true, .has_server = true, .has_third_member = true};

TEST(AddressCheck, AnAddressIsUnreachableFromUnansweredPingsUntilAPacketArrives) {
  AddressCheck check;
  for (int round = 0; round <= AddressCheck::kRoundsMax; ++round) {
    EXPECT_FALSE(check.is_unreachable());
    EXPECT_TRUE(check.Next(kSilentRound));
  }
  EXPECT_TRUE(check.is_unreachable());
  EXPECT_TRUE(check.Next({.was_confirmed = true}));
  EXPECT_TRUE(check.is_unreachable()) << "also between two servers";
  EXPECT_FALSE(check.Next({.has_received = true, .was_confirmed = true}));
  EXPECT_FALSE(check.is_unreachable());
}

TEST(AddressCheck, SilenceWithAnotherExplanationStartsTheCountAgain) {
  using Round = AddressCheck::Round;
  for (bool Round::*const fact : {&Round::has_received, &Round::was_confirmed, &Round::has_server,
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

TEST(AddressCheck, StateIsExchangedSeveralTimesBeforeAnAddressIsUnreachable) {
  AddressCheck check;
  for (const bool exchanges : {false, true, true, true, false, false}) {
    check.Next(kSilentRound);
    EXPECT_EQ(check.should_exchange_state(), exchanges);
  }
}

}  // namespace
}  // namespace pharos::agent
