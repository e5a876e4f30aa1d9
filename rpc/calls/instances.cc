#include "rpc/calls/instances.h"

#include <algorithm>
#include <set>

#include "absl/hash/hash.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "base/check.h"
#include "base/sockets/ip_address.h"
#include "base/status_macros.h"
#include "http/api/catalog_read.h"
#include "http/json/shapes.h"
#include "registry/records/records.h"
#include "rpc/requests/errors.h"
#include "rpc/requests/validate.h"

namespace pharos::rpc {
namespace {

registry::Include FromMessage(discovery::v1::Include include) {
  switch (include) {
    case discovery::v1::INCLUDE_PASSING:
      return registry::Include::kPassing;
    case discovery::v1::INCLUDE_ALL:
      return registry::Include::kAll;
    default:
      return registry::Include::kHealthy;
  }
}

bool Fits(const InstanceQuery& query, const http::ReadFilter<http::HealthServiceView>& filter,
          const registry::Snapshot& snapshot, const registry::Instance& instance) {
  if (!registry::IsIncluded(instance, query.include)) return false;
  if (filter == nullptr) return true;
  const registry::NodeEntry& node = http::EntryOf(snapshot, *instance.node);
  const std::vector<http::CheckView> checks =
      http::ViewsOf(http::ChecksOf(node, *instance.service), instance);
  return filter->Matches({instance.node.get(), instance.service.get(), checks});
}

// Each text behind its length, so that no two lists make the same key.
void AppendToKey(std::string_view text, std::string& key) {
  absl::StrAppend(&key, text.size(), ":", std::string(text));
}

}  // namespace

absl::StatusOr<InstanceQuery> MakeInstanceQuery(const discovery::v1::Selector& selector,
                                                const NameScope& scope) {
  RETURN_IF_ERROR(Validate(selector));
  InstanceQuery query;
  query.datacenter = registry::LowerCase(selector.datacenter());
  if (query.datacenter == scope.datacenter) query.datacenter.clear();
  query.translate = scope.translate && !query.datacenter.empty();
  query.translates_remote = scope.translate;
  query.lower_service = registry::LowerCase(selector.service());
  for (const std::string& tag : selector.tags()) {
    query.scope.tags.push_back(registry::LowerCase(tag));
  }
  std::sort(query.scope.tags.begin(), query.scope.tags.end());
  query.include = FromMessage(selector.include());
  const auto filter = http::ParseReadFilter(selector.filter(), http::kHealthServiceSchema);
  if (!filter.ok()) {
    FieldProblems problems;
    problems.Add("selector.filter", selector.filter(),
                 absl::StrCat("a filter expression (", filter.status().message(), ")"));
    return problems.status();
  }
  query.filter = selector.filter();
  AppendToKey(query.datacenter, query.key);
  AppendToKey(query.lower_service, query.key);
  absl::StrAppend(&query.key, static_cast<int>(query.include), ",");
  for (const std::string& tag : query.scope.tags) AppendToKey(tag, query.key);
  query.key += '|';
  query.key += selector.filter();
  return query;
}

std::vector<const registry::Instance*> FindInstances(const InstanceQuery& query,
                                                     const registry::Snapshot& snapshot) {
  std::vector<const registry::Instance*> instances =
      http::InstancesWith(snapshot, query.lower_service, query.scope);
  const auto filter = http::ParseReadFilter(query.filter, http::kHealthServiceSchema);
  CHECK(filter.ok());
  std::erase_if(instances, [&](const registry::Instance* instance) {
    return !Fits(query, *filter, snapshot, *instance);
  });
  return instances;
}

discovery::v1::Health ToMessage(registry::Health health) {
  switch (health) {
    case registry::Health::kPassing:
      return discovery::v1::HEALTH_PASSING;
    case registry::Health::kWarning:
      return discovery::v1::HEALTH_WARNING;
    case registry::Health::kCritical:
      break;
  }
  return discovery::v1::HEALTH_CRITICAL;
}

registry::Health FromMessage(discovery::v1::Health health) {
  switch (health) {
    case discovery::v1::HEALTH_WARNING:
      return registry::Health::kWarning;
    case discovery::v1::HEALTH_CRITICAL:
      return registry::Health::kCritical;
    default:
      return registry::Health::kPassing;
  }
}

std::string AddressOf(const registry::Instance& instance, bool translate) {
  const registry::DnsAddresses& dns = instance.dns;
  if (translate && dns.for_a == registry::AddressKind::kV4) return IpAddress::V4(dns.v4).ToString();
  if (translate && dns.for_aaaa == registry::AddressKind::kV6)
    return IpAddress::V6(dns.v6).ToString();
  const registry::Service& service = *instance.service;
  return (service.address.empty() ? instance.node->address : service.address).str();
}

void FillInstance(const registry::Instance& instance, bool translate,
                  discovery::v1::Instance& message) {
  const registry::Node& node = *instance.node;
  const registry::Service& service = *instance.service;
  message.set_id(service.id.str());
  message.set_service(service.name.str());
  message.set_node(node.name);
  message.set_datacenter(node.datacenter.str());
  message.set_address(AddressOf(instance, translate));
  message.set_port(service.port);
  for (const std::string& tag : service.tags) message.add_tags(tag);
  for (const auto& [key, value] : service.meta) (*message.mutable_meta())[key] = value;
  message.mutable_weights()->set_passing(service.weight_passing);
  message.mutable_weights()->set_warning(service.weight_warning);
  message.set_weight(instance.srv_weight);
  const registry::LocalityView locality = registry::LocalityOf(instance);
  if (!locality.region.empty() || !locality.zone.empty()) {
    message.mutable_locality()->set_region(std::string(locality.region));
    message.mutable_locality()->set_zone(std::string(locality.zone));
  }
  message.set_health(ToMessage(instance.health));
}

uint64_t HashOfInstance(const registry::Instance& instance) {
  const registry::Service& service = *instance.service;
  const registry::LocalityView locality = registry::LocalityOf(instance);
  return 1U | absl::HashOf(service.id.str(), service.name.str(), instance.node->name,
                           AddressOf(instance, false), service.port, service.tags.get(),
                           service.meta.get(), service.weight_passing, service.weight_warning,
                           std::string(locality.region), std::string(locality.zone));
}

void FillSummary(const registry::ServiceEntry& service, discovery::v1::ServiceSummary& message) {
  message.set_name(service.name);
  message.set_instance_count(static_cast<uint32_t>(service.instances.size()));
  message.set_passing_count(static_cast<uint32_t>(service.all.everyone.passing_count()));
  message.set_healthy_count(static_cast<uint32_t>(service.all.everyone.healthy_count()));
  for (const auto& [tag, records] : service.by_tag) message.add_tags(tag);
}

}  // namespace pharos::rpc
