#include "http/json/mesh_body.h"

#include <algorithm>
#include <array>
#include <cstdint>
#include <nlohmann/json.hpp>
#include <string_view>
#include <utility>

#include "absl/strings/ascii.h"
#include "base/json/json_body.h"

namespace pharos::http {
namespace {

using Json = nlohmann::ordered_json;

constexpr std::array kProxyMembers = {"DestinationServiceName",
                                      "DestinationServiceID",
                                      "LocalServiceAddress",
                                      "LocalServicePort",
                                      "LocalServiceSocketPath",
                                      "Mode",
                                      "TransparentProxy",
                                      "Config",
                                      "Upstreams",
                                      "MeshGateway",
                                      "Expose",
                                      "MutualTLSMode",
                                      "AccessLogs",
                                      "EnvoyExtensions"};
constexpr std::array kGatewayMembers = {"Mode"};
constexpr std::array kTransparentMembers = {"OutboundListenerPort", "DialedDirectly"};
constexpr std::array kAccessLogMembers = {"Enabled", "DisableListenerLogs", "Type",
                                          "Path",    "JSONFormat",          "TextFormat"};
constexpr std::array kExtensionMembers = {"Name", "Required", "Arguments", "ConsulVersion",
                                          "EnvoyVersion"};
constexpr std::array kUpstreamMembers = {"DestinationType",
                                         "DestinationNamespace",
                                         "DestinationPartition",
                                         "DestinationPeer",
                                         "DestinationName",
                                         "Datacenter",
                                         "LocalBindAddress",
                                         "LocalBindPort",
                                         "LocalBindSocketPath",
                                         "LocalBindSocketMode",
                                         "Config",
                                         "MeshGateway"};
constexpr std::array kExposeMembers = {"Checks", "Paths"};
constexpr std::array kPathMembers = {"ListenerPort", "Path", "LocalPathPort", "Protocol",
                                     "ParsedFromCheck"};

// A name without what its spelling may differ in.
std::string Folded(std::string_view name) {
  std::string folded = absl::AsciiStrToLower(absl::string_view(name.data(), name.size()));
  std::erase(folded, '_');
  return folded;
}

bool HasTypeOf(std::string_view name, const nlohmann::json& value) {
  const auto is_one_of = [name](std::initializer_list<std::string_view> names) {
    return std::ranges::count(names, name) > 0;
  };
  if (name.ends_with("Port"))
    return value.is_number_unsigned() ? value <= UINT32_MAX : value.is_number_integer();
  if (is_one_of({"Upstreams", "Paths", "EnvoyExtensions"})) return value.is_structured();
  if (is_one_of(
          {"Config", "Arguments", "MeshGateway", "Expose", "TransparentProxy", "AccessLogs"})) {
    return value.is_object();
  }
  const bool is_flag = is_one_of({"Checks", "ParsedFromCheck", "DialedDirectly", "Enabled",
                                  "DisableListenerLogs", "Required"});
  return is_flag ? value.is_boolean() : value.is_string();
}

// The members of an object that have one of the names, under these and in their order. What is not
// set is left out, as Go does.
template <size_t kCount>
Json Named(const std::array<const char*, kCount>& names, const nlohmann::json& value) {
  Json named = Json::object();
  if (!value.is_object()) return named;
  for (const char* const name : names) {
    for (const auto& [key, member] : value.items()) {
      // NOLINTNEXTLINE(readability-container-size-empty): no JSON string is empty().
      const bool unset = member.is_null() || member == "" || member == 0 || member == false;
      if (!unset && Folded(key) == Folded(name) && HasTypeOf(name, member)) named[name] = member;
    }
  }
  return named;
}

// The same for a member that is an object or a list of objects, if it is there.
template <size_t kCount>
void NameNested(Json& parent, const char* name, const std::array<const char*, kCount>& names) {
  if (!parent.contains(name)) return;
  Json& nested = parent[name];
  if (nested.is_object()) {
    nested = Named(names, nlohmann::json(nested));
  } else {
    for (Json& each : nested) each = Named(names, nlohmann::json(each));
  }
}

template <size_t kCount>
void NameList(Json& parent, const char* name, const std::array<const char*, kCount>& names) {
  // One block of HCL is no list.
  if (parent.contains(name) && parent[name].is_object()) parent[name] = Json::array({parent[name]});
  NameNested(parent, name, names);
}

}  // namespace

std::string ProxyJson(const nlohmann::json& value) {
  Json proxy = Named(kProxyMembers, value);
  NameList(proxy, "Upstreams", kUpstreamMembers);
  if (proxy.contains("Upstreams")) {
    for (Json& upstream : proxy["Upstreams"]) {
      if (!upstream.contains("MeshGateway")) upstream["MeshGateway"] = Json::object();
      NameNested(upstream, "MeshGateway", kGatewayMembers);
    }
  }
  for (const char* const name : {"MeshGateway", "Expose"}) {
    if (!proxy.contains(name)) proxy[name] = Json::object();
  }
  NameNested(proxy, "MeshGateway", kGatewayMembers);
  NameNested(proxy, "TransparentProxy", kTransparentMembers);
  NameNested(proxy, "AccessLogs", kAccessLogMembers);
  NameList(proxy, "EnvoyExtensions", kExtensionMembers);
  NameNested(proxy, "Expose", kExposeMembers);
  Json& expose = proxy["Expose"];
  NameList(expose, "Paths", kPathMembers);
  if (expose.contains("Paths")) {
    for (Json& path : expose["Paths"]) {
      if (!path.contains("ParsedFromCheck")) path["ParsedFromCheck"] = false;
    }
  }
  return proxy.dump(-1, ' ', false, Json::error_handler_t::replace);
}

std::string WithDestinationTypes(const std::string& proxy_json) {
  Json proxy = Json::parse(proxy_json, nullptr, false);
  if (!proxy.contains("Upstreams")) return proxy_json;
  for (Json& upstream : proxy["Upstreams"]) {
    Json typed = {{"DestinationType", "service"}};
    typed.update(upstream);
    upstream = std::move(typed);
  }
  return proxy.dump();
}

std::string ProxyForCatalog(const std::string& proxy_json) {
  if (proxy_json.empty()) return {};
  const Json proxy = Json::parse(proxy_json, nullptr, false);
  for (const auto& [name, member] : proxy.items()) {
    if (name != "DestinationServiceName" && !member.empty()) return proxy_json;
  }
  return {};
}

absl::Status ReadProxy(const nlohmann::json& value, std::string& destination) {
  return ObjectReader(value, "Proxy")
      .String("DestinationServiceName", destination)
      .IgnoreOthers()
      .Finish();
}

absl::Status ReadConnect(const nlohmann::json& value, bool& native) {
  return ObjectReader(value, "Connect").Bool("Native", native).IgnoreOthers().Finish();
}

absl::Status ReadLocality(const nlohmann::json& value, std::string& region, std::string& zone) {
  return ObjectReader(value, "Locality").String("Region", region).String("Zone", zone).Finish();
}

}  // namespace pharos::http
