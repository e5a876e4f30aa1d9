#include "cli/sync/objects.h"

#include <algorithm>
#include <set>
#include <utility>

#include "absl/strings/str_format.h"
#include "base/json/json_size.h"
#include "base/status_macros.h"
#include "base/text/utf8.h"
#include "cli/sync/json_fields.h"

namespace pharos::agent::k8s {
namespace {

constexpr std::string_view kAnnotationPrefix = "consul.hashicorp.com/";
constexpr int kJsonDepthMax = 100, kStatusGone = 410;
constexpr size_t kShownErrorBytes = 300;

// Some controllers take a pattern or a regular expression.
bool IsRootPath(const std::string& path) {
  return path.size() <= 1 || path == "/*" || path == "/.*" || path == "/(.*)";
}

// A wildcard stands for one label. An entry without hosts has the controller's wildcard.
bool HasTls(const Json& spec, const std::string& host) {
  const size_t dot = host.find('.');
  const std::string wildcard = dot == std::string::npos ? host : "*" + host.substr(dot);
  return std::ranges::any_of(Items(spec, "tls"), [&](const Json& tls) {
    const Json::array_t& hosts = Items(tls, "hosts");
    return hosts.empty() || std::ranges::any_of(hosts, [&](const Json& each) {
             const auto& name = each.get_ref<const std::string&>();
             return name == host || name == wildcard;
           });
  });
}

// Reads one object, and adds up the memory of what it keeps.
class ObjectParser {
 public:
  Object Read(Kind kind, const Json& given) {
    const Json& metadata = given.at("metadata");
    if (kind != Kind::kNode) key_prefix_ = metadata.at("namespace").get<std::string>() + ".";
    object_.key = Keep(key_prefix_ + metadata.at("name").get<std::string>());
    if (kind == Kind::kService) object_.value = ReadService(given);
    if (kind == Kind::kSlice) object_.value = ReadSlice(given);
    if (kind == Kind::kNode) object_.value = ReadNode(given);
    if (kind == Kind::kIngress) object_.value = ReadIngress(given);
    object_.bytes += 2 * sizeof(Object);  // With its entries in the indexes.
    return std::move(object_);
  }

 private:
  std::string Keep(std::string text) {
    object_.bytes += sizeof(std::string) + text.size();
    return text;
  }

  std::vector<Port> ReadPorts(const Json& parent) {
    std::vector<Port> ports;
    for (const Json& port : Items(parent, "ports")) {
      ports.push_back({Keep(Text(port, "name")), Number(port, "port"), Number(port, "nodePort")});
    }
    return ports;
  }

  std::vector<std::string> ReadBalancer(const Json& given) {
    std::vector<std::string> addresses;
    for (const Json& each : Items(Field(Field(given, "status"), "loadBalancer"), "ingress")) {
      std::string address = Text(each, "ip");
      if (address.empty()) address = Text(each, "hostname");
      if (!address.empty()) addresses.push_back(Keep(std::move(address)));
    }
    return addresses;
  }

  Service ReadService(const Json& given) {
    const Json &metadata = Field(given, "metadata"), &spec = Field(given, "spec");
    object_.services = {Keep(object_.key)};
    Service service;
    service.uid = Keep(Text(metadata, "uid"));
    service.type = Keep(Text(spec, "type"));
    for (const Json& address : Items(spec, "clusterIPs")) {
      service.cluster_ips.push_back(Keep(address.get<std::string>()));
    }
    if (service.cluster_ips.empty()) service.cluster_ips = {Keep(Text(spec, "clusterIP"))};
    if (service.cluster_ips[0].empty() || service.cluster_ips[0] == "None") {
      service.cluster_ips.clear();
    }
    for (const Json& family : Items(spec, "ipFamilies")) {
      service.families.push_back(family == "IPv6" ? Family::kIpv6 : Family::kIpv4);
    }
    service.is_local = Text(spec, "externalTrafficPolicy") == "Local";
    for (const auto& [name, value] : Members(metadata, "annotations")) {
      if (!name.starts_with(kAnnotationPrefix)) continue;
      service.annotations[Keep(name.substr(kAnnotationPrefix.size()))] =
          Keep(value.get<std::string>());
    }
    service.ports = ReadPorts(spec);
    for (const Json& address : Items(spec, "externalIPs")) {
      service.external_ips.push_back(Keep(address.get<std::string>()));
    }
    service.balancer_addresses = ReadBalancer(given);
    return service;
  }

  Slice ReadSlice(const Json& given) {
    const std::string service =
        Text(Field(Field(given, "metadata"), "labels"), "kubernetes.io/service-name");
    if (!service.empty()) object_.services = {Keep(key_prefix_ + service)};
    Slice slice;
    slice.ports = ReadPorts(given);
    for (const Json& endpoint : Items(given, "endpoints")) {
      const Json& ready = Field(Field(endpoint, "conditions"), "ready");
      const Json& target = Field(endpoint, "targetRef");
      // The API gives further addresses no meaning.
      const Json::array_t& addresses = Items(endpoint, "addresses");
      if (addresses.empty()) continue;
      slice.endpoints.push_back({.address = Keep(addresses[0].get<std::string>()),
                                 .ref_kind = Keep(Text(target, "kind")),
                                 .ref_name = Keep(Text(target, "name")),
                                 .node = Keep(Text(endpoint, "nodeName")),
                                 .zone = Keep(Text(endpoint, "zone")),
                                 .is_ready = ready.is_null() || ready.get<bool>()});
    }
    return slice;
  }

