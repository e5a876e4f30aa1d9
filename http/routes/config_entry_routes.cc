// /v1/config: resolvers, splitters and ingress gateways; and /v1/catalog/gateway-services: what the
// gateways let in.

#include <algorithm>
#include <array>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "absl/strings/numbers.h"
#include "absl/strings/str_format.h"
#include "base/status_macros.h"
#include "http/api/api.h"
#include "http/json/entry_body.h"
#include "http/routes/routes.h"
#include "http/server/errors.h"
#include "registry/records/records.h"
#include "registry/snapshot/config_entry.h"

namespace pharos::http {
namespace {

using registry::Snapshot;

// Of Consul's, that DNS does without: nobody has any here.
constexpr std::array<std::string_view, 13> kOtherKinds = {
    "service-defaults",   "proxy-defaults", "service-router",    "terminating-gateway",
    "service-intentions", "mesh",           "exported-services", "sameness-group",
    "api-gateway",        "http-route",     "tcp-route",         "inline-certificate",
    "jwt-provider"};

// The argument of a route: `KIND` or `KIND/NAME`.
struct EntryPath {
  registry::EntryKind kind;
  std::string name;
};

absl::StatusOr<EntryPath> ParseEntryPath(const std::string& argument) {
  const size_t slash = argument.find('/');
  const std::string given = argument.substr(0, slash);
  const std::optional<registry::EntryKind> kind = registry::ParseEntryKind(given);
  if (!kind) return absl::NotFoundError(DescribeUnsupportedKind(given));
  return EntryPath{*kind, slash == std::string::npos ? "" : argument.substr(slash + 1)};
}

absl::StatusOr<registry::EntryChange> ReadEntryChange(const Request& request,
                                                      const std::string& argument) {
  if (request.method == Method::kPut) {
    ASSIGN_OR_RETURN(catalog::v1::ConfigEntry definition, ParseConfigEntryBody(request.body));
    return registry::EntryChange::Set(std::move(definition));
  }
  ASSIGN_OR_RETURN(const EntryPath path, ParseEntryPath(argument));
  if (path.name.empty()) return absl::NotFoundError("Must provide both a kind and name to delete");
  return registry::EntryChange{path.kind, path.name};
}

absl::StatusOr<catalog::v1::Command> ReadEntryCommand(const Request& request,
                                                      const std::string& argument) {
  ASSIGN_OR_RETURN(registry::EntryChange change, ReadEntryChange(request, argument));
  catalog::v1::Command command = registry::EntryCommand(std::move(change));
  const std::string cas(request.Parameter("cas").value_or(""));
  if (cas.empty()) return command;
  uint64_t index = 0;
  if (!absl::SimpleAtoi(cas, &index)) {
    return absl::InvalidArgumentError(absl::StrFormat(
        "cas is \"%s\"; expected the entry's ModifyIndex, or 0", cas.substr(0, 64)));
  }
  command.set_cas(index);
  return command;
}

// The response's body after the command has succeeded.
const char* SuccessOf(const Request& request, const catalog::v1::Command& command) {
  if (request.method == Method::kPut) return "true";
  if (!command.has_cas()) return "{}";
  return command.cas() == 0 ? "false" : "true";  // With 0, there was nothing to delete.
}

void ChangeEntry(Api& api, const std::shared_ptr<Exchange>& exchange, const std::string& argument) {
  absl::StatusOr<catalog::v1::Command> command = ReadEntryCommand(exchange->request(), argument);
  if (!command.ok()) return exchange->Respond(ErrorResponse(command.status()));
  const char* const success = SuccessOf(exchange->request(), *command);
  api.context().catalog.Propose(
      *std::move(command), exchange->access()->author(),
      [mailbox = api.mailbox(), exchange, success](const absl::StatusOr<uint64_t>& outcome) {
        LoopMailbox::Post(mailbox, [exchange, success, status = outcome.status()] {
          if (absl::IsAlreadyExists(status)) return exchange->Respond(JsonResponse("false"));
          exchange->Respond(status.ok() ? JsonResponse(success) : ProposalErrorResponse(status));
        });
      });
}

absl::Status WriteEntries(const Snapshot& snapshot, const EntryPath& path, const Access& access,
                          JsonWriter& json) {
  if (!path.name.empty()) {
    const auto* const found = snapshot.entries().Find(path.kind, registry::LowerCase(path.name));
    if (found == nullptr || !access.SeesService(found->name())) {
      return absl::NotFoundError(absl::StrFormat("Config entry not found for \"%s\" / \"%s\"",
                                                 registry::EntryKindName(path.kind), path.name));
    }
    WriteConfigEntry(*found, json);
    return absl::OkStatus();
  }
  std::map<std::string_view, const registry::ConfigEntry*> sorted;
  snapshot.entries().ForEach(path.kind,
                             [&](const std::string& name, const registry::ConfigEntry& entry) {
                               if (access.SeesService(entry.name())) sorted[name] = &entry;
                             });
  json.BeginArray();
  for (const auto& [name, entry] : sorted) WriteConfigEntry(*entry, json);
  json.EndArray();
  return absl::OkStatus();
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
  ASSIGN_OR_RETURN(const EntryPath path, ParseEntryPath(argument));
  return Reading{
      .topics = {Topic::Entries()},
      .index = index,
      .write = [path, access = options.access](
                   const Snapshot& snapshot,
                   JsonWriter& json) { return WriteEntries(snapshot, path, *access, json); },
      .cost = [path](const Snapshot& snapshot) -> size_t {
        return path.name.empty() ? snapshot.entries().count(path.kind) * kWrittenRecordBytes : 0;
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
      json.Field("GatewayKind", registry::EntryKindName(gateway.kind));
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

}  // namespace

void AddConfigEntryRoutes(Api& api) {
  api.AddRead("/v1/config/", Right::Known(), ReadEntries);
  api.AddRead("/v1/catalog/gateway-services/", Right::Known(), ReadGatewayServices);
  const auto change = [&api](const std::shared_ptr<Exchange>& exchange,
                             const std::string& argument) { ChangeEntry(api, exchange, argument); };
  api.router().Add(Method::kPut, "/v1/config", Right::Known(), change);
  api.router().Add(Method::kDelete, "/v1/config/", Right::Known(), change);
}

}  // namespace pharos::http
