#include "http/json/service_body.h"

#include <algorithm>
#include <cstdint>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "absl/strings/str_format.h"
#include "base/json/json_writer.h"
#include "base/overloaded.h"
#include "base/status_macros.h"
#include "http/json/check_body.h"
#include "http/json/mesh_body.h"
#include "http/json/ports_body.h"
#include "registry/named_ports.h"

namespace pharos::http {
namespace {

absl::Status CheckPort(std::string_view what, int64_t port) {
  if (port >= 0 && port <= UINT16_MAX) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrFormat("%s is %d; expected a port from 0 to 65535", what, port));
}

absl::Status ReadTaggedAddress(const std::string& tag, const nlohmann::json& value,
                               registry::TaggedAddressDefinition& tagged) {
  int64_t port = 0;
  RETURN_IF_ERROR(ObjectReader(value, "ServiceAddress")
                      .String("Address", tagged.address)
                      .Int("Port", port)
                      .Finish());
  tagged.tag = tag;
  tagged.port = static_cast<int>(port);
  return CheckPort(absl::StrFormat("TaggedAddresses[\"%s\"].Port", tag), port);
}

}  // namespace

absl::Status ReadServiceMembers(ObjectReader& reader, std::string_view port_name,
                                registry::ServiceDefinition& service) {
  using Name = std::string_view;
  using nlohmann::json;
  int64_t port = 0, passing = 1, warning = 1;
  VisitServiceFields(
      service,
      Overloaded{
          [&](Name name, Name, std::string& value) { reader.String(name, value); },
          [&](Name name, Name, bool& value) { reader.Bool(name, value); },
          [&](Name name, Name, int&) { reader.Int(name, port); },
          [&](Name name, Name, std::vector<std::string>& value) { reader.Strings(name, value); },
          [&](Name name, Name, TextPairs& value) { reader.Pairs(name, value); },
          [&](Name name, Name, registry::Locality& value) {
            reader.With(name, [&](const json& given) {
              return ReadLocality(given, value.region, value.zone);
            });
          },
          [&](Name name, Name, std::vector<registry::TaggedAddressDefinition>& value) {
            reader.Each(name, [&](const std::string& tag, const json& given) {
              return ReadTaggedAddress(tag, given, value.emplace_back());
            });
          }});
  reader
      .Each("Ports", [&](const std::string&,
                         const json& given) { return ReadNamedPort(given, service.ports); })
      .With("Weights",
            [&](const json& given) {
              return ObjectReader(given, "Weights")
                  .Int("Passing", passing)
                  .Int("Warning", warning)
                  .Finish();
            })
      .With("Proxy",
            [&](const json& given) {
              service.proxy = ProxyJson(given);
              return ReadProxy(given, service.proxy_destination);
            })
      .With("Connect",
            [&](const json& given) { return ReadConnect(given, service.connect_native); });
  // What reads return may be sent back.
  for (const char* unused : {"Namespace", "Partition", "Datacenter", "PeerName", "ContentHash",
                             "CreateIndex", "ModifyIndex"}) {
    reader.Ignore(unused);
  }
  RETURN_IF_ERROR(reader.Finish());
  service.weight_passing = static_cast<int>(std::clamp<int64_t>(passing, -1, INT32_MAX));
  service.weight_warning = static_cast<int>(std::clamp<int64_t>(warning, -1, INT32_MAX));
  RETURN_IF_ERROR(CheckPort(port_name, port));
  ASSIGN_OR_RETURN(service.port, registry::DefaultPort(service.ports, static_cast<int>(port)));
  return absl::OkStatus();
}

std::string ServiceDefinitionJson(const registry::ServiceDefinition& service) {
  JsonWriter json;
  json.BeginObject();
  json.Field("Name", service.name);
  using Name = std::string_view;
  VisitServiceFields(
      service,
      Overloaded{
          [&](Name name, Name, const std::string& value) {
            // The agent names sidecars.
            if (!value.empty() && !(service.is_sidecar && name == "ID")) json.Field(name, value);
          },
          [&](Name name, Name, bool value) { json.BoolField(name, value); },
          [&](Name name, Name, int value) { json.IntField(name, value); },
          [&](Name name, Name, const std::vector<std::string>& value) {
            if (!value.empty()) json.StringsField(name, value);
          },
          [&](Name name, Name, const TextPairs& value) { json.PairsField(name, value); },
          [&](Name name, Name, const registry::Locality& value) {
            if (!value.empty())
              json.PairsField(name, TextPairs{{"Region", value.region}, {"Zone", value.zone}});
          },
          [&](Name name, Name, const std::vector<registry::TaggedAddressDefinition>& value) {
            json.BeginObject(name);
            for (const registry::TaggedAddressDefinition& tagged : value) {
              json.BeginObject(tagged.tag);
              json.Field("Address", tagged.address);
              json.IntField("Port", tagged.port);
              json.EndObject();
            }
            json.EndObject();
          }});
  WriteNamedPorts("Ports", service.ports, json);
  json.BeginObject("Weights");
  json.IntField("Passing", service.weight_passing);
  json.IntField("Warning", service.weight_warning);
  json.EndObject();
  if (!service.token.empty()) json.Field("Token", service.token);
  if (!service.proxy.empty()) {
    json.RawField("Proxy", service.proxy);
  } else if (!service.proxy_destination.empty()) {
    json.BeginObject("Proxy");
    json.Field("DestinationServiceName", service.proxy_destination);
    json.EndObject();
  }
  if (service.connect_native || !service.sidecar.empty()) {
    json.BeginObject("Connect");
    json.BoolField("Native", service.connect_native);
    for (const registry::ServiceDefinition& each : service.sidecar)
      json.RawField("SidecarService", ServiceDefinitionJson(each));
    json.EndObject();
  }
  json.BeginArray("Checks");
  for (registry::CheckDefinition check : service.checks) {
    // Within a service, a check has the service's.
    check.service_id.clear();
    check.token.clear();
    json.Raw(CheckDefinitionJson(check));
  }
  json.EndArray();
  json.EndObject();
  return json.Take();
}

catalog::v1::Service MakeServiceRecord(const registry::ServiceDefinition& definition) {
  catalog::v1::Service service;
  service.set_id(definition.id);
  service.set_name(definition.name);
  for (const std::string& tag : definition.tags) service.add_tags(tag);
  service.set_address(definition.address);
  service.set_port(static_cast<uint32_t>(definition.port));
  for (const auto& [key, value] : definition.meta) (*service.mutable_meta())[key] = value;
  for (const registry::TaggedAddressDefinition& tagged : definition.tagged_addresses) {
    catalog::v1::TaggedAddress& address = (*service.mutable_tagged_addresses())[tagged.tag];
    address.set_address(tagged.address);
    address.set_port(static_cast<uint32_t>(tagged.port));
  }
  service.mutable_weights()->set_passing(
      static_cast<uint32_t>(std::max(definition.weight_passing, 0)));
  service.mutable_weights()->set_warning(
      static_cast<uint32_t>(std::max(definition.weight_warning, 0)));
  service.set_enable_tag_override(definition.enable_tag_override);
  service.set_kind(definition.kind);
  service.set_socket_path(definition.socket_path);
  service.set_proxy_destination(definition.proxy_destination);
  service.set_proxy(ProxyForCatalog(definition.proxy));
  registry::SetPorts(definition.ports, service);
  service.set_connect_native(definition.connect_native);
  service.mutable_locality()->set_region(definition.locality.region);
  service.mutable_locality()->set_zone(definition.locality.zone);
  return service;
}

}  // namespace pharos::http