  Node ReadNode(const Json& given) {
    Node node;
    for (const Json& each : Items(Field(given, "status"), "addresses")) {
      const std::string type = Text(each, "type");
      if (type != "InternalIP" && type != "ExternalIP") continue;
      const std::string address = Keep(Text(each, "address"));
      auto& first = type == "InternalIP" ? node.internal_ips : node.external_ips;
      if (!address.empty()) first.try_emplace(FamilyOf(address), address);
    }
    for (const Json& each : Items(Field(given, "status"), "conditions")) {
      if (Text(each, "type") == "Ready") node.is_ready = Text(each, "status") == "True";
    }
    return node;
  }

  Ingress ReadIngress(const Json& given) {
    const Json& spec = Field(given, "spec");
    Ingress ingress;
    const auto add = [&](const std::string& host, const Json& backend) {
      const std::string service = Text(Field(backend, "service"), "name");
      if (service.empty()) return;
      object_.services.push_back(Keep(key_prefix_ + service));
      ingress.routes.push_back({Keep(key_prefix_ + service), Keep(host), HasTls(spec, host)});
    };
    std::set<std::string> unmatched, matched;  // Hosts, by whether a rule has their root path.
    for (const Json& rule : Items(spec, "rules")) {
      const std::string host = Text(rule, "host");
      unmatched.insert(host);
      for (const Json& path : Items(Field(rule, "http"), "paths")) {
        if (!IsRootPath(Text(path, "path"))) continue;
        matched.insert(host);
        add(host, Field(path, "backend"));
      }
    }
    for (const std::string& host : matched) unmatched.erase(host);
    if (unmatched.empty() && !matched.contains("")) unmatched.insert("");
    for (const std::string& host : unmatched) add(host, Field(spec, "defaultBackend"));
    ingress.balancer_addresses = ReadBalancer(given);
    return ingress;
  }

  std::string key_prefix_;
  Object object_;
};

absl::Status Malformed(std::string_view what, std::string_view why) {
  return absl::DataLossError(
      absl::StrFormat("malformed %s: %s", what, ToUtf8(why, kShownErrorBytes)));
}

absl::StatusOr<WatchEvent> ParseWatchEvent(Kind kind, std::string_view line) {
  if (MeasureJson(line).depth > kJsonDepthMax) return Malformed("event", "nested too deeply");
  try {
    const Json given = Json::parse(line);
    const std::string type = Text(given, "type");
    const Json& object = Field(given, "object");
    if (type == "ERROR") {
      const int code = Number(object, "code");
      return absl::Status(
          code == kStatusGone ? absl::StatusCode::kOutOfRange : absl::StatusCode::kUnavailable,
          absl::StrFormat("status %d: %s", code,
                          ToUtf8(Text(object, "message"), kShownErrorBytes)));
    }
    WatchEvent event;
    event.version = Text(Field(object, "metadata"), "resourceVersion");
    if (event.version.empty()) return Malformed("event", "no resourceVersion");
    if (type == "BOOKMARK") return event;
    if (type != "ADDED" && type != "MODIFIED" && type != "DELETED") {
      return Malformed("event", "unknown type " + type);
    }
    event.type = type == "DELETED" ? WatchEvent::Type::kDelete : WatchEvent::Type::kPut;
    event.object = ObjectParser().Read(kind, object);
    return event;
  } catch (const Json::exception& error) {
    return Malformed("event", error.what());
  }
}

}  // namespace

absl::StatusOr<ListPage> ParseListPage(Kind kind, std::string_view text) {
  if (MeasureJson(text).depth > kJsonDepthMax) return Malformed("list", "nested too deeply");
  try {
    ListPage page;
    const Json rest = ParseEach(text, "items", [&](const Json& item) {
      page.objects.push_back(ObjectParser().Read(kind, item));
    });
    page.version = Text(Field(rest, "metadata"), "resourceVersion");
    page.next = Text(Field(rest, "metadata"), "continue");
    if (page.version.empty() || !rest.contains("items") || !Items(rest, "items").empty()) {
      return Malformed("list", "expected a resourceVersion, and objects as items");
    }
    return page;
  } catch (const Json::exception& error) {
    return Malformed("list", error.what());
  }
}

absl::Status WatchParser::Feed(std::string_view bytes,
                               const std::function<absl::Status(WatchEvent)>& take) {
  while (!bytes.empty()) {
    const size_t end = std::min(bytes.find('\n'), bytes.size());
    if (line_.size() + end > kEventBytesMax) {
      return Malformed("event", absl::StrFormat("more than %d bytes", kEventBytesMax));
    }
    line_.append(bytes.substr(0, end));
    if (end == bytes.size()) break;
    bytes.remove_prefix(end + 1);
    if (line_.empty()) continue;
    ASSIGN_OR_RETURN(WatchEvent event, ParseWatchEvent(kind_, std::exchange(line_, "")));
    RETURN_IF_ERROR(take(std::move(event)));
  }
  return absl::OkStatus();
}

}  // namespace pharos::agent::k8s
