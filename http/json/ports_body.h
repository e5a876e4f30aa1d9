// `Ports`, a service's named ports, in JSON.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "base/json/json_writer.h"
#include "registry/records/types.h"

namespace pharos::http {

// Appends one element of the list.
absl::Status ReadNamedPort(const nlohmann::json& value, std::vector<registry::NamedPort>& ports);
// Writes nothing for an empty list.
void WriteNamedPorts(std::string_view key, const std::vector<registry::NamedPort>& ports,
                     JsonWriter& json);

}  // namespace pharos::http
