#include "rpc/requests/holder_names.h"

#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <sstream>
#include <string>
#include <vector>

#include "net/grpc/peer_address.h"
#include "proto/container_id.h"
#include "rpc/requests/validate.h"

namespace pharos::rpc {
namespace {

discovery::v1::HoldRequest ParseHoldRequest(const std::string& text) {
  discovery::v1::HoldRequest request;
  EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &request)) << text;
  return request;
}

using Kind = HolderPlace::Kind;

void ExpectTranslated(HolderNames& names, const std::string& given, const std::string& expected) {
  discovery::v1::HoldRequest request = ParseHoldRequest(given);
  names.Translate(request);
  names.OnAnswer(true);
  EXPECT_EQ(request.ShortDebugString(), ParseHoldRequest(expected).ShortDebugString());
}

ChosenId IdFor(const HolderPlace& place, const std::string& fields = "") {
  const auto request =
      ParseHoldRequest("register { instance { service: 'web' port: 80 " + fields + " } }");
  return ChooseId(request.register_().instance(), place);
}

TEST(DefaultId, DependsOnlyOnWhereTheProgramRuns) {
  const HolderPlace host = {}, bridge = {Kind::kBridge, "172.17.0.2", ""},
                    remote = {Kind::kBridge, "172.17.0.2", "10.7.0.2"},
                    machine = {Kind::kMachine, "10.0.0.9"};
  EXPECT_EQ(IdFor(host).id, "web");
  EXPECT_EQ(IdFor(bridge).id, "web@172.17.0.2:80");
  EXPECT_EQ(IdFor(remote).id, "web@10.7.0.2:80@172.17.0.2");
  EXPECT_EQ(IdFor(machine).id, "web@10.0.0.9");
  for (HolderPlace place : {host, bridge, remote, machine}) {
    place.container = "0123456789ab";
    EXPECT_EQ(IdFor(place).id, place.kind == Kind::kAgentsHost ? "web" : "web@0123456789ab");
    EXPECT_EQ(IdFor(place, "address: 'nat.example'").id, "web");
    EXPECT_EQ(IdFor(place, "id: 'web@blue'").id, "web@blue");
    EXPECT_EQ(IdFor(place, "id: 'web@10.7.0.1:80@172.17.0.2'").id, "web@10.7.0.1:80@0123456789ab");
  }
  const HolderPlace visitor = {.container = "0123456789ab", .is_fallback = true};
  EXPECT_EQ(IdFor(visitor, "id: 'web@10.7.0.1' address: '10.7.0.1'").id, "web@0123456789ab");
}

TEST(DefaultId, TheServicesNameMeansOnlyAContainerOfThisHost) {
  const auto has_plain = [](const HolderPlace& place) {
    const std::vector<std::string> aliases = IdFor(place).aliases;
    return std::ranges::count(aliases, "web") == 1;
  };
  EXPECT_TRUE(has_plain({Kind::kBridge, "172.17.0.2", ""}));
  EXPECT_FALSE(has_plain({Kind::kBridge, "172.17.0.2", "10.7.0.2"}));
}

TEST(ContainerId, IsInThePathOfTheHostnameFile) {
  const std::string outer(64, 'a'), inner(64, '1');
  const auto find = [](const std::string& root, const std::string& target) {
    std::istringstream mounts("25 1 8:1 / / rw - ext4 /dev/sda1 rw\n26 25 8:1 " + root + " " +
                              target + " rw,relatime - ext4 /dev/sda1 rw\n");
    return FindContainerId(mounts);
  };
  EXPECT_EQ(find("/var/lib/docker/containers/" + outer + "/hostname", "/etc/hostname"), outer);
  EXPECT_EQ(find("/volumes/" + outer + "/overlay-containers/" + inner + "/userdata/hostname",
                 "/etc/hostname"),
            inner);
  EXPECT_EQ(find("/containers/" + outer + "/hosts", "/etc/hosts"), "");
  EXPECT_EQ(find("/etc/hostname", "/etc/hostname"), "");
}

