// The file of a lease: a HoldOpen as JSON, with a table by key for each other field of Holding.
#pragma once

#include <optional>
#include <string>

#include "agent/local/leases/holdings.h"

namespace pharos::agent {

// nullopt if it cannot be encoded.
std::optional<std::string> EncodeLease(const Lease& lease);
// nullopt if it is damaged. The lease is in no Holdings yet.
std::optional<Lease> DecodeLease(const std::string& body);

}  // namespace pharos::agent
