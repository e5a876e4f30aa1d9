#include "config/syntax/value_json.h"

#include <nlohmann/json.hpp>

namespace pharos::agent {

nlohmann::json ToJson(const Value& value) {
  nlohmann::json json;
  switch (value.kind) {
    case Value::Kind::kNull:
      break;
    case Value::Kind::kBool:
      json = value.boolean;
      break;
    case Value::Kind::kInt:
      json = value.integer;
      break;
    case Value::Kind::kFloat:
      json = value.number;
      break;
    case Value::Kind::kText:
      json = value.text;
      break;
    case Value::Kind::kList:
      json = nlohmann::json::array();
      for (const Value& one : value.list) json.push_back(ToJson(one));
      break;
    case Value::Kind::kMap:
      json = nlohmann::json::object();
      for (const Entry& entry : value.map) json[entry.key] = ToJson(entry.value);
      break;
  }
  return json;
}

}  // namespace pharos::agent
