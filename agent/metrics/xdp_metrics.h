// Metrics of the AF_XDP front end.
#pragma once

#include <span>

#include "agent/metrics/families.h"
#include "dns/xdp/status.h"

namespace pharos::agent {

void CollectXdp(std::span<const dns::XdpStatus> interfaces, Families& families);

}  // namespace pharos::agent
