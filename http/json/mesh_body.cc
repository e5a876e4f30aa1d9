#include "http/json/mesh_body.h"

#include <array>
#include <nlohmann/json.hpp>
#include <string_view>
#include <utility>

#include "absl/strings/ascii.h"
#include "http/json/json_body.h"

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
                                      "Expose"};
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
      if (!unset && Folded(key) == Folded(name)) named[name] = member;
    }
  }
  return named;
}

}  // namespace

std::string ProxyJson(const nlohmann::json& value) {
  Json proxy = Named(kProxyMembers, value);
  // One block of HCL is no list.
  if (proxy.contains("Upstreams") && proxy["Upstreams"].is_object()) {
    proxy["Upstreams"] = Json::array({proxy["Upstreams"]});
  }
  if (proxy.contains("Upstreams") && proxy["Upstreams"].is_array()) {
    for (Json& upstream : proxy["Upstreams"]) {
      Json type = {{"DestinationType", "service"}};
      type.update(Named(kUpstreamMembers, nlohmann::json(upstream)));
      if (!type.contains("MeshGateway")) type["MeshGateway"] = Json::object();
      upstream = std::move(type);
    }
  }
  for (const char* const name : {"MeshGateway", "Expose"}) {
    if (!proxy.contains(name)) proxy[name] = Json::object();
  }
  Json expose = Named(kExposeMembers, nlohmann::json(proxy["Expose"]));
  if (expose.contains("Paths") && expose["Paths"].is_array()) {
    for (Json& path : expose["Paths"]) {
      path = Named(kPathMembers, nlohmann::json(path));
      if (!path.contains("ParsedFromCheck")) path["ParsedFromCheck"] = false;
    }
  }
  proxy["Expose"] = std::move(expose);
  return proxy.dump(-1, ' ', false, Json::error_handler_t::replace);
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
