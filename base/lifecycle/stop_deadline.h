// Makes sure that SIGINT and SIGTERM end the process, even if a thread hangs on a disk. Nothing
// that was acknowledged is lost that way, as it is on disk already.
#pragma once

#include <string>

#include "absl/time/time.h"
#include "base/threads/work_queue.h"

namespace pharos {

inline constexpr absl::Duration kStopMax = absl::Seconds(9);

bool IsStopSignalPending();

// For the time in which the main thread does not wait for signals. Ends the process with status 1
// once one has been pending for kStopMax. Both must be blocked in all threads.
class StopSignalWatch {
 public:
  StopSignalWatch() { PollLater(); }

 private:
  void PollLater();

  WorkQueue timer_;
};

// From now on, another signal removes the file and ends the process with status 1.
void EndAtNextStopSignal(const std::string& pid_file);
// Ends the process with status 1 if it still runs after kStopMax.
void EndIfStopTakesTooLong();

}  // namespace pharos
