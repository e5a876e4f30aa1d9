#include "agent/dnssec/grant.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "agent/dnssec/rollover.h"

namespace pharos::agent {
namespace {

constexpr absl::Time kGrantTime = absl::FromUnixSeconds(1'800'000'000);
constexpr absl::Duration kGrantValidity = absl::Hours(720);

dnssec::v1::Signer SignerFor(const std::vector<std::string>& zones) {
  dnssec::v1::Signer signer;
  signer.set_node("a");
  signer.mutable_zones()->Add(zones.begin(), zones.end());
  return signer;
}

TEST(Grant, HasNoPrivateKeyButTheActiveZoneKey) {
  dnssec::v1::Keys keys = NewDnssecKeys().value();
  ASSERT_TRUE(RotateKeys({}, kGrantTime, keys).ok());
  ASSERT_TRUE(RotateKeys({.key_signing_key = true}, kGrantTime, keys).ok());
  const auto grant = MakeGrant(keys, SignerFor({"consul.", "b.test."}), kGrantValidity, kGrantTime);
  ASSERT_TRUE(grant.ok()) << grant.status();
  for (const std::string& secret :
       {keys.key_signing_keys(0), keys.key_signing_keys(1), keys.next_zone_key()}) {
    EXPECT_EQ(grant->SerializeAsString().find(secret), std::string::npos);
  }
  const absl::StatusOr<dns::SigningKeys> read = ReadGrant(*grant);
  ASSERT_TRUE(read.ok()) << read.status();
  EXPECT_EQ(read->zone_key.value().Serialize(), keys.zone_key());
  EXPECT_EQ(read->dnskeys.size(), 4);
  ASSERT_EQ(read->signatures.size(), 2);
  EXPECT_EQ(read->signatures[1].zone.ToText(), "b.test.");
  EXPECT_EQ(read->signatures[1].rrsigs.size(), 2);
  EXPECT_EQ(read->expires, kGrantTime + kGrantValidity);

  dnssec::v1::Grant damaged = *grant;
  damaged.clear_dnskeys();
  EXPECT_FALSE(ReadGrant(damaged).ok());
}

TEST(Grant, IsRenewedDailyAndAfterChanges) {
  dnssec::v1::Keys keys;
  keys.set_generation(7);
  const struct {
    const char* shows;
    uint64_t generation;
    absl::Duration age, granted_for, validity;
    bool want;
  } kRows[] = {
      {"current", 7, absl::Hours(23), kGrantValidity, kGrantValidity, false},
      {"a day old", 7, absl::Hours(24), kGrantValidity, kGrantValidity, true},
      {"other keys", 9, absl::Hours(1), kGrantValidity, kGrantValidity, true},
      {"a quarter of a short validity", 7, absl::Hours(1), absl::Hours(4), absl::Hours(4), true},
      {"another validity", 7, absl::Hours(1), kGrantValidity, absl::Hours(48), true},
      {"a server's clock is a little behind", 7, -absl::Minutes(1), kGrantValidity, kGrantValidity,
       false},
      {"the clock was set back", 7, -absl::Hours(2), kGrantValidity, kGrantValidity, true},
  };
  for (const auto& row : kRows) {
    dnssec::v1::GrantRequest request;
    request.set_issued_unix_s(absl::ToUnixSeconds(kGrantTime));
    request.mutable_signer()->set_generation(row.generation);
    request.mutable_signer()->set_expires_unix_s(absl::ToUnixSeconds(kGrantTime + row.granted_for));
    EXPECT_EQ(NeedsGrant(request, keys, row.validity, kGrantTime + row.age), row.want) << row.shows;
  }
}

dnssec::v1::Grant GrantOf(const dnssec::v1::Keys& keys, absl::Duration server_ahead = {}) {
  return MakeGrant(keys, SignerFor({"consul."}), kGrantValidity, kGrantTime + server_ahead).value();
}

TEST(Grant, ThatIsValidIsNotReplacedBecauseOfAWrongClock) {
  const dnssec::v1::Keys keys = NewDnssecKeys().value();
  const auto accepts = [&keys](absl::Duration server_ahead, absl::Duration later = {}) {
    return AcceptGrant(GrantOf(keys), GrantOf(keys, server_ahead), kGrantTime + later).ok();
  };
  EXPECT_TRUE(accepts(absl::Hours(48))) << "it is backdated by more";
  EXPECT_FALSE(accepts(absl::Hours(8 * 24))) << "not yet valid";
  EXPECT_FALSE(accepts(-absl::Hours(2))) << "it ends sooner";
  EXPECT_TRUE(accepts(absl::Hours(24), absl::Hours(26))) << "the agent's clock is ahead";
  EXPECT_TRUE(accepts(absl::Hours(90 * 24), kGrantValidity)) << "the held one has expired";
  EXPECT_TRUE(AcceptGrant({}, GrantOf(keys, absl::Hours(8 * 24)), kGrantTime).ok());
}

TEST(Grant, ThatWasStoredWithoutALineageIsJudgedByItsKeySigningKeys) {
  dnssec::v1::Keys keys = NewDnssecKeys().value();
  dnssec::v1::Grant stored = GrantOf(keys);
  stored.clear_origin();
  stored.clear_version();
  ASSERT_TRUE(RotateKeys({}, kGrantTime, keys).ok());
  const auto next = AcceptGrant(stored, GrantOf(keys), kGrantTime);
  ASSERT_TRUE(next.ok()) << next.status();
  EXPECT_FALSE(AcceptGrant(*next, stored, kGrantTime).ok());
  EXPECT_FALSE(AcceptGrant(stored, GrantOf(NewDnssecKeys().value()), kGrantTime).ok());
}

TEST(Grant, IsForAtMostTwoWellFormedZones) {
  EXPECT_TRUE(ValidateSigner(SignerFor({"consul.", "b.test."})).ok());
  EXPECT_FALSE(ValidateSigner(SignerFor({"a.", "b.", "c."})).ok());
  EXPECT_FALSE(ValidateSigner(SignerFor({"Consul."})).ok());
  EXPECT_FALSE(ValidateSigner(SignerFor({"a..b."})).ok());
  EXPECT_FALSE(ValidateSigner({}).ok());
}

}  // namespace
}  // namespace pharos::agent
