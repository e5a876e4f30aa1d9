// The JSON shapes of the catalog's records as Consul's clients read them: which members there are,
// in which order, and where nothing is null, [] or {}.
#pragma once

#include <string_view>
#include <vector>

#include "base/json/json_writer.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::http {

// `Proxy`, `Connect` and `Locality`, each where the service has it. `proxy` is the first as JSON;
// empty: what the service says of it.
void WriteMeshIfAny(const registry::Service& service, std::string_view proxy, JsonWriter& json);
// {"lan_ipv4": {"Address": "10.0.0.1", "Port": 80}, ...}, if the service has any.
void WriteTaggedAddresses(std::string_view key, const registry::Service& service, JsonWriter& json);

void WriteNode(const registry::Node& node, JsonWriter& json);
// As in catalog/node and health/service.
// How Consul writes an empty list of tags: as null only in the result of a transaction.
enum class NoTags : uint8_t { kEmptyList, kNull };
void WriteService(const registry::Service& service, JsonWriter& json,
                  NoTags no_tags = NoTags::kEmptyList);
// As in catalog/service: one object of the node and the instance.
void WriteCatalogService(const registry::Node& node, const registry::Service& service,
                         JsonWriter& json);
// `tags` are those of the check's service, none for a check of a node.
void WriteCheck(const registry::HealthCheck& check, std::string_view node,
                const std::vector<std::string>& tags, JsonWriter& json,
                NoTags no_tags = NoTags::kEmptyList);

// The checks that count for an instance: its node's own first, by id, then its own.
std::vector<const registry::HealthCheck*> ChecksOf(const registry::NodeEntry& node,
                                                   const registry::Service& service);
// {"Node": ..., "Service": ..., "Checks": [...]}
void WriteHealthEntry(const registry::NodeEntry& node, const registry::Service& service,
                      JsonWriter& json);

}  // namespace pharos::http
