// Reads the JSON of either cluster, in a form that is the same for every version.
#pragma once

#include <cstdint>
#include <nlohmann/json.hpp>
#include <string>
#include <string_view>

#include "cli/client/api_client.h"

namespace pharos::agent {

// A consistent read, of a value of that type. It is an error if ACLs have removed anything.
absl::StatusOr<nlohmann::json> ReadWhole(const ApiClient& client, const std::string& path,
                                         nlohmann::json::value_t type, uint64_t* index = nullptr);
inline absl::StatusOr<nlohmann::json> ReadList(const ApiClient& client, const std::string& path,
                                               uint64_t* index = nullptr) {
  return ReadWhole(client, path, nlohmann::json::value_t::array, index);
}

// Null, empty or 0 if it is missing or has another type.
const nlohmann::json& FieldOf(const nlohmann::json& object, std::string_view name);
std::string TextField(const nlohmann::json& object, std::string_view name);
uint64_t NumberField(const nlohmann::json& object, std::string_view name);

// Without indexes, and without unset fields, which versions differ in writing. Users' metadata
// stays as it is.
nlohmann::json WithoutUnset(const nlohmann::json& value);
// The same for only these fields.
nlohmann::json Pick(const nlohmann::json& object, std::initializer_list<const char*> names);

}  // namespace pharos::agent
