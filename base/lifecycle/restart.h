// Replaces the program of this process, and brings the previous one back if the new one does not
// start (docs/decisions/0057-a-restart-rolls-back.md). The process ID stays the same.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "base/sockets/handed_sockets.h"
#include "base/sockets/socket.h"

namespace pharos {

// A new program that has not started by then has hung.
inline constexpr absl::Duration kRestartMax = absl::Minutes(2);

// One for the process, on its main thread.
class ProcessRestart {
 public:
  // Takes what the previous program has left. Call it before the environment is changed or a thread
  // is started. If there is a program to go back to, a crash or kRestartMax does that until Finish.
  ProcessRestart();
  ~ProcessRestart() { Finish(); }
  ProcessRestart(const ProcessRestart&) = delete;
  ProcessRestart& operator=(const ProcessRestart&) = delete;

  // The path that the process was started by, whatever is there now.
  const std::string& installed_program() const { return installed_program_; }
  // They stay open for each program that is tried.
  HandedSockets& sockets() { return sockets_; }
  // As given to Prepare; empty at a first start.
  const std::string& state() const { return state_; }
  // Not empty if this is the previous program again: why the new one failed.
  const std::string& failure() const { return failure_; }

  // Makes this program the one to go back to. `state` stays in memory.
  absl::Status Prepare(std::string_view state);
  // These execute the installed program or the previous one, with the arguments and the environment
  // of the start. They return only if that is impossible.
  absl::Status ExecuteInstalled();
  void RollBack(const absl::Status& why);
  // This program has started, or goes on after all. Closes what was kept.
  void Finish();

 private:
  static void OnFatalSignal(int signal);
  // Allocates what Execute needs.
  void PrepareExecute();
  // The previous program if there is a `failure`. Async-signal-safe.
  void Execute(std::string_view failure) const;

  std::string installed_program_, state_, failure_;
  HandedSockets sockets_;
  Socket record_;    // A memfd with the failure, the installed program's path and the state.
  Socket previous_;  // The previous program, which may have been deleted.
  std::vector<std::string> environment_;
  std::string sockets_variable_;
  std::vector<int> kept_;
  std::vector<char*> argv_, envp_;
};

}  // namespace pharos