TEST(HolderNames, DefaultsApplyOnlyWhereTheProgramHasSetNothing) {
  HolderNames names({Kind::kMachine, "10.0.0.9"});
  ExpectTranslated(names,
                   R"(open { instances { service: "a" } instances { service: "b" id: "b1" }
                             instances { service: "c" address: "nat.example" } })",
                   R"(open { instances { service: "a" id: "a@10.0.0.9" address: "10.0.0.9" }
                             instances { service: "b" id: "b1" address: "10.0.0.9" }
                             instances { service: "c" id: "c" address: "nat.example" } })");
  // An instance keeps its ID when its address changes.
  ExpectTranslated(names, R"(register { instance { service: "a" address: "x" } })",
                   R"(register { instance { service: "a" id: "a@10.0.0.9" address: "x" } })");
  ExpectTranslated(names, R"(register { instance { service: "c" } })",
                   R"(register { instance { service: "c" id: "c" address: "10.0.0.9" } })");
  // Requests may use either name.
  ExpectTranslated(names, R"(health { id: "A" })", R"(health { id: "a@10.0.0.9" })");
  ExpectTranslated(names, R"(health { id: "a@10.0.0.9" })", R"(health { id: "a@10.0.0.9" })");
  ExpectTranslated(names, R"(deregister { id: "a" })", R"(deregister { id: "a@10.0.0.9" })");
  ExpectTranslated(names, R"(deregister { id: "a" })", R"(deregister { id: "a" })");
}

TEST(HolderNames, CarriesEachDrainUnderANameThatEveryAgentKnows) {
  HolderNames names({.is_fallback = true});
  auto request = ParseHoldRequest(R"(open {
      instances { service: "a" id: "a@10.0.0.9" address: "nat.example" }
      instances { service: "b" id: "b@10.0.0.1" address: "10.0.0.1" }
      instances { service: "b" id: "b@10.0.0.2" address: "10.0.0.2" }
      maintenance { instances { id: "a" reason: "disk" } instances { id: "b@10.0.0.2" reason: "fan" }
                    instances { id: "later" reason: "cable" } } })");
  const FactsByKey facts = names.Translate(request);
  names.OnAnswer(true);
  discovery::v1::MaintenanceState state;
  for (const auto& [key, each] : facts) {
    EXPECT_EQ(each.maintenance.has_value(), key != "b@10.0.0.1") << key;
    if (!each.maintenance) continue;
    (*state.add_instances() = *each.maintenance).set_id(key);
  }
  names.OnReport(state);
  EXPECT_EQ(names.TakeReport().value_or(state).DebugString(),
            request.open().maintenance().DebugString());
  names.OnReport(state);
  EXPECT_FALSE(names.TakeReport()) << "it is no news";
}

TEST(HolderAddress, OfAPeer) {
  EXPECT_EQ(net::PeerAddress("ipv4:10.0.0.9:4711"), IpAddress::Parse("10.0.0.9"));
  EXPECT_EQ(net::PeerAddress("ipv6:%5Bfd00::9%5D:4711"), IpAddress::Parse("fd00::9"));
  EXPECT_EQ(net::PeerAddress("unix:/run/pharos.sock"), std::nullopt);
}

TEST(HolderAddress, MustBeAnIpAddress) {
  EXPECT_TRUE(Validate(ParseHoldRequest(R"(open { holder_address: "fe80::1%eth0" })")).ok());
  EXPECT_FALSE(Validate(ParseHoldRequest(R"(open { holder_address: "0.0.0.0" })")).ok());
  EXPECT_FALSE(Validate(ParseHoldRequest(R"(open { holder_address: "web.example" })")).ok());
  EXPECT_FALSE(Validate(ParseHoldRequest(R"(open { container_id: "web.example.com" })")).ok());
}

}  // namespace
}  // namespace pharos::rpc
