// For tests on a busy machine, where a process can stall for seconds.
#pragma once

namespace pharos {

// PHAROS_TEST_TIMEOUT_FACTOR, or 1. It multiplies fixed timeouts whose expiry is a failure, such as
// SERVFAIL or an exit. Timeouts that start a recovery, such as a reconnect, do not use it.
int TimeoutFactor();

}  // namespace pharos
