// The JSON of configuration entries, both ways.
#pragma once

#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "base/json/json_writer.h"
#include "proto/catalog.pb.h"
#include "registry/snapshot/config_entry.h"

namespace pharos::http {

// The entry that a body defines. As in Consul, the body may be HCL that was converted to JSON
// without a schema: an object may come as a list of blocks, and a list of one block as an object.
// InvalidArgument that names the field. The catalog's own rules are in registry/command.h.
absl::StatusOr<catalog::v1::ConfigEntry> ParseConfigEntryBody(const std::string& body);

// As /v1/config gives it.
void WriteConfigEntry(const registry::ConfigEntry& entry, JsonWriter& json);

std::string DescribeUnsupportedKind(std::string_view kind);

}  // namespace pharos::http
