#include "dns/wire/tsig.h"

#include <gtest/gtest.h>

#include "base/text/hex.h"
#include "dns/wire/types.h"

namespace pharos::dns {
namespace {

const absl::Time kNow = absl::FromUnixSeconds(1'700'000'000);

TsigKey Key(std::string_view text) { return *TsigKey::Parse(text); }

std::vector<uint8_t> UnsignedMessage() {
  const std::string octets = BytesOfHex(
      "4a5d01000001000000000000"
      "06636f6e73756c0000fc0001");
  return {octets.begin(), octets.end()};
}

TsigError Check(const TsigKey& key, const std::vector<uint8_t>& message, absl::Time now = kNow) {
  const FoundTsig found = FindTsig(message);
  if (!found.record) return TsigError::kBadKey;
  return TsigContext(key).Check(message, *found.record, now);
}

TEST(Tsig, ReadsKeysAsDigDoes) {
  const TsigKey key = Key("hmac-sha512:Xfr.Example:c2VjcmV0");
  EXPECT_EQ(key.name.ToText(), "xfr.example.");
  EXPECT_EQ(key.algorithm, "hmac-sha512");
  EXPECT_EQ(key.secret, "secret");
  EXPECT_EQ(Key("xfr:c2VjcmV0").algorithm, "hmac-sha256");
  for (const std::string bad :
       {"xfr", "hmac-md4:xfr:c2VjcmV0", ":c2VjcmV0", "xfr:c2Vj*mV0", "xfr:"}) {
    const absl::Status status = TsigKey::Parse(bad).status();
    EXPECT_EQ(status.code(), absl::StatusCode::kInvalidArgument) << bad;
    EXPECT_EQ(status.message().find("c2Vj"), absl::string_view::npos) << "a secret ends up in logs";
  }
}

TEST(Tsig, AcceptsWhatItSignedAndNothingElse) {
  for (const char* algorithm :
       {"hmac-sha1", "hmac-sha224", "hmac-sha256", "hmac-sha384", "hmac-sha512"}) {
    const TsigKey key = Key(std::string(algorithm) + ":xfr:c2VjcmV0");
    std::vector<uint8_t> message = UnsignedMessage();
    const size_t before = message.size();
    TsigContext(key).Sign(message, kNow);
    EXPECT_LE(message.size() - before, TsigOctets(key));
    EXPECT_EQ(Check(key, message), TsigError::kNone) << algorithm;
    EXPECT_EQ(Check(key, message, kNow + absl::Seconds(300)), TsigError::kNone);
    EXPECT_EQ(Check(key, message, kNow + absl::Seconds(301)), TsigError::kBadTime);
    EXPECT_EQ(Check(key, message, kNow - absl::Seconds(301)), TsigError::kBadTime);
    EXPECT_EQ(Check(Key(std::string(algorithm) + ":xfr:b3RoZXI="), message),
              TsigError::kBadSignature);
    EXPECT_EQ(Check(Key(std::string(algorithm) + ":other:c2VjcmV0"), message), TsigError::kBadKey);
    std::vector<uint8_t> changed = message;
    changed[14] ^= 1;
    EXPECT_EQ(Check(key, changed), TsigError::kBadSignature);
  }
}

// A reply is good only for the question it answers (RFC 8945 section 5.3).
TEST(Tsig, AReplyIsBoundToItsQuestion) {
  const TsigKey key = Key("xfr:c2VjcmV0");
  std::vector<uint8_t> question = UnsignedMessage(), other = UnsignedMessage();
  TsigContext client(key), stranger(key), server(key);
  client.Sign(question, kNow);
  stranger.Sign(other, kNow + absl::Seconds(1));
  ASSERT_EQ(server.Check(question, *FindTsig(question).record, kNow), TsigError::kNone);
  std::vector<uint8_t> reply = UnsignedMessage();
  server.Sign(reply, kNow);
  EXPECT_EQ(client.Check(reply, *FindTsig(reply).record, kNow), TsigError::kNone);
  EXPECT_EQ(stranger.Check(reply, *FindTsig(reply).record, kNow), TsigError::kBadSignature);
}

TEST(Tsig, FindsTheRecordOnlyWhereItMayBe) {
  std::vector<uint8_t> message = UnsignedMessage();
  EXPECT_FALSE(FindTsig(message).malformed);
  EXPECT_FALSE(FindTsig(message).record);
  TsigContext(Key("xfr:c2VjcmV0")).Sign(message, kNow);
  EXPECT_TRUE(FindTsig(message).record);
  for (size_t octets = 0; octets < message.size(); ++octets) {
    const FoundTsig found = FindTsig(Octets(message).first(octets));
    EXPECT_TRUE(found.malformed && !found.record) << octets;
  }
  // As if it were in the authority section.
  std::swap(message[9], message[11]);
  EXPECT_TRUE(FindTsig(message).malformed);
}

}  // namespace
}  // namespace pharos::dns
