#include "http/json/catalog_write.h"

#include <nlohmann/json.hpp>
#include <string_view>

#include "absl/strings/ascii.h"
#include "absl/strings/str_format.h"
#include "base/json/json_body.h"
#include "base/json/json_writer.h"
#include "base/status_macros.h"
#include "http/json/check_body.h"
#include "http/json/mesh_body.h"
#include "http/json/read_shape.h"
#include "http/json/service_body.h"

namespace pharos::http {
namespace {

using catalog::v1::Command;
using nlohmann::json;

constexpr size_t kWrittenIdOctets = 36;

absl::Status CheckDatacenter(const std::string& given, const std::string& ours) {
  if (given.empty() || absl::AsciiStrToLower(given) == ours) return absl::OkStatus();
  return absl::InternalError("No path to datacenter");
}

// Any word may be a status; one that is neither passing nor critical counts as a warning.
catalog::v1::HealthStatus ParseStatus(std::string_view status) {
  if (status == "passing") return catalog::v1::HEALTH_STATUS_PASSING;
  if (status == "critical" || status.empty()) return catalog::v1::HEALTH_STATUS_CRITICAL;
  return catalog::v1::HEALTH_STATUS_WARNING;
}

bool IsOther(std::string_view status) { return !status.empty() && !registry::ParseHealth(status); }

// Adds a member to the JSON object, which may be an empty string.
std::string WithMember(std::string definition, std::string_view name, const std::string& value) {
  JsonWriter writer;
  writer.BeginObject();
  writer.Field(name, value);
  writer.EndObject();
  std::string written = writer.Take();
  if (definition.empty()) return written;
  definition.back() = ',';
  return definition + written.substr(1);
}

absl::Status CheckNode(const catalog::v1::Register& change) {
  const catalog::v1::Node& node = change.node();
  if (node.name().empty()) return absl::InternalError("Must provide node");
  if (node.address().empty() && !change.skip_node_update()) {
    return absl::InternalError("Must provide address if SkipNodeUpdate is not set");
  }
  if (!node.id().empty() && node.id().size() != kWrittenIdOctets) {
    return absl::InternalError("Bad node ID: uuid string is wrong length");
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status ReadServiceBody(const json& value, catalog::v1::Service& service) {
  registry::ServiceDefinition definition;
  ObjectReader reader(value, "NodeService");
  reader.String("Service", definition.name).Ignore("LocallyRegisteredAsSidecar");
  RETURN_IF_ERROR(ReadServiceMembers(reader, "Service.Port", definition));
  service = MakeServiceRecord(definition);
  if (service.name().empty() && !service.id().empty()) {
    return absl::InternalError("Must provide service name with ID");
  }
  return absl::OkStatus();
}

absl::Status ReadCheck(const json& value, const std::string& node,
                       catalog::v1::HealthCheck& check) {
  std::string status, check_node, session_name;
  ObjectReader reader(value, "HealthCheck");
  reader.String("Node", check_node)
      .String("CheckID", *check.mutable_id())
      .String("Name", *check.mutable_name())
      .String("Status", status)
      .String("Notes", *check.mutable_notes())
      .String("Output", *check.mutable_output())
      .String("ServiceID", *check.mutable_service_id())
      .String("Type", *check.mutable_type())
      .String("Interval", *check.mutable_interval())
      .String("Timeout", *check.mutable_timeout())
      .With("Definition", [&](const json& given) {
        ASSIGN_OR_RETURN(const registry::CheckDefinition definition, ReadCatalogDefinition(given));
        check.set_definition(CatalogDefinitionJson(definition));
        if (check.type().empty()) check.set_type(registry::TypeWordOf(definition));
        return ObjectReader(given, "HealthCheckDefinition")
            .String("SessionName", session_name)
            .IgnoreOthers()
            .Finish();
      });
  for (const char* unused : {"ServiceName", "ServiceTags", "Namespace", "Partition", "PeerName",
                             "CreateIndex", "ModifyIndex", "ExposedPort"}) {
    reader.Ignore(unused);
  }
  RETURN_IF_ERROR(reader.Finish());
  if (!check_node.empty() && absl::AsciiStrToLower(check_node) != absl::AsciiStrToLower(node)) {
    return absl::InternalError(absl::StrFormat(
        "check \"%s\" belongs to node \"%s\"; expected the node being registered, \"%s\"",
        check.id(), check_node, node));
  }
  check.set_status(ParseStatus(status));
  // Where kv::SessionChecks and registry::OtherState find them.
  if (!session_name.empty()) {
    check.set_definition(WithMember(check.definition(), "SessionName", session_name));
  }
  if (IsOther(status)) check.set_definition(WithMember(check.definition(), "Status", status));
  if (check.id().empty()) check.set_id(check.name());
  return absl::OkStatus();
}

absl::StatusOr<Command> ParseCatalogRegister(const std::string& body,
                                             const std::string& datacenter) {
  ASSIGN_OR_RETURN(json value, ParseJsonBody(body));
  MakeRegistration(value);
  Command command;
  catalog::v1::Register& change = *command.mutable_register_();
  catalog::v1::Node& node = *change.mutable_node();
  TextPairs tagged_addresses, meta;
  bool skip_node_update = false;
  std::vector<const json*> services, checks;
  const auto take_service = [&services](const json& given) {
    services.push_back(&given);
    return absl::OkStatus();
  };
  const auto take_check = [&checks](const json& given) {
    checks.push_back(&given);
    return absl::OkStatus();
  };
  ObjectReader reader(value, "RegisterRequest");
  reader.String("ID", *node.mutable_id())
      .String("Node", *node.mutable_name())
      .String("Address", *node.mutable_address())
      .String("Datacenter", *node.mutable_datacenter())
      .Pairs("TaggedAddresses", tagged_addresses)
      .Pairs("NodeMeta", meta)
      .Bool("SkipNodeUpdate", skip_node_update)
      .With("Service", take_service)
      .Each("Services", [&](const std::string&, const json& given) { return take_service(given); })
      .With("Check", take_check)
      .Each("Checks", [&](const std::string&, const json& given) { return take_check(given); })
      .With("Locality", [&node](const json& locality) {
        return ReadLocality(locality, *node.mutable_locality()->mutable_region(),
                            *node.mutable_locality()->mutable_zone());
      });
  for (const char* unused : {"WriteRequest", "Token", "EnterpriseMeta", "Namespace", "Partition",
                             "PeerName", "CreateIndex", "ModifyIndex"}) {
    reader.Ignore(unused);
  }
  RETURN_IF_ERROR(reader.Finish());
  RETURN_IF_ERROR(CheckDatacenter(node.datacenter(), datacenter));
  change.set_skip_node_update(skip_node_update);
  AddPairs(tagged_addresses, *node.mutable_tagged_addresses());
  AddPairs(meta, *node.mutable_meta());
  RETURN_IF_ERROR(CheckNode(change));
  for (const json* service : services) {
    RETURN_IF_ERROR(ReadServiceBody(*service, *change.add_services()));
  }
  for (const json* check : checks) {
    RETURN_IF_ERROR(ReadCheck(*check, node.name(), *change.add_checks()));
  }
  return command;
}

absl::StatusOr<Command> ParseCatalogDeregister(const std::string& body,
                                               const std::string& datacenter) {
  ASSIGN_OR_RETURN(json value, ParseJsonBody(body));
  MakeDeregistration(value);
  Command command;
  catalog::v1::Deregister& change = *command.mutable_deregister();
  std::string given_datacenter;
  RETURN_IF_ERROR(ObjectReader(value, "DeregisterRequest")
                      .String("Node", *change.mutable_node())
                      .String("ServiceID", *change.mutable_service_id())
                      .String("CheckID", *change.mutable_check_id())
                      .String("Datacenter", given_datacenter)
                      .Ignore("Address")
                      .Ignore("WriteRequest")
                      .Ignore("Namespace")
                      .Ignore("Partition")
                      .Ignore("PeerName")
                      .Finish());
  RETURN_IF_ERROR(CheckDatacenter(given_datacenter, datacenter));
  if (change.node().empty()) return absl::InternalError("Must provide node");
  return command;
}

}  // namespace pharos::http
