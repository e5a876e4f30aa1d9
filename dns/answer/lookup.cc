#include "dns/answer/lookup.h"

#include <algorithm>
#include <array>
#include <cstdint>

#include "registry/records.h"

namespace pharos::dns {
namespace {

constexpr uint16_t kFamilyV4 = 1, kFamilyV6 = 2;  // IANA Address Family Numbers.

}  // namespace

bool Lookup::KnowsDatacenter() const {
  // Of a query that failed over to here, the name says where it stands.
  return question.datacenter.empty() || question.datacenter == config.datacenter ||
         context.query_snapshot != nullptr ||
         (context.is_any && question.datacenter == kAnyDatacenter);
}

bool Lookup::KnowsAllDatacenters() const {
  if (context.others == nullptr) return true;
  // Without a server to ask, the list may be outdated.
  const AnswerContext& home = context.home != nullptr ? *context.home : context;
  return context.others->catalogs.complete && home.freshness == registry::Freshness::kFresh;
}

bool Lookup::IsOtherDatacenter(std::string_view name) const {
  if (context.others == nullptr || name.empty()) return false;
  return context.others->catalogs.Find(name) != nullptr ||
         (config.any_datacenter && name == kAnyDatacenter);
}

IpAddress Lookup::ClientAddress() const {
  // RFC 7871 section 6: family, source prefix length, scope, then the address without its trailing
  // zero octets.
  const Octets subnet = ClientSubnet();
  if (subnet.empty()) return context.client;
  const uint16_t family = LoadU16(&subnet[0]);
  const Octets given = subnet.subspan(4);
  if (family == kFamilyV4 && given.size() <= 4) {
    std::array<uint8_t, 4> octets{};
    std::copy(given.begin(), given.end(), octets.begin());
    return IpAddress::V4(octets);
  }
  if (family == kFamilyV6 && given.size() <= 16) {
    std::array<uint8_t, 16> octets{};
    std::copy(given.begin(), given.end(), octets.begin());
    return IpAddress::V6(octets);
  }
  return context.client;
}

const registry::Node* Lookup::FindNearest(const std::string& near) const {
  if (near.empty()) return nullptr;
  if (near == kNearClient) {
    const auto nodes = snapshot.FindAddress(ClientAddress()).nodes;
    return nodes.empty() ? nullptr : nodes.front().get();
  }
  const std::string name = near == "_agent" ? config.node_name : registry::LowerCase(near);
  const registry::NodeEntry* entry = snapshot.FindNode(name);
  return entry == nullptr ? nullptr : entry->node.get();
}

}  // namespace pharos::dns
