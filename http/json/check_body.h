// A check's definition in JSON: as an agent takes it, and as the catalog shows it.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <string>

#include "absl/status/statusor.h"
#include "registry/records/check_definition.h"

namespace pharos::http {

// All fields. InvalidArgument for an unknown member, a wrong type or a negative number.
absl::StatusOr<registry::CheckDefinition> ReadCheckDefinition(const nlohmann::json& value);
// In the form that ReadCheckDefinition reads back as the same.
std::string CheckDefinitionJson(const registry::CheckDefinition& check);

// The `Definition` of a check in the catalog. Errors as above.
absl::StatusOr<registry::CheckDefinition> ReadCatalogDefinition(const nlohmann::json& value);
// Empty if no field is set.
std::string CatalogDefinitionJson(const registry::CheckDefinition& check);

}  // namespace pharos::http
