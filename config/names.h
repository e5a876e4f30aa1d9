// What names and ids may be, for whoever registers something.
#pragma once

#include <string>
#include <string_view>

namespace pharos::agent {

// The text with each of them as \n or \x1f.
std::string EscapeControls(std::string_view text);

// Why DNS cannot find a node of this name, to follow `Node name "x" `; empty if it can. (For a
// service: WhyNotDnsLabel.)
std::string WhyNodeNotInDns(std::string_view name);

}  // namespace pharos::agent
