#include "rpc/xds_resources.h"

#include <algorithm>
#include <array>
#include <map>
#include <tuple>
#include <utility>

#include "absl/hash/hash.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/ip_address.h"
#include "proto/xds/cluster.pb.h"
#include "proto/xds/endpoint.pb.h"
#include "proto/xds/http_connection_manager.pb.h"
#include "proto/xds/listener.pb.h"
#include "proto/xds/route.pb.h"
#include "proto/xds/router.pb.h"
#include "registry/records.h"
#include "rpc/instances.h"

namespace pharos::rpc {
namespace {

namespace core = ::envoy::config::core::v3;
namespace http_manager = ::envoy::extensions::filters::network::http_connection_manager::v3;
using ::envoy::config::cluster::v3::Cluster;
using ::envoy::config::endpoint::v3::ClusterLoadAssignment;
using ::envoy::config::endpoint::v3::LocalityLbEndpoints;
using ::envoy::config::listener::v3::Listener;
using ::envoy::config::route::v3::RouteConfiguration;
using ::envoy::extensions::filters::http::router::v3::Router;

constexpr std::array<std::string_view, kXdsTypes> kTypeUrls = {
    "type.googleapis.com/envoy.config.listener.v3.Listener",
    "type.googleapis.com/envoy.config.route.v3.RouteConfiguration",
    "type.googleapis.com/envoy.config.cluster.v3.Cluster",
    "type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment",
};
// Clients refuse an assignment whose localities together weigh more than 32 bits hold.
constexpr uint64_t kWeightsMax = uint64_t{1} << 31;

void SetFromUs(core::ConfigSource& source) {
  source.mutable_ads();
  source.set_resource_api_version(core::V3);
}

Listener MakeListener(const std::string& name) {
  http_manager::HttpConnectionManager manager;
  SetFromUs(*manager.mutable_rds()->mutable_config_source());
  manager.mutable_rds()->set_route_config_name(name);
  http_manager::HttpFilter& filter = *manager.add_http_filters();
  filter.set_name("router");
  filter.mutable_typed_config()->PackFrom(Router());
  Listener listener;
  listener.set_name(name);
  listener.mutable_api_listener()->mutable_api_listener()->PackFrom(manager);
  return listener;
}

RouteConfiguration MakeRoute(const std::string& name) {
  RouteConfiguration configuration;
  configuration.set_name(name);
  auto& host = *configuration.add_virtual_hosts();
  host.set_name(name);
  host.add_domains("*");
  auto& route = *host.add_routes();
  route.mutable_match()->set_prefix("/");
  route.mutable_route()->set_cluster(name);
  return configuration;
}

Cluster MakeCluster(const std::string& name) {
  Cluster cluster;
  cluster.set_name(name);
  cluster.set_type(Cluster::EDS);
  SetFromUs(*cluster.mutable_eds_cluster_config()->mutable_eds_config());
  cluster.mutable_eds_cluster_config()->set_service_name(name);
  cluster.set_lb_policy(Cluster::ROUND_ROBIN);
  return cluster;
}

// Where and how much: instances of one place and one weight share a locality, as gRPC's round_robin
// looks at the weights of localities only.
using Place = std::tuple<std::string, std::string, uint32_t>;

using Places = std::map<Place, std::vector<core::SocketAddress>>;

Places FindPlaces(const NamedService& named, bool translate) {
  Places places;
  // Clients refuse an assignment that names an address and port twice. Of instances that share
  // them, as those of a program that has moved on to another agent, the one with the most weight
  // counts.
  std::map<std::pair<std::string, uint32_t>, Place> endpoints;
  for (const auto& instance : named.entry.instances) {
    const uint16_t port = named.PortOf(*instance);
    const bool counts = instance->health != registry::Health::kCritical && port != 0 &&
                        instance->srv_weight > 0 && named.Includes(*instance);
    if (!counts) continue;
    // A client cannot do anything with a host name.
    const std::optional<IpAddress> address = IpAddress::Parse(AddressOf(*instance, translate));
    if (!address) continue;
    const registry::LocalityView at = registry::LocalityOf(*instance);
    Place place = {std::string(at.region), std::string(at.zone), instance->srv_weight};
    const auto [known, is_new] = endpoints.try_emplace({address->ToString(), port}, place);
    if (!is_new && std::get<2>(known->second) < std::get<2>(place))
      known->second = std::move(place);
  }
  for (const auto& [address_and_port, place] : endpoints) {
    core::SocketAddress& endpoint = places[place].emplace_back();
    endpoint.set_address(address_and_port.first);
    endpoint.set_port_value(address_and_port.second);
  }
  return places;
}

ClusterLoadAssignment MakeAssignment(const std::string& name, const Places& places) {
  ClusterLoadAssignment assignment;
  assignment.set_cluster_name(name);
  uint64_t sum = 0;
  for (const auto& [place, addresses] : places) sum += std::get<2>(place) * addresses.size();
  const uint64_t divisor = sum / kWeightsMax + 1;
  for (const auto& [place, addresses] : places) {
    const auto& [region, zone, weight] = place;
    LocalityLbEndpoints& locality = *assignment.add_endpoints();
    locality.mutable_locality()->set_region(region);
    locality.mutable_locality()->set_zone(zone);
    locality.mutable_locality()->set_sub_zone(absl::StrCat("weight-", weight));
    const uint64_t its_weight = std::max<uint64_t>(weight * addresses.size() / divisor, 1);
    locality.mutable_load_balancing_weight()->set_value(static_cast<uint32_t>(its_weight));
    // No more than the addresses: clients take messages of 4 MiB. Unsaid, endpoints are healthy and
    // share their locality's weight.
    for (const core::SocketAddress& address : addresses) {
      auto& endpoint = *locality.add_lb_endpoints();
      *endpoint.mutable_endpoint()->mutable_address()->mutable_socket_address() = address;
    }
  }
  return assignment;
}

template <typename Message>
XdsResource Pack(const Message& message) {
  XdsResource resource;
  resource.content.PackFrom(message);
  // Not across versions of this program, for which nothing depends on it: a client that comes back
  // is then told again what it has.
  const std::string& octets = resource.content.value();
  resource.version =
      absl::StrFormat("%016x", absl::HashOf(absl::string_view(octets.data(), octets.size())));
  return resource;
}

}  // namespace

std::string_view TypeUrlOf(XdsType type) { return kTypeUrls[static_cast<size_t>(type)]; }

std::optional<XdsType> ParseTypeUrl(std::string_view type_url) {
  const auto found = std::find(kTypeUrls.begin(), kTypeUrls.end(), type_url);
  if (found == kTypeUrls.end()) return std::nullopt;
  return static_cast<XdsType>(found - kTypeUrls.begin());
}

XdsResource XdsResources::MakeEndpoints(const std::string& name, const ServiceName& parsed,
                                        const Catalogs& catalogs) {
  const absl::StatusOr<NamedService> named =
      FindNamed(parsed, caller_ == nullptr ? everything_ : *caller_, catalogs);
  const Places places =
      named.ok() ? FindPlaces(*named, scope_.translate && !parsed.datacenter.empty()) : Places();
  XdsResource resource = Pack(MakeAssignment(name, places));
  resource.problem = named.status();
  if (named.ok() && places.empty()) {
    resource.problem =
        absl::NotFoundError("no instance is healthy and has an IP address and a port");
  }
  return resource;
}

const XdsResource* XdsResources::Get(XdsType type, const std::string& name,
                                     const Catalogs& catalogs) {
  const std::optional<ServiceName> parsed = ParseServiceName(name, scope_);
  if (!parsed) return nullptr;
  switch (type) {
    case XdsType::kListener:
      made_ = Pack(MakeListener(name));
      return &made_;
    case XdsType::kRoute:
      made_ = Pack(MakeRoute(name));
      return &made_;
    case XdsType::kCluster:
      made_ = Pack(MakeCluster(name));
      return &made_;
    case XdsType::kEndpoints:
      break;
  }
  std::vector<uint64_t> identities;
  for (const Subject& subject : parsed->Subjects()) {
    const absl::StatusOr<const registry::Snapshot*> snapshot = catalogs.Find(subject);
    if (!snapshot.ok()) {
      made_ = MakeEndpoints(name, *parsed, catalogs);
      return &made_;
    }
    const registry::ServiceEntry* const entry = (*snapshot)->FindService(subject.topic.name());
    identities.push_back(entry == nullptr ? 0 : entry->identity.value());
  }
  if (const auto kept = endpoints_.find(name); kept != endpoints_.end()) {
    if (kept->second.identities == identities) return &kept->second.resource;
    share_.ForceResize(share_.bytes() - kept->second.bytes);
    endpoints_.erase(kept);
  }
  made_ = MakeEndpoints(name, *parsed, catalogs);
  return Keep(name, std::move(identities));
}

const XdsResource* XdsResources::Keep(const std::string& name, std::vector<uint64_t> identities) {
  const size_t bytes = 512 + name.size() + made_.content.value().size();
  if (endpoints_.size() >= kKeptMax || !share_.TryResize(share_.bytes() + bytes)) {
    endpoints_.clear();
    share_.ForceResize(0);
    // The cache of all streams keeps one resource in any case, as the next stream needs it too.
    if (caller_ == nullptr) share_.ForceResize(bytes);
    if (!share_.TryResize(bytes)) return &made_;
  }
  Kept& kept = endpoints_[name];
  kept = {.identities = std::move(identities), .resource = std::move(made_), .bytes = bytes};
  return &kept.resource;
}

}  // namespace pharos::rpc
