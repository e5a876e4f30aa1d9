// The JSON of /v1/acl/templated-polic*: the built-in templates, and the rules that they stand for.
#pragma once

#include <string>

#include "absl/status/status.h"
#include "base/json/json_writer.h"

namespace pharos::agent {

void WriteTemplates(JsonWriter& json);
// InvalidArgument for an unknown name, or a body without the variable that the template needs.
absl::Status WriteTemplate(const std::string& name, JsonWriter& json);
absl::Status WriteTemplatePreview(const std::string& name, const std::string& body,
                                  JsonWriter& json);

}  // namespace pharos::agent
