#include "http/json/shapes.h"

#include "absl/strings/str_cat.h"
#include "http/json/ports_body.h"
#include "registry/records/other_state.h"

namespace pharos::http {
namespace {

using registry::HealthCheck;
using registry::Node;
using registry::NodeEntry;
using registry::Service;

void WriteWeights(std::string_view key, const Service& service, JsonWriter& json) {
  json.BeginObject(key);
  json.IntField("Passing", service.weight_passing);
  json.IntField("Warning", service.weight_warning);
  json.EndObject();
}

void WriteProxy(std::string_view key, const registry::ServiceDetails& details, JsonWriter& json) {
  if (!details.proxy.empty()) return json.RawField(key, details.proxy);
  json.BeginObject(key);
  if (!details.proxy_destination.empty()) {
    json.Field("DestinationServiceName", details.proxy_destination);
  }
  for (const char* empty : {"MeshGateway", "Expose"}) {
    json.BeginObject(empty);
    json.EndObject();
  }
  json.EndObject();
}

// The members of a service mesh that clients expect, and of which we know little.
void WriteMesh(std::string_view proxy_key, std::string_view connect_key, const Service& service,
               JsonWriter& json) {
  WriteProxy(proxy_key, service.details.get(), json);
  json.BeginObject(connect_key);
  if (service.connect_native) json.BoolField("Native", true);
  json.EndObject();
}

void WriteLocality(std::string_view key, const registry::Locality& locality, JsonWriter& json) {
  if (locality.empty()) return;
  json.BeginObject(key);
  json.Field("Region", locality.region);
  json.Field("Zone", locality.zone);
  json.EndObject();
}

void WritePairsOrNull(std::string_view key, const registry::StringPairs& pairs, JsonWriter& json) {
  if (pairs.empty()) return json.RawField(key, "null");
  json.PairsField(key, pairs);
}

void WriteIndexes(uint64_t create_index, uint64_t modify_index, JsonWriter& json) {
  json.UintField("CreateIndex", create_index);
  json.UintField("ModifyIndex", modify_index);
}

void WriteTags(std::string_view name, const std::vector<std::string>& tags, NoTags no_tags,
               JsonWriter& json) {
  if (tags.empty() && no_tags == NoTags::kNull) return json.RawField(name, "null");
  json.StringsField(name, tags);
}

}  // namespace

void WriteTaggedAddresses(std::string_view key, const Service& service, JsonWriter& json) {
  if (service.details->tagged_addresses.empty()) return;
  json.BeginObject(key);
  for (const registry::TaggedAddress& tagged : service.details->tagged_addresses) {
    json.BeginObject(tagged.name);
    json.Field("Address", tagged.address);
    json.IntField("Port", tagged.port);
    json.EndObject();
  }
  json.EndObject();
}

void WriteMeshIfAny(const Service& service, std::string_view proxy, JsonWriter& json) {
  if (!proxy.empty()) {
    json.RawField("Proxy", proxy);
  } else if (!service.details->proxy_destination.empty()) {
    json.BeginObject("Proxy");
    json.Field("DestinationServiceName", service.details->proxy_destination);
    json.EndObject();
  }
  if (service.connect_native) {
    json.BeginObject("Connect");
    json.BoolField("Native", true);
    json.EndObject();
  }
  WriteLocality("Locality", service.details->locality, json);
}

void WriteNode(const Node& node, JsonWriter& json) {
  json.BeginObject();
  json.Field("ID", node.id);
  json.Field("Node", node.name);
  json.Field("Address", node.address);
  json.Field("Datacenter", node.datacenter);
  WritePairsOrNull("TaggedAddresses", node.tagged_addresses, json);
  WritePairsOrNull("Meta", node.meta, json);
  WriteLocality("Locality", node.locality, json);
  WriteIndexes(node.create_index, node.modify_index, json);
  json.EndObject();
}

void WriteService(const Service& service, JsonWriter& json, NoTags no_tags) {
  json.BeginObject();
  if (!service.details->kind.empty()) json.Field("Kind", service.details->kind);
  json.Field("ID", service.id);
  json.Field("Service", service.name);
  WriteTags("Tags", service.tags.get(), no_tags, json);
  json.Field("Address", service.address);
  WriteTaggedAddresses("TaggedAddresses", service, json);
  WritePairsOrNull("Meta", service.meta, json);
  json.IntField("Port", service.port);
  WriteNamedPorts("Ports", service.details->ports, json);
  if (!service.details->socket_path.empty()) json.Field("SocketPath", service.details->socket_path);
  WriteWeights("Weights", service, json);
  json.BoolField("EnableTagOverride", service.enable_tag_override);
  WriteMesh("Proxy", "Connect", service, json);
  WriteLocality("Locality", service.details->locality, json);
  WriteIndexes(service.create_index, service.modify_index, json);
  json.EndObject();
}

void WriteCatalogService(const Node& node, const Service& service, JsonWriter& json) {
  json.BeginObject();
  json.Field("ID", node.id);
  json.Field("Node", node.name);
  json.Field("Address", node.address);
  json.Field("Datacenter", node.datacenter);
  WritePairsOrNull("TaggedAddresses", node.tagged_addresses, json);
  WritePairsOrNull("NodeMeta", node.meta, json);
  json.Field("ServiceKind", service.details->kind);
  json.Field("ServiceID", service.id);
  json.Field("ServiceName", service.name);
  json.StringsField("ServiceTags", service.tags);
  json.Field("ServiceAddress", service.address);
  WriteTaggedAddresses("ServiceTaggedAddresses", service, json);
  WriteWeights("ServiceWeights", service, json);
  json.PairsField("ServiceMeta", service.meta);
  json.IntField("ServicePort", service.port);
  WriteNamedPorts("ServicePorts", service.details->ports, json);
  if (!service.details->socket_path.empty())
    json.Field("ServiceSocketPath", service.details->socket_path);
  json.BoolField("ServiceEnableTagOverride", service.enable_tag_override);
  WriteMesh("ServiceProxy", "ServiceConnect", service, json);
  WriteLocality("ServiceLocality", service.details->locality, json);
  WriteIndexes(service.create_index, service.modify_index, json);
  json.EndObject();
}

void WriteCheck(const HealthCheck& check, std::string_view node,
                const std::vector<std::string>& tags, JsonWriter& json, NoTags no_tags) {
  json.BeginObject();
  json.Field("Node", node);
  json.Field("CheckID", check.id);
  json.Field("Name", check.name);
  if (const std::string_view other = registry::OtherState(check.definition.get()); other.empty()) {
    json.Field("Status", HealthName(check.status));
  } else {
    json.RawField("Status", absl::StrCat("\"", std::string(other), "\""));
  }
  json.Field("Notes", check.notes);
  json.Field("Output", check.output);
  json.Field("ServiceID", check.service_id);
  json.Field("ServiceName", check.service_name);
  WriteTags("ServiceTags", tags, no_tags, json);
  json.Field("Type", check.type);
  json.Field("Interval", check.interval);
  json.Field("Timeout", check.timeout);
  json.RawField("Definition", check.definition.empty() ? "{}" : check.definition);
  WriteIndexes(check.create_index, check.modify_index, json);
  json.EndObject();
}

std::vector<const HealthCheck*> ChecksOf(const NodeEntry& node, const Service& service) {
  std::vector<const HealthCheck*> checks;
  for (const HealthCheck* check : node.ChecksOf("")) checks.push_back(check);
  for (const HealthCheck* check : node.ChecksOf(service.id)) checks.push_back(check);
  return checks;
}

void WriteHealthEntry(const NodeEntry& node, const Service& service, JsonWriter& json) {
  static const std::vector<std::string> kNoTags;
  json.BeginObject();
  json.Key("Node");
  WriteNode(*node.node, json);
  json.Key("Service");
  WriteService(service, json);
  json.BeginArray("Checks");
  for (const HealthCheck* check : ChecksOf(node, service)) {
    WriteCheck(*check, node.node->name, check->service_id.empty() ? kNoTags : service.tags.get(),
               json);
  }
  json.EndArray();
  json.EndObject();
}

}  // namespace pharos::http
