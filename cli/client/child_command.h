// A command that a subcommand of ours runs for somebody, and that shares its fate.
#pragma once

#include <signal.h>
#include <sys/types.h>

#include <string>
#include <vector>

#include "absl/status/statusor.h"

namespace pharos::agent {

// Runs `args` (its first is looked for in PATH) with `input` on its standard input, and waits for
// its end. What it does not read is dropped. Returns its exit status, 128 and the signal's number
// if one ended it. Unavailable: it could not be started.
//
// Signals that would end us meanwhile go to the command and what it started, and end us when the
// command has ended. Only for a process with one thread.
absl::StatusOr<int> RunChildCommand(const std::vector<std::string>& args, const std::string& input);

// Only starts it, with the signal mask `mask`. It leads a new process group unless `group` is
// given.
absl::StatusOr<pid_t> StartChildCommand(const std::vector<std::string>& args, int input_fd,
                                        const sigset_t& mask, pid_t group = 0);
// From a status of waitpid(2).
int ExitStatusOf(int wait_status);

}  // namespace pharos::agent
