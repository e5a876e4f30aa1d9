#include "dns/answer/lookup.h"

#include <algorithm>
#include <array>
#include <cstdint>

#include "registry/records/records.h"

namespace pharos::dns {
namespace {

constexpr uint16_t kFamilyV4 = 1, kFamilyV6 = 2;  // IANA Address Family Numbers.

bool MayHaveTagsBelow(const Lookup& lookup) {
  const NameQuestion& question = lookup.question;
  const AnswerContext& context = lookup.context;
  // Tags are answered although the name's targets are empty.
  if (lookup.is_steered && question.tag.empty()) return true;
  // `_<tag>` is above `_<service>._<tag>`.
  if (question.tag.empty() && !question.name.starts_with('_')) return false;
  // The tags of all datacenters count, and no part says which there are.
  if (!lookup.KnowsDatacenter()) return lookup.IsOtherDatacenter(question.datacenter);
  if (question.tag.empty()) {
    return context.parts != nullptr || lookup.snapshot.HasTag(question.name.substr(1));
  }
  const registry::ServiceEntry* const service = lookup.snapshot.FindService(question.name);
  return service != nullptr && service->HasTagBelow(question.tag) &&
         (context.viewer == nullptr ||
          context.viewer->May(acl::Resource::kService, acl::Level::kRead, question.name));
}

bool MayHaveQueriesBelow(const registry::Snapshot& queries, std::string_view name) {
  // A template matches the beginning of a name, whatever labels follow.
  if (queries.has_query_templates() || queries.HasQueryBelow(name)) return true;
  // The form `_<name>._<anything>`.
  const size_t dot = name.rfind('.');
  return dot != std::string_view::npos && name.substr(dot).starts_with("._") &&
         queries.HasQueryBelow(name.substr(0, dot));
}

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

bool Lookup::MayHaveNamesBelow() const {
  const auto is_below = [this](const Zone& zone) { return zone.name.IsAtOrBelow(query.qname); };
  if (std::ranges::any_of(config.zones, is_below)) return true;
  if (question.form == NameForm::kService) return MayHaveTagsBelow(*this);
  return question.form == NameForm::kPreparedQuery && KnowsDatacenter() &&
         MayHaveQueriesBelow(context.query_snapshot != nullptr ? *context.query_snapshot : snapshot,
                             question.name);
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
