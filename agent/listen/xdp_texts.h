// The state of AF_XDP on one interface as a section of `Stats` in /v1/agent/self, and back.
#pragma once

#include <map>
#include <string>

#include "dns/xdp/status.h"

namespace pharos::agent {

// The section's name is this and the name of the interface.
inline constexpr char kXdpSectionPrefix[] = "xdp_";

using XdpTexts = std::map<std::string, std::string>;

// Has what `pharos doctor` shows; the metrics have the rest.
XdpTexts XdpTextsOf(const dns::XdpStatus& status);
dns::XdpStatus XdpStatusOf(XdpTexts texts);

}  // namespace pharos::agent
