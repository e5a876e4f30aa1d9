// The commands that make a machine a node of a cluster, or say why it is none. They are run before
// there is an agent, and beside one that does not work.
#pragma once

#include "cli/client/command.h"

namespace pharos::agent {

int RunDiscover(Arguments arguments, const Streams& streams);
int RunDoctor(Arguments arguments, const Streams& streams);
int RunSetup(Arguments arguments, const Streams& streams);
// `pharos setup secure`
int RunSetupSecure(Arguments arguments, const Streams& streams);
int RunTls(Arguments arguments, const Streams& streams);

}  // namespace pharos::agent
