#include "net/tls/session_tickets.h"

#include <gtest/gtest.h>

namespace pharos {
namespace {

TEST(TicketKeys, RotateAndAreAcceptedForOneMorePeriod) {
  TicketKeys keys;
  const MonotonicTime start = MonotonicTime::Now();
  const TicketKey first = keys.Current(start);
  EXPECT_EQ(keys.Current(start + kTicketKeyRotation / 2).name, first.name);

  const TicketKey second = keys.Current(start + kTicketKeyRotation);
  EXPECT_NE(second.name, first.name);
  EXPECT_NE(second.cipher_key, first.cipher_key);
  EXPECT_NE(second.mac_key, first.mac_key);
  EXPECT_EQ(keys.Find(first.name, start + kTicketKeyRotation).value_or(second).cipher_key,
            first.cipher_key);
  EXPECT_FALSE(keys.Find(first.name, start + 2 * kTicketKeyRotation));
  EXPECT_TRUE(keys.Find(second.name, start + 2 * kTicketKeyRotation));
}

TEST(TicketKeys, AKeyThatWasNeverCreatedIsNotFound) {
  const TicketKeys keys;
  EXPECT_FALSE(keys.Find(TicketKey().name, MonotonicTime::Now()));
}

}  // namespace
}  // namespace pharos
