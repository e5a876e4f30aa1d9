#include "config/sidecar.h"

#include <nlohmann/json.hpp>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/sockets/ip_address.h"
#include "http/json/mesh_body.h"

namespace pharos::agent {
namespace {

constexpr std::string_view kSuffix = "-sidecar-proxy";
constexpr absl::Duration kCheckInterval = absl::Seconds(10);

// What a sidecar's proxy stands for, unless it was given.
std::string CompleteProxy(const ServiceDefinition& service, const ServiceDefinition& sidecar) {
  nlohmann::json proxy = nlohmann::json::parse(sidecar.proxy.empty() ? "{}" : sidecar.proxy);
  const nlohmann::json defaults = {{"DestinationServiceName", sidecar.proxy_destination},
                                   {"DestinationServiceID", service.id},
                                   {"LocalServiceAddress", "127.0.0.1"},
                                   {"LocalServicePort", service.port}};
  for (const auto& [key, value] : defaults.items()) {
    if (!proxy.contains(key)) proxy[key] = value;
  }
  return http::ProxyJson(proxy);
}

}  // namespace

std::string SidecarName(std::string_view service) {
  return absl::StrCat(std::string(service), std::string(kSuffix));
}

std::string_view WhyNotASidecar(const ServiceDefinition& given) {
  if (!given.id.empty()) {
    return "A SidecarService cannot specify an ID as this is managed by the agent";
  }
  if (!given.sidecar.empty()) return "A SidecarService cannot have a nested SidecarService";
  return {};
}

void FillSidecar(const ServiceDefinition& service, ServiceDefinition& sidecar) {
  sidecar.is_sidecar = true;
  sidecar.id = SidecarName(service.id);
  if (sidecar.name.empty()) sidecar.name = SidecarName(service.name);
  if (sidecar.kind.empty()) sidecar.kind = "connect-proxy";
  if (sidecar.proxy_destination.empty()) sidecar.proxy_destination = service.name;
  sidecar.proxy = CompleteProxy(service, sidecar);
  if (sidecar.address.empty()) sidecar.address = service.address;
  if (sidecar.tags.empty()) sidecar.tags = service.tags;
  if (sidecar.meta.empty()) sidecar.meta = service.meta;
  if (sidecar.token.empty()) sidecar.token = service.token;
  if (sidecar.locality == registry::Locality()) sidecar.locality = service.locality;
}

void FinishSidecar(int port, ServiceDefinition& sidecar) {
  sidecar.port = port;
  if (!sidecar.checks.empty()) return;
  const std::string service = sidecar.id.substr(0, sidecar.id.size() - kSuffix.size());
  const std::optional<IpAddress> ip = IpAddress::Parse(sidecar.address);
  CheckDefinition listens;
  listens.id = absl::StrFormat("service:%s:1", sidecar.id);
  listens.name = "Connect Sidecar Listening";
  listens.service_id = sidecar.id;
  listens.tcp =
      SocketAddress{ip.value_or(IpAddress::V4({127, 0, 0, 1})), static_cast<uint16_t>(port)}
          .ToString();
  listens.interval = kCheckInterval;
  CheckDefinition alias;
  alias.id = absl::StrFormat("service:%s:2", sidecar.id);
  alias.name = absl::StrCat("Connect Sidecar Aliasing ", service);
  alias.service_id = sidecar.id;
  alias.alias_service = service;
  sidecar.checks = {std::move(listens), std::move(alias)};
}

}  // namespace pharos::agent
