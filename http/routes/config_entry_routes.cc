// /v1/config: the configuration entries that DNS needs, which are ingress gateways; and
// /v1/catalog/gateway-services: what they let in.

#include <algorithm>
#include <array>
#include <string>
#include <string_view>

#include "absl/strings/str_format.h"
#include "http/api/api.h"
#include "http/json/query_body.h"
#include "http/routes/routes.h"
#include "http/server/errors.h"
#include "registry/records.h"

namespace pharos::http {
namespace {

using registry::Snapshot;

// Of Consul's, that DNS does without: nobody has any here.
constexpr std::array<std::string_view, 15> kOtherKinds = {
    "service-defaults",  "proxy-defaults",      "service-resolver",   "service-router",
    "service-splitter",  "terminating-gateway", "service-intentions", "mesh",
    "exported-services", "sameness-group",      "api-gateway",        "http-route",
    "tcp-route",         "inline-certificate",  "jwt-provider"};

void Put(Api& api, const std::shared_ptr<Exchange>& exchange) {
  absl::StatusOr<catalog::v1::IngressGateway> gateway =
      ParseConfigEntryBody(exchange->request().body);
  if (!gateway.ok()) return exchange->Respond(ErrorResponse(gateway.status()));
  catalog::v1::Command command;
  *command.mutable_set_ingress_gateway() = *std::move(gateway);
  api.Propose(exchange, std::move(command), JsonResponse("true"));
}

// `KIND` or `KIND/NAME`, of the one kind there is.
absl::StatusOr<std::string> NameOf(const std::string& argument) {
  const std::string kind(kIngressGatewayKind);
  if (argument == kind) return std::string();
  if (argument.starts_with(kind + "/")) return argument.substr(kind.size() + 1);
  return absl::NotFoundError(absl::StrFormat(
      "unsupported configuration entry kind \"%s\"; expected \"%s\"", argument, kind));
}

absl::StatusOr<Reading> ReadEntries(const Request&, const ReadOptions& options,
                                    const std::string& argument) {
  const auto index = [](const Snapshot& snapshot) { return snapshot.entries_index(); };
  if (std::find(kOtherKinds.begin(), kOtherKinds.end(), argument) != kOtherKinds.end()) {
    return Reading{.topics = {Topic::Entries()},
                   .index = index,
                   .write = [](const Snapshot&, JsonWriter& json) -> absl::Status {
                     json.BeginArray();
                     json.EndArray();
                     return absl::OkStatus();
                   }};
  }
  const absl::StatusOr<std::string> name = NameOf(argument);
  if (!name.ok()) return name.status();
  return Reading{
      .topics = {Topic::Entries()},
      .index = index,
      .write = [name = *name, access = options.access](const Snapshot& snapshot,
                                                       JsonWriter& json) -> absl::Status {
        constexpr auto kKind = registry::EntryKind::kGateway;
        if (!name.empty()) {
          const auto* const found = snapshot.entries().Find(kKind, registry::LowerCase(name));
          if (found == nullptr || !access->SeesService(found->name())) {
            return absl::NotFoundError(absl::StrFormat("Config entry not found for \"%s\" / \"%s\"",
                                                       kIngressGatewayKind, name));
          }
          WriteConfigEntry(*found, json);
          return absl::OkStatus();
        }
        json.BeginArray();
        std::map<std::string, const registry::ConfigEntry*> sorted;
        snapshot.entries().ForEach(kKind, [&](auto& key, auto& entry) { sorted[key] = &entry; });
        for (const auto& [key, gateway] : sorted) {
          if (access->SeesService(gateway->name())) WriteConfigEntry(*gateway, json);
        }
        json.EndArray();
        return absl::OkStatus();
      }};
}

void WriteGatewayServices(const registry::ConfigEntry& gateway, JsonWriter& json) {
  const auto write_name = [&json](std::string_view key, const std::string& name) {
    json.BeginObject(key);
    json.Field("Name", name);
    json.EndObject();
  };
  for (const auto& listener : gateway.definition.gateway().listeners()) {
    for (const auto& service : listener.services()) {
      json.BeginObject();
      write_name("Gateway", gateway.name());
      write_name("Service", service.name());
      json.Field("GatewayKind", kIngressGatewayKind);
      json.UintField("Port", listener.port());
      json.Field("Protocol", listener.protocol());
      if (service.hosts_size() > 0) {
        json.StringsField("Hosts", service.hosts());
      }
      json.UintField("CreateIndex", gateway.create_index);
      json.UintField("ModifyIndex", gateway.modify_index);
      json.EndObject();
    }
  }
}

absl::StatusOr<Reading> ReadGatewayServices(const Request&, const ReadOptions& options,
                                            const std::string& argument) {
  if (argument.empty()) return absl::InvalidArgumentError("Missing gateway name");
  return Reading{.topics = {Topic::Entries()},
                 .index = [](const Snapshot& snapshot) { return snapshot.entries_index(); },
                 .write = [argument, access = options.access](const Snapshot& snapshot,
                                                              JsonWriter& json) -> absl::Status {
                   const auto* const found = snapshot.entries().Find(registry::EntryKind::kGateway,
                                                                     registry::LowerCase(argument));
                   json.BeginArray();
                   if (found != nullptr && access->SeesService(argument)) {
                     WriteGatewayServices(*found, json);
                   }
                   json.EndArray();
                   return absl::OkStatus();
                 }};
}

void Delete(Api& api, const std::shared_ptr<Exchange>& exchange, const std::string& argument) {
  const absl::StatusOr<std::string> name = NameOf(argument);
  if (!name.ok()) return exchange->Respond(ErrorResponse(name.status()));
  if (name->empty()) {
    return exchange->Respond(
        ErrorResponse(absl::NotFoundError("Must provide both a kind and name to delete")));
  }
  catalog::v1::Command command;
  command.mutable_delete_ingress_gateway()->set_name(*name);
  api.Propose(exchange, std::move(command), JsonResponse("{}"));
}

}  // namespace

void AddConfigEntryRoutes(Api& api) {
  api.AddRead("/v1/config/", Right::Known(), ReadEntries);
  api.AddRead("/v1/catalog/gateway-services/", Right::Known(), ReadGatewayServices);
  api.router().Add(Method::kPut, "/v1/config", Right::Known(),
                   [&api](const auto& exchange, const std::string&) { Put(api, exchange); });
  api.router().Add(Method::kDelete, "/v1/config/", Right::Known(),
                   [&api](const auto& exchange, const std::string& argument) {
                     Delete(api, exchange, argument);
                   });
}

}  // namespace pharos::http
