#include "cli/sync/mapping.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "base/text/text.h"
#include "base/text/utf8.h"
#include "registry/snapshot/server_service.h"

namespace pharos::agent::k8s {
namespace {

// Within the catalog's limits, so that a bad annotation cannot block changes of readiness. An
// instance adds up to four pairs of its own.
constexpr size_t kSharedMetaPairsMax = 60, kMetaValueBytesMax = 512;
constexpr size_t kAnnotatedTagsMax = 1000, kTagsAnnotationBytesMax = size_t{32} << 10;
constexpr size_t kDnsLabelBytesMax = 63;
constexpr int kHttpPort = 80, kHttpsPort = 443;
constexpr std::string_view kMetaAnnotation = "service-meta-";

std::string NamespaceOf(const std::string& key) { return key.substr(0, key.find('.')); }

std::vector<std::string> SplitTags(const std::string& text) {
  std::vector<std::string> parts(1), tags;
  for (const char c : text) {
    if (c != ',') {
      parts.back() += c;
    } else if (parts.back().ends_with('\\')) {
      parts.back().back() = ',';
    } else {
      parts.emplace_back();
    }
  }
  for (const std::string& part : parts) {
    if (!TrimSpace(part).empty()) tags.emplace_back(TrimSpace(part));
  }
  return tags;
}

class ServiceMapper {
 public:
  ServiceMapper(const ObjectStore& store, const std::string& key, const Service& service,
                const MappingOptions& options)
      : store_(store),
        key_(key),
        namespace_(NamespaceOf(key)),
        service_(service),
        options_(options) {}

  absl::StatusOr<Registration> Map() {
    if (!IsSynced()) return std::move(result_);
    ReadName();
    if (!result_.refusal.empty()) return std::move(result_);
    ReadTags();
    ReadMeta();
    ReadDefaultPort();
    if (!service_.external_ips.empty()) {
      AddExternal(service_.external_ips);
    } else if (service_.type == "LoadBalancer" && !options_.syncs_balancer_endpoints) {
      AddExternal(service_.balancer_addresses);
    } else if (service_.type == "NodePort") {
      if (!store_.is_listed(Kind::kNode)) {
        return absl::UnavailableError(
            "it is a NodePort Service, which needs permission to list nodes");
      }
      AddNodePorts();
    } else if (!AddClusterIp() && !AddIngresses()) {
      AddEndpoints();
    }
    AssignIds();
    return std::move(result_);
  }

 private:
  std::string Annotation(const std::string& name) const {
    const auto found = service_.annotations.find(name);
    return found == service_.annotations.end() ? "" : std::string(TrimSpace(found->second));
  }

  void Ignore(const std::string& name, std::string_view expected) {
    result_.warning = absl::StrFormat("the annotation %s is \"%s\"; expected %s", name,
                                      ToUtf8(Annotation(name), 64), expected);
  }

  bool is_cluster_ip() const { return service_.type == "ClusterIP" || service_.type.empty(); }

  bool IsSynced() {
    if (service_.type == "ExternalName") return false;
    if (is_cluster_ip() && !options_.syncs_cluster_ip_services) return false;
    const std::string given = Annotation("service-sync");
    const std::optional<bool> wanted = ParseBool(given);
    if (!given.empty() && !wanted) Ignore("service-sync", "true or false");
    return wanted.value_or(options_.syncs_by_default);
  }

  void ReadName() {
    result_.name = Annotation("service-name");
    if (result_.name.empty()) {
      result_.name = options_.prefix + key_.substr(namespace_.size() + 1);
      if (options_.adds_namespace) result_.name += "-" + namespace_;
    }
    if (absl::EqualsIgnoreCase(result_.name, registry::kServerService)) {
      result_.refusal = absl::StrFormat(
          "the name \"%s\" belongs to the servers; choose another with the annotation service-name",
          result_.name);
    }
    if (result_.name.size() > kDnsLabelBytesMax) {
      result_.warning = absl::StrFormat("its name has %d bytes; DNS resolves at most %d",
                                        result_.name.size(), kDnsLabelBytesMax);
    }
  }

