// What the output of a failing check says of the cause, in one line.
#pragma once

#include <string>
#include <string_view>

#include "registry/records/types.h"

namespace pharos::registry {

// The line where the cause stands, for a list of checks: the last that speaks of an error, else the
// last that is not empty, as that is where programs say why they end. Of what an agent says itself
// (an HTTP status, a time-out), the first line, and what a body says of the cause behind it. At
// most 200 octets, cut between characters, on whose end `...` stands then. Empty for no output.
std::string CauseOf(std::string_view output);

// `check "disk" is critical: CAUSE`, or of maintenance, which is a check too, its reason.
std::string DescribeFailure(const HealthCheck& check);

}  // namespace pharos::registry
