// How the threads that answer DNS get a core soon, also on a busy machine.
#pragma once

namespace pharos {

// Gives the calling thread a short time slice (Linux 6.12), so that it preempts others when it
// wakes, and lowers its nice value by 10, or as far as RLIMIT_NICE allows. It keeps the normal
// policy, so a flood of queries leaves other threads their share. Does what the kernel permits, and
// nothing under another policy. Threads and processes that it starts inherit neither.
void PreferThisThread();

}  // namespace pharos