  void ReadTags() {
    const std::string given = Annotation("service-tags");
    result_.tags = SplitTags(given);
    if (given.size() > kTagsAnnotationBytesMax || result_.tags.size() > kAnnotatedTagsMax) {
      Ignore("service-tags", absl::StrFormat("at most %d tags and %d bytes", kAnnotatedTagsMax,
                                             kTagsAnnotationBytesMax));
      result_.tags.clear();
    }
    if (!options_.tag.empty()) result_.tags.insert(result_.tags.begin(), options_.tag);
  }

  void ReadMeta() {
    auto& meta = result_.meta;
    meta = {{kSourceKey, kSourceValue}, {"external-k8s-ns", namespace_}};
    for (const auto& [name, value] : service_.annotations) {
      if (!name.starts_with(kMetaAnnotation)) continue;
      const std::string key = name.substr(kMetaAnnotation.size());
      if (key.empty() || key == kSourceKey || key.starts_with("external-k8s-")) {
        Ignore(name, "a key that the sync does not set");
      } else if (value.size() > kMetaValueBytesMax || meta.size() == kSharedMetaPairsMax) {
        Ignore(name, absl::StrFormat("at most %d bytes, and %d such annotations",
                                     kMetaValueBytesMax, kSharedMetaPairsMax - 2));
      } else {
        meta[key] = value;
      }
    }
    for (const Port& port : service_.ports) {
      if (port.name.empty() || meta.size() == kSharedMetaPairsMax) continue;
      meta.emplace("port-" + port.name, std::to_string(port.port));
    }
  }

  void ReadDefaultPort() {
    if (!service_.ports.empty()) port_name_ = service_.ports[0].name;
    const std::string given = Annotation("service-port");
    if (given.empty()) return;
    uint16_t number = 0;
    if (ParseInteger(given, number) && number > 0) {
      port_number_ = number;
    } else if (std::ranges::count(service_.ports, given, &Port::name) > 0) {
      port_name_ = given;
    } else {
      Ignore("service-port", "the name of a port, or a number from 1 to 65535");
    }
  }

  // An instance that offers `ports`, without an address.
  Instance WithPorts(const std::vector<Port>& ports, int Port::*number = &Port::port) const {
    Instance instance;
    std::vector<Port>& named = instance.named_ports;
    for (const Port& port : ports) {
      if (port.*number != 0) named.push_back({.name = port.name, .port = port.*number});
    }
    auto chosen = port_number_ != 0 ? std::ranges::find(named, port_number_, &Port::port)
                                    : std::ranges::find(named, port_name_, &Port::name);
    const bool has_names = std::ranges::any_of(named, [](auto& p) { return !p.name.empty(); });
    if (chosen == named.end() && port_number_ != 0) {
      std::erase_if(named, [](const Port& port) { return port.name == "default"; });
      chosen = named.insert(named.end(), {.name = "default", .port = port_number_});
    }
    // The default port has no number, and no other may stand in for it.
    if (chosen == named.end() && !service_.ports.empty()) return {};
    if (chosen != named.end()) std::rotate(named.begin(), chosen, chosen + 1);
    if (!named.empty()) instance.port = named[0].port;
    if (!has_names || std::ranges::count(named, "", &Port::name) > 0) named.clear();
    return instance;
  }

  // Slices may repeat an endpoint. It is ready if any copy is.
  void Add(const std::string& identity, Instance instance) {
    const auto [entry, is_new] = found_[identity].try_emplace(instance.port);
    if (is_new || (entry->second.readiness == Readiness::kCritical &&
                   instance.readiness == Readiness::kPassing)) {
      entry->second = std::move(instance);
    }
  }

  // The port is part of an ID only where the identity has several.
  void AssignIds() {
    for (auto& [identity, by_port] : found_) {
      for (auto& [port, instance] : by_port) {
        std::string text = result_.name + " " + identity;
        if (by_port.size() > 1) absl::StrAppendFormat(&text, " %d", port);
        result_.instances[absl::StrFormat("%s.%016x", key_, StableHash(text))] =
            std::move(instance);
      }
    }
  }

  void AddAt(const std::string& address, Instance instance) {
    instance.address = address;
    Add(address, std::move(instance));
  }

