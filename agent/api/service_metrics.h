// The health of each service as Prometheus metrics, for /v1/prometheus/services.
#pragma once

#include <cstddef>
#include <string>

#include "http/server/access.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::agent {

// They bound the series that Prometheus stores, and the size of the response.
struct ServiceMetricsLimits {
  size_t services = 10'000;
  size_t name_bytes = size_t{1} << 20;  // Of all names together.
};

// Of what `access` sees. Past the limits, the services that are down are the last to be omitted.
std::string ServiceMetricsText(const registry::Snapshot& snapshot, const http::Access& access,
                               ServiceMetricsLimits limits = {});

}  // namespace pharos::agent
