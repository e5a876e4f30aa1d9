#include "cli/chart/secrets.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "net/tls/certificate_authority.h"
#include "net/tls/certificate_info.h"

namespace pharos::agent::chart {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

SecretOptions OptionsFor(const std::string& zone) {
  return {.zone = zone, .default_policy = "deny"};
}

absl::StatusOr<SecretData> Complete(const SecretData& root,
                                    const std::string& zone = "dc1.consul") {
  return CompleteRoot(root, {"main", "infra"}, OptionsFor(zone));
}

TEST(ChartSecrets, ACompleteRootStaysAsItIs) {
  const SecretData root = *Complete({});
  EXPECT_EQ(*Complete(root), root);
  EXPECT_NE(Complete({})->at("gossip-key"), root.at("gossip-key"));
  EXPECT_TRUE(CanBeServer(root.at("server.pem"), "main-api.infra.svc"));
  EXPECT_FALSE(CanBeServer(root.at("client.pem"), "server.dc1.consul"));
}

TEST(ChartSecrets, OnlyWhatIsMissingIsGenerated) {
  SecretData before = *Complete({});
  before.erase("client.pem");
  before["dns-token"] = "";
  const SecretData after = *Complete(before);
  for (const auto& [key, text] : after) {
    EXPECT_EQ(text != before[key], key.starts_with("client") || key == "dns-token") << key;
  }
}

TEST(ChartSecrets, ANewAuthoritySignsNewCertificates) {
  SecretData before = *Complete({});
  before.erase("ca.pem");
  EXPECT_NE(Complete(before)->at("server.pem"), before["server.pem"]);
}

TEST(ChartSecrets, AReplacedAuthoritySignsNewCertificatesAndAnAddedOneDoesNot) {
  SecretData root = *Complete({});
  const SecretData other = *Complete({});
  root["ca.pem"] = other.at("ca.pem") + root["ca.pem"];
  root["ca-key.pem"] = other.at("ca-key.pem");
  EXPECT_EQ(*Complete(root), root);
  root["ca.pem"] = other.at("ca.pem");
  for (const char* key : {"server.pem", "client.pem"})
    EXPECT_TRUE(LeadsTo(Complete(root)->at(key), root["ca.pem"]));
}

TEST(ChartSecrets, TheKeyOfTheAuthorityIsNeededOnlyToSign) {
  SecretData root = *Complete({});
  root.erase("ca-key.pem");
  EXPECT_EQ(*Complete(root), root);
  root.erase("server.pem");
  EXPECT_TRUE(absl::IsFailedPrecondition(Complete(root).status()));
}

TEST(ChartSecrets, AnotherZoneIsRefused) {
  EXPECT_THAT(Complete(*Complete({}), "east.consul").status().ToString(),
              HasSubstr("expected dc1.consul"));
}

TEST(ChartSecrets, OnlyServersGetTheManagementTokenAndTheirKey) {
  const SecretData root = *Complete({});
  for (const auto& [component, data] : DeriveSecrets(root, OptionsFor("dc1.consul"))) {
    for (const auto& [key, text] : data) {
      EXPECT_THAT(text, Not(HasSubstr(root.at("ca-key.pem"))));
      if (component == "server") continue;
      EXPECT_THAT(text, Not(HasSubstr(root.at("management-token"))));
      EXPECT_THAT(text, Not(HasSubstr(root.at("server-key.pem"))));
    }
  }
}

}  // namespace
}  // namespace pharos::agent::chart
