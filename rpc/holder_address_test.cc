#include "rpc/holder_address.h"

#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include <map>
#include <string>

#include "net/grpc/peer_address.h"
#include "rpc/validate.h"

namespace pharos::rpc {
namespace {

discovery::v1::HoldRequest ParseHoldRequest(const std::string& text) {
  discovery::v1::HoldRequest request;
  EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &request)) << text;
  return request;
}

void ExpectApplied(const std::map<std::string, std::string>& held, const std::string& given,
                   const std::string& expected) {
  discovery::v1::HoldRequest request = ParseHoldRequest(given);
  ApplyHolderAddress("10.0.0.9", held, request);
  EXPECT_EQ(request.ShortDebugString(), ParseHoldRequest(expected).ShortDebugString());
}

TEST(HolderAddress, IsOnlyADefault) {
  ExpectApplied({},
                R"(open { instances { service: "a" } instances { service: "b" id: "b1" }
                          instances { service: "c" address: "nat.example" } })",
                R"(open { instances { service: "a" id: "a@10.0.0.9" address: "10.0.0.9" }
                          instances { service: "b" id: "b1" address: "10.0.0.9" }
                          instances { service: "c" id: "c" address: "nat.example" } })");
}

TEST(HolderAddress, RequestsMayUseTheServicesName) {
  const std::map<std::string, std::string> held = {{"a@10.0.0.9", "a"}};
  ExpectApplied(held, R"(health { id: "A" })", R"(health { id: "A@10.0.0.9" })");
  ExpectApplied(held, R"(deregister { id: "a" })", R"(deregister { id: "a@10.0.0.9" })");
  ExpectApplied(held, R"(deregister { id: "b" })", R"(deregister { id: "b" })");
}

TEST(HolderAddress, AnInstanceKeepsItsIdWhenItsAddressChanges) {
  ExpectApplied({{"a@10.0.0.9", "a"}}, R"(register { instance { service: "a" address: "x" } })",
                R"(register { instance { service: "a" id: "a@10.0.0.9" address: "x" } })");
  ExpectApplied({{"a", "a"}}, R"(register { instance { service: "a" } })",
                R"(register { instance { service: "a" id: "a" address: "10.0.0.9" } })");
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
}

}  // namespace
}  // namespace pharos::rpc
