// Query parameters that narrow some lists, on lists that they do not narrow. A script that deletes
// what such a request returns would delete everything.
#pragma once

#include "absl/status/status.h"
#include "http/server/message.h"

namespace pharos::http {

// InvalidArgument for such a request. Discovery routes, on which Consul ignores these parameters
// and clients send them anyway, only log a warning.
absl::Status CheckNarrowing(const Request& request);

}  // namespace pharos::http