  static Instance WithEndpoint(Instance instance, const Endpoint& endpoint) {
    instance.readiness = endpoint.is_ready ? Readiness::kPassing : Readiness::kCritical;
    const auto set = [&instance](const char* key, const std::string& value) {
      if (!value.empty()) instance.meta.emplace(key, value.substr(0, kMetaValueBytesMax));
    };
    set("external-k8s-ref-kind", endpoint.ref_kind);
    set("external-k8s-ref-name", endpoint.ref_name);
    set("external-k8s-node-name", endpoint.node);
    set("external-k8s-topology-zone", endpoint.zone);
    return instance;
  }

  void AddExternal(const std::vector<std::string>& addresses) {
    const std::string given = Annotation("service-weight");
    if (uint16_t weight = 0; ParseInteger(given, weight) && weight > 0) {
      result_.weight = weight;
    } else if (!given.empty()) {
      Ignore("service-weight", "a number from 1 to 65535");
    }
    for (const std::string& address : addresses) AddAt(address, WithPorts(service_.ports));
  }

  // Kubernetes sends no traffic for a port to the endpoints of a slice that lacks it.
  bool HasDefaultPort(const Slice& slice) const {
    return port_number_ != 0 || service_.ports.empty() ||
           std::ranges::count(slice.ports, port_name_, &Port::name) > 0;
  }

  void WarnOfMissingPort() {
    result_.warning =
        absl::StrFormat("endpoints that lack its port \"%s\" are left out", port_name_);
  }

  void AddEndpoints() {
    const std::vector<const Slice*> slices = store_.Related<Slice>(key_);
    for (const Slice* slice : slices) {
      if (!HasDefaultPort(*slice)) continue;
      const Instance base = WithPorts(slice->ports);
      for (const Endpoint& endpoint : slice->endpoints) {
        AddAt(endpoint.address, WithEndpoint(base, endpoint));
      }
    }
    for (const Slice* slice : slices) {
      if (HasDefaultPort(*slice)) continue;
      for (const Endpoint& endpoint : slice->endpoints) AddOtherPorts(*slice, endpoint);
    }
  }

  // The ports of one endpoint may be spread over several slices.
  void AddOtherPorts(const Slice& slice, const Endpoint& endpoint) {
    const auto found = found_.find(endpoint.address);
    if (found == found_.end()) return WarnOfMissingPort();
    std::vector<Port>& named = found->second.begin()->second.named_ports;
    if (found->second.size() > 1 || named.empty() || !endpoint.is_ready) return;
    for (const Port& port : slice.ports) {
      if (port.port == 0 || port.name.empty()) continue;
      if (std::ranges::count(named, port.name, &Port::name) == 0) named.push_back(port);
    }
  }

  // Null if it has none of that family for -node-port-sync-type.
  const std::string* AddressOfNode(const Node& node, Family family) const {
    const bool is_internal = options_.node_address == NodeAddress::kInternalOnly ||
                             (options_.node_address == NodeAddress::kExternalFirst &&
                              !node.external_ips.contains(family));
    const auto& addresses = is_internal ? node.internal_ips : node.external_ips;
    const auto found = addresses.find(family);
    return found == addresses.end() ? nullptr : &found->second;
  }

  void AddAtNode(const std::string& name, Family family, std::string identity, Instance instance) {
    const Node* const node = store_.FindNode(name);
    const std::string* const address = node == nullptr ? nullptr : AddressOfNode(*node, family);
    if (address == nullptr) {
      result_.warning = "a node has no address of the Service's family for -node-port-sync-type";
      return;
    }
    // A dual-stack pod has an instance for each family.
    if (!service_.families.empty() && family != service_.families[0]) identity += " secondary";
    instance.address = *address;
    Add(identity, std::move(instance));
  }

  void AddNodePorts() {
    const Instance base = WithPorts(service_.ports, &Port::node_port);
    std::map<Family, bool> nodeless;  // Whether an endpoint without a node is ready.
    for (const Slice* slice : store_.Related<Slice>(key_)) {
      for (const Endpoint& endpoint : slice->endpoints) {
        const Family family = FamilyOf(endpoint.address);
        if (!service_.families.empty() && std::ranges::count(service_.families, family) == 0) break;
        if (!HasDefaultPort(*slice)) {
          WarnOfMissingPort();
        } else if (!endpoint.node.empty()) {
          AddAtNode(endpoint.node, family,
                    endpoint.ref_name.empty() ? endpoint.address : endpoint.ref_name,
                    WithEndpoint(base, endpoint));
        } else if (service_.is_local) {
          result_.warning = "with externalTrafficPolicy Local, endpoints need a nodeName";
        } else {
          nodeless[family] = nodeless[family] || endpoint.is_ready;
        }
      }
    }
    // Every node forwards to them.
    for (const auto& [family, is_ready] : nodeless) {
      for (const std::string& name : store_.NodeNames()) {
        Endpoint all;
        all.node = name;
        all.is_ready = is_ready && store_.FindNode(name)->is_ready;
        AddAtNode(name, family, "node " + name, WithEndpoint(base, all));
      }
    }
  }

