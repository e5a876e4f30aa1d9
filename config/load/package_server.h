// The package's pharos.hcl describes a single server on loopback. These three settings give way
// when another source tells the agent to join a cluster. Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "config/syntax/value.h"

namespace pharos::agent {

// Whether `file`, the settings of `path`, has the package's server unchanged and joins nobody.
bool HasPackageServer(std::string_view path, const Value& file);

// Removes the package's server from `merged` if that joins others, or `has_joined`. `source` is the
// package's file, and `earlier` the settings before it, which then apply. A source that states
// bootstrap_expect keeps the agent a server. Returns a message for the operator if anything has
// changed.
std::optional<std::string> DropPackageServer(uint32_t source, const Value& earlier,
                                             const SourceNames& names, bool has_joined,
                                             Value& merged);

}  // namespace pharos::agent
