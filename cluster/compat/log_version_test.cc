#include "cluster/compat/log_version.h"

#include <gmock/gmock.h>
#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include "absl/strings/str_format.h"
#include "cluster/raft/state_machine.h"

namespace pharos::cluster {
namespace {

log::v1::Entry EntryWithCommand(const std::string& text) {
  log::v1::Entry entry;
  EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, entry.add_commands())) << text;
  entry.mutable_commands(0)->set_time_unix_ms(7);
  return entry;
}

TEST(LogVersionTest, OlderServersGetNoDetailsAndRefuseFeatures) {
  const std::string long_tag =
      absl::StrFormat("register { services { tags: '%s' } }", std::string(513, 'a'));
  const struct {
    std::string command;
    uint32_t version, without_details;
  } cases[] = {
      {"register { services { name: 'web' proxy_destination: 'db' } }", 1, 1},
      {"batch { commands { register { services { proxy: '{}' } } } }", 4, 1},
      {"set_prepared_query { query { service { failover { as_targets: true } } } }", 4, 1},
      {"set_ingress_gateway { tls_enabled: true }", 4, 1},
      {"acl { set_token { token { expires_utc_offset_s: 3600 } } }", 4, 2},
      {"register { services { ports { name: 'http' } } }", 4, 4},
      {long_tag, 4, 4},
      {"acl { set_token { login: true token { auth_method: 'a' } } }", 4, 4},
      {"acl { set_auth_method { name: 'a' config: 'secret' } }", 4, 4},
      {"acl { delete_binding_rule {} }", 4, 4},
      {"acl { set_policy { policy { name: 'a/b' } } }", 4, 4},
      {"acl { set_role { role { grants { policies: 'name:builtin/global-read-only' } } } }", 4, 4},
  };
  for (const auto& [text, version, without_details] : cases) {
    SCOPED_TRACE(text);
    const log::v1::Entry entry = EntryWithCommand(text);
    EXPECT_EQ(LogVersionOf(entry), version);
    EXPECT_EQ(MayContainNewEntry(EncodeEntry(entry)), version == 4);
    catalog::v1::Command command = entry.commands(0);
    DropNewDetails(command);
    EXPECT_EQ(LogVersionOf(command), without_details);

    const std::string for_clients = WithoutSecrets(entry).value_or(EncodeEntry(entry));
    EXPECT_THAT(for_clients, testing::Not(testing::HasSubstr("secret")));
    std::string older = for_clients;
    ASSERT_TRUE(RewriteEntryForOlder(older, kKeysLogVersion).ok());
    EXPECT_FALSE(MayContainNewEntry(older));
    EXPECT_THAT(older, testing::Not(testing::AnyOf(testing::HasSubstr("a/b"),
                                                   testing::HasSubstr("builtin/"),
                                                   testing::HasSubstr("aaaaaaaaaa"))));
    EXPECT_EQ(FingerprintOf(5, *DecodeEntry(AsOctets(older))), FingerprintOf(5, entry));
  }
}

TEST(LogVersionTest, AClientHasTheServersTokensWithoutKnowingAuthMethods) {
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