  // For an address that stands for all endpoints.
  Readiness AnyReady(bool needs_default_port) const {
    for (const Slice* slice : store_.Related<Slice>(key_)) {
      if (needs_default_port && !HasDefaultPort(*slice)) continue;
      if (std::ranges::any_of(slice->endpoints, &Endpoint::is_ready)) return Readiness::kPassing;
    }
    return Readiness::kCritical;
  }

  bool AddClusterIp() {
    const std::string given = Annotation("service-address");
    if (given.empty()) return false;
    if (given != "cluster-ip" || service_.cluster_ips.empty()) {
      Ignore("service-address", "cluster-ip, on a Service that has one");
      return false;
    }
    Instance instance = WithPorts(service_.ports);
    instance.readiness = AnyReady(/*needs_default_port=*/true);
    for (const std::string& address : service_.cluster_ips) AddAt(address, instance);
    return true;
  }

  bool AddIngresses() {
    if (!options_.uses_ingress || !is_cluster_ip()) return false;
    bool has_route = false;
    for (const Ingress* ingress : store_.Related<Ingress>(key_)) {
      for (const Ingress::Route& route : ingress->routes) {
        if (route.service != key_) continue;
        has_route = true;
        Instance instance;
        instance.port = route.has_tls ? kHttpsPort : kHttpPort;
        if (port_number_ != 0) instance.port = port_number_;
        instance.readiness = AnyReady(/*needs_default_port=*/false);
        if (!options_.uses_ingress_balancer && !route.host.empty() && route.host[0] != '*') {
          AddAt(route.host, instance);
          continue;
        }
        for (const std::string& address : ingress->balancer_addresses) AddAt(address, instance);
      }
    }
    return has_route;
  }

  const ObjectStore& store_;
  const std::string& key_;
  const std::string namespace_;
  const Service& service_;
  const MappingOptions& options_;
  std::string port_name_;
  int port_number_ = 0;
  std::map<std::string, std::map<int, Instance>> found_;  // By identity and port.
  Registration result_;
};

}  // namespace

bool MappingOptions::Allows(const std::string& key) const {
  const auto has = [space = NamespaceOf(key)](const std::set<std::string>& names) {
    return names.contains("*") || names.contains(space);
  };
  return has(allowed) && !has(denied);
}

std::string MappingOptions::Fingerprint() const {
  const std::string text = absl::StrFormat(
      "%d%d%d%d%d%d%d %s %s %s %s", syncs_by_default, syncs_cluster_ip_services, adds_namespace,
      syncs_balancer_endpoints, uses_ingress, uses_ingress_balancer, static_cast<int>(node_address),
      absl::StrJoin(allowed, ","), absl::StrJoin(denied, ","), prefix, tag);
  return absl::StrFormat("%016x", StableHash(text));
}

absl::StatusOr<Registration> MapService(const ObjectStore& store, const std::string& key,
                                        const MappingOptions& options) {
  if (!options.Allows(key)) return Registration();
  const std::string space = NamespaceOf(key);
  if (!store.is_listed(Kind::kService, space) || !store.is_listed(Kind::kSlice, space) ||
      (options.uses_ingress && !store.is_listed(Kind::kIngress, space))) {
    return absl::UnavailableError("the lists of its namespace are not complete");
  }
  const Service* const service = store.FindService(key);
  if (service == nullptr) return Registration();
  return ServiceMapper(store, key, *service, options).Map();
}

std::string ServiceKeyOf(const std::string& id) {
  return std::ranges::count(id, '.') == 2 ? id.substr(0, id.rfind('.')) : "";
}

}  // namespace pharos::agent::k8s
