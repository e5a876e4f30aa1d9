// The state of an instance or a node, from its checks.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "registry/records/types.h"

namespace pharos::http {

// How an instance or a node is, the worst first.
enum class RowState : uint8_t { kCritical, kMaintenance, kWarning, kPassing };
std::string_view NameOf(RowState state);

// Of those that do not pass: maintenance, then critical ones, then warnings; null: all pass.
const registry::HealthCheck* WorstOf(const std::vector<const registry::HealthCheck*>& checks);
// The state that a result of WorstOf gives.
RowState StateOf(const registry::HealthCheck* worst);

// What a check says of the cause, in one line; of maintenance, its reason.
std::string CauseOf(const registry::HealthCheck& check);

}  // namespace pharos::http
