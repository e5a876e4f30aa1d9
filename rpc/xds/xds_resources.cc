#include "rpc/xds/xds_resources.h"

#include <algorithm>
#include <array>
#include <map>
#include <tuple>
#include <utility>

#include "absl/hash/hash.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/sockets/ip_address.h"
#include "proto/xds/cluster.pb.h"
#include "proto/xds/endpoint.pb.h"
#include "proto/xds/http_connection_manager.pb.h"
#include "proto/xds/listener.pb.h"
#include "proto/xds/route.pb.h"
#include "proto/xds/router.pb.h"
#include "registry/records/records.h"
#include "rpc/calls/instances.h"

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
struct Place {
  std::string region, zone;
  uint32_t own_weight = 0;
  uint32_t weight = 0;  // It differs from `own_weight` under a split.

  // The heaviest first, where all else is equal.
  friend bool operator<(const Place& a, const Place& b) {
    return std::tie(a.region, a.zone, a.own_weight, b.weight) <
           std::tie(b.region, b.zone, b.own_weight, a.weight);
  }
};

using Places = std::map<Place, std::vector<core::SocketAddress>>;
using AddressAndPort = std::pair<std::string, uint32_t>;

// Clients refuse an assignment that names an address and port twice. Of instances that share them,
// as those of a program that has moved on to another agent, the one with the most weight counts.
std::map<AddressAndPort, const registry::Instance*> FindEndpoints(
    const ServiceName& name, const std::vector<const registry::Instance*>& healthy,
    bool translate) {
  std::map<AddressAndPort, const registry::Instance*> endpoints;
  for (const registry::Instance* const instance : healthy) {
    const uint16_t port = name.PortOf(*instance);
    if (port == 0 || instance->srv_weight == 0) continue;
    // A client cannot do anything with a host name.
    const std::optional<IpAddress> address = IpAddress::Parse(AddressOf(*instance, translate));
    if (!address) continue;
    const registry::Instance*& known = endpoints[{address->ToString(), port}];
    if (known == nullptr || known->srv_weight < instance->srv_weight) known = instance;
  }
  return endpoints;
}

Places FindPlaces(const ServiceName& name, const SteeredService& service, const NameScope& scope) {
  const registry::Steering& steering = service.steering;
  std::map<AddressAndPort, size_t> records;  // Positions in `instances`.
  std::vector<const registry::Instance*> instances;
  std::vector<registry::TargetMember> members;
  for (size_t i = 0; i < steering.shares.size(); ++i) {
    const size_t target = steering.shares[i].target;
    const bool translate =
        scope.translate && steering.targets[target].datacenter != scope.datacenter;
    for (const auto& [endpoint, instance] :
         FindEndpoints(name, service.healthy[target], translate)) {
      const auto [record, is_new] = records.try_emplace(endpoint, instances.size());
      if (is_new) instances.push_back(instance);
      members.push_back({i, record->second, instance->srv_weight});
    }
  }
  std::vector<uint16_t> weights;
  if (steering.is_split)
    weights = registry::DivideShares(steering.shares, members, instances.size());
  Places places;
  for (const auto& [address_and_port, record] : records) {
    const registry::Instance& instance = *instances[record];
    const registry::LocalityView at = registry::LocalityOf(instance);
    const Place place = {std::string(at.region), std::string(at.zone), instance.srv_weight,
                         steering.is_split ? weights[record] : instance.srv_weight};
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
  for (const auto& [place, addresses] : places) sum += place.weight * addresses.size();
  const uint64_t divisor = sum / kWeightsMax + 1;
  // gRPC keeps a locality that was removed for 15 minutes, with its connections and its failures.
  // So a name does not depend on a split's weights, and the heaviest target has the usual one.
  std::map<std::tuple<std::string, std::string, uint32_t>, int> namesakes;
  for (const auto& [place, addresses] : places) {
    LocalityLbEndpoints& locality = *assignment.add_endpoints();
    locality.mutable_locality()->set_region(place.region);
    locality.mutable_locality()->set_zone(place.zone);
    std::string sub_zone = absl::StrCat("weight-", place.own_weight);
    const int rank = ++namesakes[{place.region, place.zone, place.own_weight}];
    if (rank > 1) absl::StrAppend(&sub_zone, "-", rank);
    locality.mutable_locality()->set_sub_zone(sub_zone);
    const uint64_t its_weight = std::max<uint64_t>(place.weight * addresses.size() / divisor, 1);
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

// It changes whenever steering could find something else for one of the subjects.
std::vector<uint64_t> IdentitiesOf(const SteeringInputs& inputs, const Catalogs& catalogs) {
  std::vector<uint64_t> identities;
  const registry::RemoteCatalogs* const remote = catalogs.remote();
  for (const Subject& subject : inputs.subjects) {
    const std::string& name =
        subject.is_remote() ? subject.datacenter : catalogs.own().datacenter();
    if (const auto* const known = remote == nullptr ? nullptr : remote->Find(name)) {
      identities.push_back(known->snapshot == nullptr ? 0 : known->snapshot->identity());
      identities.push_back(static_cast<uint64_t>(known->FreshnessOf(subject.topic)));
    } else {
      identities.push_back(catalogs.own().identity());
      identities.push_back(remote == nullptr || remote->complete ? 1 : 0);
    }
  }
  return identities;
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
  SteeringInputs inputs;
  const absl::StatusOr<SteeredService> named =
      FindNamed(parsed, caller_ == nullptr ? everything_ : *caller_, catalogs, inputs);
  const Places places = named.ok() ? FindPlaces(parsed, *named, scope_) : Places();
  XdsResource resource = Pack(MakeAssignment(name, places));
  resource.inputs = std::move(inputs);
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
    const registry::ServiceSlot* const slot = (*snapshot)->FindSlot(subject.topic.name());
    identities.push_back(slot == nullptr    ? 0
                         : slot->is_steered ? (*snapshot)->identity()
                                            : slot->entry->identity.value());
  }
  if (const auto kept = endpoints_.find(name); kept != endpoints_.end()) {
    const XdsResource& resource = kept->second.resource;
    if (kept->second.identities == identities &&
        kept->second.input_identities == IdentitiesOf(resource.inputs, catalogs)) {
      return &resource;
    }
    share_.ForceResize(share_.bytes() - kept->second.bytes);
    endpoints_.erase(kept);
  }
  made_ = MakeEndpoints(name, *parsed, catalogs);
  return Keep(name, std::move(identities), catalogs);
}

const XdsResource* XdsResources::Keep(const std::string& name, std::vector<uint64_t> identities,
                                      const Catalogs& catalogs) {
  const size_t bytes =
      512 + name.size() + made_.content.value().size() + 256 * made_.inputs.subjects.size();
  if (endpoints_.size() >= kKeptMax || !share_.TryResize(share_.bytes() + bytes)) {
    endpoints_.clear();
    share_.ForceResize(0);
    // The cache of all streams keeps one resource in any case, as the next stream needs it too.
    if (caller_ == nullptr) share_.ForceResize(bytes);
    if (!share_.TryResize(bytes)) return &made_;
  }
  Kept& kept = endpoints_[name];
  kept = {.identities = std::move(identities),
          .input_identities = IdentitiesOf(made_.inputs, catalogs),
          .resource = std::move(made_),
          .bytes = bytes};
  return &kept.resource;
}

}  // namespace pharos::rpc
