#include "cluster/compat/entry_format.h"

#include <gmock/gmock.h>
#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include "cluster/raft/state/state_machine.h"

namespace pharos::cluster {
namespace {

log::v1::Entry EntryWithCommand(const std::string& text) {
  log::v1::Entry entry;
  EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, entry.add_commands())) << text;
  entry.mutable_commands(0)->set_time_unix_ms(7);
  return entry;
}

TEST(EntryFormat, EveryStoredFormIsReadAndALaterOneIsRefused) {
  const log::v1::Entry entry = EntryWithCommand("register { node { name: 'alpha' } }");
  std::string bytes = EncodeEntry(entry);
  ASSERT_EQ(bytes.substr(0, 4), std::string("PH\0\3", 4));
  for (const char form : {'\1', '\2', '\3', '\4'}) {
    bytes[3] = form;
    const absl::StatusOr<log::v1::Entry> decoded = DecodeEntry(AsOctets(bytes));
    ASSERT_TRUE(decoded.ok()) << decoded.status();
    EXPECT_EQ(decoded->SerializeAsString(), entry.SerializeAsString());
  }
  bytes[3] = '\5';
  EXPECT_TRUE(absl::IsFailedPrecondition(DecodeEntry(AsOctets(bytes)).status()));
}

TEST(EntryFormat, AClientGetsNoSecrets) {
  for (const char* text : {"acl { set_auth_method { name: 'a' config: 'hidden' } }",
                           "acl { set_token { login: true token { secret: 'hidden' } } }"}) {
    EXPECT_THAT(WithoutSecrets(EntryWithCommand(text)),
                testing::Optional(testing::Not(testing::HasSubstr("hidden"))))
        << text;
  }
}

TEST(EntryFormat, AClientHasTheServersTokensWithoutKnowingAuthMethods) {
  StateMachine server("dc1"), client("dc1");
  uint64_t index = 1;
  const auto tokens_after = [&](const std::string& text) {
    const log::v1::Entry entry = EntryWithCommand(text);
    KeyEffects effects;
    EXPECT_TRUE(server.Apply(++index, entry, effects).ok());
    const std::string sent = *WithoutSecrets(WithCatalogChanges(entry, effects));
    EXPECT_TRUE(client.Apply(index, *DecodeEntry(AsOctets(sent))).ok());
    std::vector<size_t> counts;
    for (StateMachine* each : {&server, &client}) {
      each->Publish();
      counts.push_back(
          Published<registry::Snapshot>::ReadGuard(each->published())->acl().token_count());
    }
    return counts;
  };
  const std::string login =
      "acl { set_token { create: true login: true token { accessor_id: 'a' secret: 's' "
      "auth_method: 'm' } } }";
  // One is the anonymous token.
  EXPECT_THAT(tokens_after(login), testing::Each(1U));
  EXPECT_THAT(tokens_after("acl { set_auth_method { name: 'm' } }"), testing::Each(1U));
  EXPECT_THAT(tokens_after(login), testing::Each(2U));
  EXPECT_THAT(tokens_after("acl { delete_auth_method { id: 'm' } }"), testing::Each(1U));
}

}  // namespace
}  // namespace pharos::cluster
