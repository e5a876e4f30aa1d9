#include "agent/local/state/registration.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

namespace pharos::agent {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;
using testing::Pair;
using testing::UnorderedElementsAre;

Config Alpha() {
  Config config;
  config.node_name = "alpha";
  config.advertise_addr = *IpAddress::Parse("10.0.0.5");
  return config;
}

ServiceDefinition Web(const std::string& id) {
  ServiceDefinition service;
  service.id = id;
  service.name = "web";
  return service;
}

TEST(ValidateRegistration, NamesWhatTheCatalogDoesNotTake) {
  Config config = Alpha();
  config.services = {Web("good"), Web("bad")};
  EXPECT_TRUE(ValidateRegistration(config).ok());
  config.services[1].tags.emplace_back(70'000, 'x');
  const absl::Status refused = ValidateRegistration(config);
  EXPECT_TRUE(absl::IsInvalidArgument(refused));
  EXPECT_THAT(std::string(refused.message()), testing::StartsWith("service \"bad\": "));
}

TEST(MakeNodeRegistration, DescribesTheNode) {
  Config config = Alpha();
  config.datacenter = "dc2";
  config.tagged_addresses = {{"lan", "10.0.0.5"}, {"wan", "203.0.113.5"}};
  config.node_meta = {{"rack", "r1"}};
  const catalog::v1::Register change = MakeNodeRegistration(config, "id-1");
  EXPECT_EQ(change.node().name(), "alpha");
  EXPECT_EQ(change.node().id(), "id-1");
  EXPECT_EQ(change.node().address(), "10.0.0.5");
  EXPECT_EQ(change.node().datacenter(), "dc2");
  EXPECT_THAT(change.node().tagged_addresses(),
              UnorderedElementsAre(Pair("lan", "10.0.0.5"), Pair("wan", "203.0.113.5")));
  EXPECT_THAT(change.node().meta(),
              UnorderedElementsAre(Pair("rack", "r1"), Pair("consul-network-segment", "")));
  EXPECT_THAT(change.services(), IsEmpty()) << "a client has none of its own";
  ASSERT_EQ(change.checks_size(), 1);
  EXPECT_EQ(change.checks(0).id(), "serfHealth");
  EXPECT_EQ(change.checks(0).status(), catalog::v1::HEALTH_STATUS_PASSING);
}

TEST(MakeNodeRegistration, ServersAreInstancesOfConsul) {
  Config config = Alpha();
  config.server = true;
  config.ports.server = 8300;
  const catalog::v1::Register change = MakeNodeRegistration(config, "id-1");
  ASSERT_EQ(change.services_size(), 1);
  EXPECT_EQ(change.services(0).id(), "consul");
  EXPECT_EQ(change.services(0).name(), "consul");
  EXPECT_EQ(change.services(0).port(), 8300U);

  config.ports.server = -1;
  EXPECT_EQ(MakeNodeRegistration(config, "id-1").services(0).port(), 0U) << "the port is off";
}

TEST(MakeServiceRecord, HasEverythingOfTheDefinition) {
  ServiceDefinition web = Web("web-1");
  web.tags = {"v1", "blue"};
  web.address = "10.0.0.7";
  web.port = 8080;
  web.meta = {{"version", "4"}};
  web.tagged_addresses = {{.tag = "wan", .address = "203.0.113.7", .port = 80}};
  web.weight_passing = 10;
  web.weight_warning = 2;
  web.enable_tag_override = true;
  const catalog::v1::Service made = MakeServiceRecord(web);
  EXPECT_EQ(made.id(), "web-1");
  EXPECT_EQ(made.name(), "web");
  EXPECT_THAT(made.tags(), ElementsAre("v1", "blue"));
  EXPECT_EQ(made.address(), "10.0.0.7");
  EXPECT_EQ(made.port(), 8080U);
  EXPECT_THAT(made.meta(), UnorderedElementsAre(Pair("version", "4")));
  EXPECT_EQ(made.tagged_addresses().at("wan").address(), "203.0.113.7");
  EXPECT_EQ(made.tagged_addresses().at("wan").port(), 80U);
  EXPECT_EQ(made.weights().passing(), 10U);
  EXPECT_EQ(made.weights().warning(), 2U);
  EXPECT_TRUE(made.enable_tag_override());
}

}  // namespace
}  // namespace pharos::agent
