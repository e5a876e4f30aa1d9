// A configuration's value as JSON, for the parts that are handed on as they were written.
#pragma once

#include <nlohmann/json_fwd.hpp>

#include "config/syntax/value.h"

namespace pharos::agent {

nlohmann::json ToJson(const Value& value);

}  // namespace pharos::agent
