#include "cli/import/import_json.h"

#include <utility>

#include "base/status_macros.h"

namespace pharos::agent {

absl::StatusOr<nlohmann::json> ReadWhole(const ApiClient& client, const std::string& path,
                                         nlohmann::json::value_t type, uint64_t* index) {
  ASSIGN_OR_RETURN(const ApiReply reply, client.Get(path, {{"consistent", ""}}));
  if (reply.is_filtered()) {
    return absl::PermissionDeniedError("the token may read only part of /v1/" + path);
  }
  if (index != nullptr) *index = reply.index();
  nlohmann::json value = nlohmann::json::parse(reply.body, nullptr, false);
  if (value.type() == type) return value;
  // As for a node that does not exist.
  if (value.is_null() && type == nlohmann::json::value_t::object) return nlohmann::json::object();
  return absl::DataLossError("/v1/" + path + " does not return the JSON of Consul's API");
}

const nlohmann::json& FieldOf(const nlohmann::json& object, std::string_view name) {
  static const auto* const kNull = new nlohmann::json;
  const auto found = object.find(name);
  return found == object.end() ? *kNull : *found;
}

std::string TextField(const nlohmann::json& object, std::string_view name) {
  const nlohmann::json& field = FieldOf(object, name);
  return field.is_string() ? field.get<std::string>() : "";
}

uint64_t NumberField(const nlohmann::json& object, std::string_view name) {
  const nlohmann::json& field = FieldOf(object, name);
  return field.is_number_unsigned() ? field.get<uint64_t>() : 0;
}

nlohmann::json WithoutUnset(const nlohmann::json& value) {
  if (value.is_array()) {
    nlohmann::json all = nlohmann::json::array();
    for (const nlohmann::json& each : value) all.push_back(WithoutUnset(each));
    return all;
  }
  if (!value.is_object()) return value;
  nlohmann::json rest = nlohmann::json::object();
  for (const auto& [name, given] : value.items()) {
    nlohmann::json field = name.ends_with("Meta") || name == "Config" ? given : WithoutUnset(given);
    const bool is_unset = field.empty() ||
                          (field.is_string() && field.get<std::string>().empty()) ||
                          field == false || field == "0s" || (field == 0 && name != "Warning");
    if (!is_unset && name != "CreateIndex" && name != "ModifyIndex") rest[name] = std::move(field);
  }
  return rest;
}

nlohmann::json Pick(const nlohmann::json& object, std::initializer_list<const char*> names) {
  nlohmann::json picked;
  for (const char* name : names) picked[name] = FieldOf(object, name);
  return WithoutUnset(picked);
}

}  // namespace pharos::agent
