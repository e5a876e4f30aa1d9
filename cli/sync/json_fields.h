// Reads JSON in which a field may be absent or null. A field of the wrong type throws
// nlohmann::json::exception, so that it is never mistaken for an empty one.
#pragma once

#include <functional>
#include <nlohmann/json.hpp>
#include <string>
#include <string_view>

namespace pharos::agent::k8s {

using Json = nlohmann::json;

inline const Json& Field(const Json& object, const char* name) {
  static const Json kNull;
  if (object.is_null()) return kNull;
  const auto& fields = object.get_ref<const Json::object_t&>();
  const auto found = fields.find(name);
  return found == fields.end() ? kNull : found->second;
}

inline std::string Text(const Json& object, const char* name) {
  const Json& value = Field(object, name);
  return value.is_null() ? std::string() : value.get<std::string>();
}

inline int Number(const Json& object, const char* name) {
  const Json& value = Field(object, name);
  return value.is_null() ? 0 : static_cast<int>(value.get_ref<const Json::number_unsigned_t&>());
}

inline const Json::array_t& Items(const Json& object, const char* name) {
  static const Json::array_t kNone;
  const Json& value = Field(object, name);
  return value.is_null() ? kNone : value.get_ref<const Json::array_t&>();
}

inline const Json::object_t& Members(const Json& object, const char* name) {
  static const Json::object_t kNone;
  const Json& value = Field(object, name);
  return value.is_null() ? kNone : value.get_ref<const Json::object_t&>();
}

// Passes each object of the array `name` (of the top-level array if `name` is empty) to `take`, and
// returns the rest. Only one of them is in memory at a time.
inline Json ParseEach(std::string_view text, const std::string& name,
                      const std::function<void(const Json&)>& take) {
  bool is_inside = name.empty();
  const int item_depth = name.empty() ? 1 : 2;
  return Json::parse(text, [&](int depth, Json::parse_event_t event, const Json& value) {
    if (event == Json::parse_event_t::key && depth == 1) is_inside = value == name;
    if (event != Json::parse_event_t::object_end || depth != item_depth || !is_inside) return true;
    take(value);
    return false;
  });
}

}  // namespace pharos::agent::k8s
