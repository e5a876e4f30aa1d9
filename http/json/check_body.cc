#include "http/json/check_body.h"

#include <limits>

#include "absl/strings/str_format.h"
#include "base/json/json_body.h"
#include "base/json/json_writer.h"
#include "base/overloaded.h"
#include "base/status_macros.h"
#include "base/text/go_duration.h"

namespace pharos::http {
namespace {

using FieldName = std::string_view;

// The first number that is out of range goes to `range`.
auto CheckFieldReader(ObjectReader& reader, absl::Status& range) {
  return Overloaded{
      [&](FieldName name, FieldName, std::string& value) { reader.String(name, value); },
      [&](FieldName name, FieldName, bool& value) { reader.Bool(name, value); },
      [&](FieldName name, FieldName, absl::Duration& value) { reader.Duration(name, value); },
      [&](FieldName name, FieldName, std::vector<std::string>& value) {
        reader.Strings(name, value);
      },
      [&](FieldName name, FieldName, registry::CheckHeader& value) {
        reader.PairsOfLists(name, value);
      },
      [&](FieldName name, FieldName, int& value) {
        int64_t given = 0;
        reader.Int(name, given);
        value = static_cast<int>(given);
        if (given >= 0 && given <= std::numeric_limits<int>::max()) return;
        range.Update(absl::InvalidArgumentError(
            absl::StrFormat("%s is %d; expected a non-negative number", name, given)));
      }};
}

// Leaves out what is empty, zero or false.
auto CheckFieldWriter(JsonWriter& writer) {
  const auto list = [&writer](FieldName name, const std::vector<std::string>& values) {
    writer.StringsField(name, values);
  };
  return Overloaded{
      [&](FieldName name, FieldName, const std::string& value) {
        if (!value.empty()) writer.Field(name, value);
      },
      [&](FieldName name, FieldName, bool value) {
        if (value) writer.BoolField(name, true);
      },
      [&](FieldName name, FieldName, int value) {
        if (value != 0) writer.IntField(name, value);
      },
      [&](FieldName name, FieldName, absl::Duration value) {
        if (value != absl::ZeroDuration()) writer.Field(name, FormatGoDuration(value));
      },
      [list](FieldName name, FieldName, const std::vector<std::string>& values) {
        if (!values.empty()) list(name, values);
      },
      [&writer, list](FieldName name, FieldName, const registry::CheckHeader& header) {
        if (header.empty()) return;
        writer.BeginObject(name);
        for (const auto& [key, values] : header) list(key, values);
        writer.EndObject();
      }};
}

}  // namespace

absl::StatusOr<registry::CheckDefinition> ReadCheckDefinition(const nlohmann::json& value) {
  registry::CheckDefinition check;
  ObjectReader reader(value, "CheckDefinition");
  absl::Status range;
  registry::VisitFieldsToRead(check, CheckFieldReader(reader, range));
  for (const char* unused :
       {"Namespace", "Partition", "EnterpriseMeta", "ProxyGRPC", "ProxyHTTP", "ExposedPort"}) {
    reader.Ignore(unused);
  }
  RETURN_IF_ERROR(reader.Finish());
  RETURN_IF_ERROR(range);
  return check;
}

std::string CheckDefinitionJson(const registry::CheckDefinition& check) {
  JsonWriter writer;
  writer.BeginObject();
  registry::VisitFields(check, CheckFieldWriter(writer));
  if (!check.h2ping_use_tls) writer.BoolField("H2PingUseTLS", false);  // True unless it is given.
  writer.EndObject();
  return writer.Take();
}

absl::StatusOr<registry::CheckDefinition> ReadCatalogDefinition(const nlohmann::json& value) {
  registry::CheckDefinition check;
  check.h2ping_use_tls = false;  // The catalog shows only what was given.
  ObjectReader reader(value, "HealthCheckDefinition");
  absl::Status range;
  registry::VisitCatalogFields(check, CheckFieldReader(reader, range));
  for (const char* unused : {"IntervalDuration", "TimeoutDuration",
                             "DeregisterCriticalServiceAfterDuration", "SessionName", "Status"}) {
    reader.Ignore(unused);
  }
  RETURN_IF_ERROR(reader.Finish());
  RETURN_IF_ERROR(range);
  return check;
}

std::string CatalogDefinitionJson(const registry::CheckDefinition& check) {
  JsonWriter writer;
  writer.BeginObject();
  registry::VisitCatalogFields(check, CheckFieldWriter(writer));
  writer.EndObject();
  const std::string written = writer.Take();
  return written == "{}" ? "" : written;
}

}  // namespace pharos::http
