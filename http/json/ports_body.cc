#include "http/json/ports_body.h"

#include <cstdint>

#include "absl/strings/str_format.h"
#include "base/json/json_body.h"
#include "base/status_macros.h"

namespace pharos::http {

absl::Status ReadNamedPort(const nlohmann::json& value, std::vector<registry::NamedPort>& ports) {
  registry::NamedPort& port = ports.emplace_back();
  int64_t number = 0;
  RETURN_IF_ERROR(ObjectReader(value, "ServicePort")
                      .String("Name", port.name)
                      .Int("Port", number)
                      .Bool("Default", port.is_default)
                      .Finish());
  if (number < 1 || number > UINT16_MAX) {
    return absl::InvalidArgumentError(
        absl::StrFormat("Ports has the port %d; expected a port from 1 to 65535", number));
  }
  port.port = static_cast<int>(number);
  return absl::OkStatus();
}

void WriteNamedPorts(std::string_view key, const std::vector<registry::NamedPort>& ports,
                     JsonWriter& json) {
  if (ports.empty()) return;
  json.BeginArray(key);
  for (const registry::NamedPort& port : ports) {
    json.BeginObject();
    json.Field("Name", port.name);
    json.IntField("Port", port.port);
    json.BoolField("Default", port.is_default);
    json.EndObject();
  }
  json.EndArray();
}

}  // namespace pharos::http
