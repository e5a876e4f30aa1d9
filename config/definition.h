// Services and checks that are registered from configuration files, and the watches' neighbours: a
// `service { ... }` or `check { ... }` as plain values.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "config/problems.h"
#include "config/syntax/value.h"
#include "registry/records/service_definition.h"

namespace pharos::agent {

using registry::CheckDefinition;
using registry::CheckType;
using registry::ServiceDefinition;
using registry::TaggedAddressDefinition;

// What reading definitions yields besides them. Warnings carry their position.
struct DefinitionNotes {
  std::vector<std::string> warnings;
  std::vector<std::string> no_effect_keys;  // `service.namespace`: taken and not used.
};

// Read the values of `services` and `checks` of a checked tree (null: none). Field names are
// compared without regard to case and underscores (serviceid, ServiceID, service_id), as Consul
// takes them all. What is wrong goes to `problems`: unknown fields, wrong types, no name, ports,
// weights, metadata, a timed check without interval, a check of no kind, scripts when
// `scripts_enabled` is false, an id given twice. `names` is for warnings.
std::vector<ServiceDefinition> ReadServices(const Value* services, bool scripts_enabled,
                                            const SourceNames& names, Problems& problems,
                                            DefinitionNotes& notes);
std::vector<CheckDefinition> ReadChecks(const Value* checks, bool scripts_enabled,
                                        Problems& problems, DefinitionNotes& notes);

// Why a check cannot be run as it is defined, in Consul's words; empty if it can.
std::string_view WhyNotACheck(const CheckDefinition& check);

// What is wrong with the name, metadata or proxy of a service, in Consul's words; empty if nothing.
std::string WhyNotAService(const ServiceDefinition& service);

// Why a set of metadata is not one (at most 64 pairs, keys of at most 128 octets A-Za-z0-9_- that
// do not start with `consul-`, values of at most 512), in Consul's words; empty if it is.
std::string CheckMetadata(const TextPairs& pairs);

// Why DNS cannot find something of this name, in Consul's words after `Node name "x" `; empty if it
// can: letters, digits and dashes, 1 to 63 of them.
std::string WhyNotDnsLabel(std::string_view name);

}  // namespace pharos::agent
