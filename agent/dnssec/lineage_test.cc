#include "agent/dnssec/lineage.h"

#include <gtest/gtest.h>

#include "agent/dnssec/rollover.h"

namespace pharos::agent {
namespace {

constexpr absl::Time kKeysMadeAt = absl::FromUnixSeconds(1'800'000'000);

dnssec::v1::Keys FreshKeys() {
  dnssec::v1::Keys keys = NewDnssecKeys().value();
  keys.set_made_unix_ms(absl::ToUnixMillis(kKeysMadeAt));
  return keys;
}

dnssec::v1::Keys WithAnotherKeySigningKey(dnssec::v1::Keys keys) {
  for (const bool finish : {false, true}) {
    const Rotation step = {.key_signing_key = true, .finish = finish, .at_once = finish};
    EXPECT_TRUE(RotateKeys(step, kKeysMadeAt, keys).ok());
  }
  return keys;
}

Replacement VerdictOn(const dnssec::v1::Keys& held, const dnssec::v1::Keys& offered) {
  return JudgeKeys(LineageOf(held), LineageOf(offered), offered.replaces());
}

TEST(KeyLineage, OnlyLaterKeysOfTheSameOriginAreAccepted) {
  const dnssec::v1::Keys first = FreshKeys(), later = WithAnotherKeySigningKey(first);
  EXPECT_EQ(VerdictOn({}, first), Replacement::kAccepted);
  EXPECT_EQ(VerdictOn(first, later), Replacement::kAccepted);
  EXPECT_EQ(VerdictOn(later, first), Replacement::kOlder);
  EXPECT_EQ(VerdictOn(first, WithAnotherKeySigningKey(FreshKeys())), Replacement::kForeign);
  EXPECT_EQ(VerdictOn(first, {}), Replacement::kForeign);
}

TEST(KeyLineage, BeginsWithTheKeysOfAnEarlierVersion) {
  dnssec::v1::Keys old = FreshKeys();
  old.clear_origin();
  old.clear_version();
  EXPECT_EQ(VerdictOn(old, WithAnotherKeySigningKey(old)), Replacement::kAccepted);
  EXPECT_EQ(VerdictOn(WithAnotherKeySigningKey(old), old), Replacement::kOlder);
  EXPECT_EQ(VerdictOn(old, FreshKeys()), Replacement::kForeign);
}

TEST(KeyLineage, AConfirmationCoversOnlyTheKeysThatItNames) {
  const dnssec::v1::Keys first = FreshKeys(), later = WithAnotherKeySigningKey(first);
  dnssec::v1::Keys rebuilt = FreshKeys(), rolled_back = first;
  Supersede(LineageOf(first), rebuilt);
  EXPECT_EQ(VerdictOn(first, rebuilt), Replacement::kAccepted);
  EXPECT_EQ(VerdictOn(later, rebuilt), Replacement::kForeign);
  EXPECT_EQ(VerdictOn(FreshKeys(), rebuilt), Replacement::kForeign);
  Supersede(LineageOf(later), rolled_back);
  EXPECT_EQ(VerdictOn(later, rolled_back), Replacement::kAccepted);
  EXPECT_EQ(VerdictOn(rolled_back, later), Replacement::kOlder);
}

TEST(KeyLineage, ARestoreReplacesTrustedKeysOnlyIfAsked) {
  const dnssec::v1::Keys first = FreshKeys(), later = WithAnotherKeySigningKey(first);
  const dnssec::v1::Keys other = FreshKeys();
  const absl::Duration hour = absl::Hours(1);
  const struct {
    const char* shows;
    dnssec::v1::Keys current, saved;
    absl::Duration saved_after, restored_after;  // The first keys were made.
    bool is_confirmed, want;
  } kRows[] = {
      {"older", later, first, hour, 2 * hour, false, false},
      {"older, and asked for", later, first, hour, 2 * hour, true, true},
      {"newer", first, later, hour, 2 * hour, false, true},
      {"none", first, {}, -hour, hour, true, false},
      {"of a cluster that runs beside this one", first, other, hour, 2 * hour, false, false},
      {"the same, and asked for", first, other, hour, 2 * hour, true, true},
      {"of the cluster that this one has just replaced", first, other, -hour, hour, false, true},
      {"of a cluster that was replaced long ago", first, other, -hour, 25 * hour, false, false},
      {"of one whose successor has rotated", later, other, -hour, hour, false, false},
  };
  for (const auto& row : kRows) {
    const auto keys = KeysAfterRestore(row.current, row.saved, kKeysMadeAt + row.saved_after,
                                       row.is_confirmed, kKeysMadeAt + row.restored_after);
    ASSERT_EQ(keys.has_value(), row.want) << row.shows;
    if (!keys) continue;
    EXPECT_EQ(keys->zone_key(), row.saved.zone_key()) << row.shows;
    EXPECT_EQ(VerdictOn(row.current, *keys), Replacement::kAccepted) << row.shows;
  }
}

}  // namespace
}  // namespace pharos::agent
