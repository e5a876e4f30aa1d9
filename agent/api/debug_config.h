// `DebugConfig` of /v1/agent/self: the configuration as the agent uses it, under Consul's names.
#pragma once

#include <string>

#include "base/json/json_writer.h"
#include "config/config.h"

namespace pharos::agent {

// As an object: what people look up when something does not answer where they think, and what
// programs read of Consul's. Secrets stay out.
void WriteDebugConfig(const Config& config, const std::string& node_id, JsonWriter& json);

}  // namespace pharos::agent
