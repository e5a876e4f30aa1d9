// Makes sure that SIGINT and SIGTERM end the process, even if a thread hangs on a disk. Nothing
// that was acknowledged is lost that way, as it is on disk already.
#pragma once

#include "absl/time/time.h"

namespace pharos {

inline constexpr absl::Duration kStopMax = absl::Seconds(9);

// Ends the process with status 1 once one of the signals has been pending for kStopMax. Both must
// be blocked in all threads. Once.
void EndIfStopSignalIsIgnored();
// Ends the process with status 1 if it still runs after kStopMax.
void EndIfStopTakesTooLong();

}  // namespace pharos
