// The duties of process 1 in a container.
#pragma once

namespace pharos::agent {

// Does nothing in any other process. Process 1 forks and returns in the child; the parent forwards
// signals to it, reaps orphans, and exits with the child's status. Call it before any thread.
void ForkIfProcessOne();

}  // namespace pharos::agent
