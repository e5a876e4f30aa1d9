// How the threads that answer DNS get a core soon, also on a busy machine.
#pragma once

namespace pharos {

// Gives the calling thread a short time slice (Linux 6.12), so that it preempts others when it
// wakes, and lowers its nice value by 10, or as far as RLIMIT_NICE allows. It keeps the normal
// policy, so a flood of queries leaves other threads their share. Does what the kernel permits, and
// nothing under another policy. Threads and processes that it starts inherit neither.
void PreferThisThread();

// Gives the calling thread, and all that it starts, a long time slice (Linux 6.12). A thread whose
// slice is nearly used up has an earlier deadline than a preferred one, and once chosen it runs
// until the next tick. Long slices make that rare, and leave each thread's share as it is.
void UseLongTimeSlices();
// Undoes that for the calling thread, which does little and must not be late.
void UseDefaultTimeSlice();

}  // namespace pharos
