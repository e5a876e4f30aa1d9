// Keys that Consul's files had once, or that people take for keys, and what is written today.
#pragma once

#include <string>
#include <string_view>

#include "config/syntax/value.h"

namespace pharos::agent {

// `checks[0].script was removed in Consul 1.1; use args = ["sh", "-c", "/bin/up"] and
// enable_local_script_checks = true`. `path` is the key as messages have it, with numbers in
// brackets; `value` what was given for it. Empty if nothing is known of the key.
std::string RetiredKeyMessage(std::string_view path, const Value& value);

}  // namespace pharos::agent
