#include "agent/local/leases/host_networks.h"

#include <gtest/gtest.h>

#include <string>

namespace pharos::agent {
namespace {

class HostNetworksTest : public testing::Test {
 protected:
  void Add(const std::string& name, const std::string& kind, const std::string& address,
           const std::string& port_kind = "veth") {
    const int index = static_cast<int>(links_.size()) + 1;
    const Cidr network = Cidr::Parse(address).value_or(Cidr());
    interfaces_.push_back(
        {.name = name, .address = network.address(), .prefix_bits = network.bits()});
    links_.push_back({.index = index, .name = name, .kind = kind});
    if (kind == "bridge") links_.push_back({.kind = port_kind, .master_index = index});
  }
  // By default, the connection comes from the program's own address.
  rpc::HolderPlace Place(const std::string& own, const std::string& peer = "") const {
    discovery::v1::HoldOpen open = open_;
    open.set_holder_address(own);
    return HostNetworks(options_, interfaces_, links_)
        .Locate(open, IpAddress::Parse(peer.empty() ? own : peer))
        .place;
  }
  std::string Host(const std::string& own, const std::string& peer = "") const {
    const std::string guess = Place(own, peer).guess();
    return guess.empty() ? "node" : guess;
  }

  discovery::v1::HoldOpen open_;
  HostNetworks::Options options_ = {.node = IpAddress::V4({10, 7, 0, 1})};
  InterfaceList interfaces_;
  std::vector<dns::Link> links_;
};

TEST_F(HostNetworksTest, AContainerCountsAsItsHost) {
  Add("eth0", "", "10.7.0.1/24");
  Add("docker0", "bridge", "172.17.0.1/16");
  Add("shop", "bridge", "fd00:5::1/64");
  EXPECT_EQ(Host("172.17.3.2"), "node");
  EXPECT_EQ(Host("172.17.0.2", "a Unix socket"), "node");
  EXPECT_EQ(Host("fd00:5::2"), "node");
  EXPECT_EQ(Host("10.0.2.100", "10.7.0.1"), "node");
  EXPECT_EQ(Host("172.17.0.2", "10.7.0.2"), "10.7.0.2");
  EXPECT_EQ(Host("10.89.3.2", "10.7.0.2"), "10.7.0.2");
  options_.uses_container_addresses = true;
  EXPECT_EQ(Host("172.17.0.2"), "172.17.0.2");
  EXPECT_EQ(Host("172.17.0.2", "10.7.0.2"), "172.17.0.2");
  EXPECT_EQ(Host("172.17.0.1"), "node");
}

TEST_F(HostNetworksTest, MachinesAndPodsOnABridgeKeepTheirAddresses) {
  Add("br0", "bridge", "10.7.0.1/24");
  Add("br0", "bridge", "fd00:7::1/64");
  Add("br1", "bridge", "172.20.0.1/24", "");
  Add("virbr0", "bridge", "192.168.122.1/24", "tun");
  Add("cni0", "bridge", "10.88.0.1/16");
  for (const char* own : {"10.7.0.2", "fd00:7::2", "172.20.0.2", "192.168.122.2", "10.88.0.2"})
    EXPECT_EQ(Host(own), own);
  Add("pods", "bridge", "10.244.1.1/24");
  options_.is_in_pod = true;
  EXPECT_EQ(Host("10.244.1.2"), "10.244.1.2");
}

TEST_F(HostNetworksTest, ARemoteContainerIsNotTestedAtALocalOnesAddress) {
  Add("docker0", "bridge", "172.17.0.1/16");
  EXPECT_TRUE(Place("172.17.0.2", "10.7.0.2").is_own_ambiguous);
  EXPECT_FALSE(Place("172.17.0.2").is_own_ambiguous);
}

TEST_F(HostNetworksTest, TheNodesAddressIdentifiesAMachineUnlessAllHaveIt) {
  open_.add_machine_addresses("10.7.0.1");
  EXPECT_EQ(Host("10.8.0.2"), "node");
  options_.node = IpAddress::V4({172, 17, 0, 1});
  open_.add_machine_addresses("172.17.0.1");
  EXPECT_EQ(Host("10.8.0.2"), "10.8.0.2");
}

TEST_F(HostNetworksTest, AMachineWithAnAddressOfTheAgentIsNotItsHost) {
  Add("eth0", "", "10.7.0.1/24");
  open_.add_machine_addresses("10.7.0.1");
  EXPECT_EQ(Host("10.8.0.2"), "10.8.0.2");
}

TEST_F(HostNetworksTest, ARemoteContainerInAnyPoolIsTestedAtItsHost) {
  EXPECT_EQ(Place("192.168.16.2", "10.7.0.2").host, "10.7.0.2");
  EXPECT_EQ(Place("192.168.0.20", "10.7.0.2").host, std::nullopt) << "a machine behind a proxy";
  open_.set_container_id("0123456789ab");
  EXPECT_EQ(Place("10.200.0.2", "10.7.0.2").host, "10.7.0.2");
  EXPECT_EQ(Place("10.200.0.2").host, std::nullopt) << "a pod";
  options_.container_id = "0123456789abcdef";
  EXPECT_EQ(Place("10.200.0.2").container, "") << "it shares the agent's container";
}

TEST_F(HostNetworksTest, AProxyIsNotTheHost) {
  EXPECT_EQ(Host("10.8.0.2", "10.7.0.9"), "10.8.0.2");
  EXPECT_EQ(Host("10.8.0.2", "127.0.0.1"), "10.8.0.2");
  options_.node = IpAddress::V4({172, 31, 5, 1});
  EXPECT_EQ(Host("172.31.0.2", "172.31.5.9"), "172.31.0.2");
}

TEST_F(HostNetworksTest, AnAgentInAContainerGoesByWhatItAdvertises) {
  Add("eth0", "veth", "192.168.16.2/20");
  EXPECT_EQ(Host("192.168.16.3"), "node");
  EXPECT_EQ(Host("10.7.0.2", "192.168.16.1"), "10.7.0.2");
  for (const IpAddress& node : {interfaces_[0].address, IpAddress::V4({127, 0, 0, 1})}) {
    options_.node = node;
    EXPECT_EQ(Host("192.168.16.3"), "192.168.16.3");
  }
}

TEST_F(HostNetworksTest, AMachineThatAdvertisesAPublicAddressIsNoContainer) {
  Add("eth0", "", "172.31.0.5/20");
  EXPECT_EQ(Host("172.31.0.6"), "172.31.0.6");
}

}  // namespace
}  // namespace pharos::agent
