// Completes a command line for shells, from what the commands say of themselves with -h.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "cli/client/command.h"

namespace pharos::agent {

// What the last word of `line` may become, in the order of the help: subcommands, or options if the
// word begins with a dash. `line` begins with the program's name and ends at the cursor. None: the
// word is a file, or anything else.
std::vector<std::string> Complete(std::span<const Command> commands, std::string_view line);

}  // namespace pharos::agent
