// Starts a child process, by default as the leader of a new process group so that a signal can
// reach all that it starts in turn.
#pragma once

#include <signal.h>

#include <string>
#include <vector>

namespace pharos {

struct SpawnOptions {
  std::vector<std::string> variables = {};  // NAME=VALUE, in addition to or in place of ours.
  int input = -1;                           // -1: /dev/null.
  int output = -1, errors = -1;             // -1: ours.
  bool new_session = false;                 // It then has no controlling terminal.
  pid_t group = 0;                          // Not 0: it joins this process group of our session.
  // Set for a command that a user runs through us: it gets this signal mask, and inherits ignored
  // signals, open descriptors and capabilities. Any other child inherits none of them.
  const sigset_t* user_signal_mask = nullptr;
};

// A list of strings, as execve(2) takes it.
template <typename Strings>
std::vector<char*> PointersTo(const Strings& strings) {
  std::vector<char*> pointers;
  pointers.reserve(strings.size() + 1);
  for (const std::string& each : strings) pointers.push_back(const_cast<char*>(each.c_str()));
  pointers.push_back(nullptr);
  return pointers;
}

// Searches PATH for arguments[0]. Returns 0, or an errno, including that of execve(2).
// It waits until the program's file is open, so an event loop must not call it. The child closes
// the descriptors that it does not inherit before it opens that file.
int Spawn(const std::vector<std::string>& arguments, const SpawnOptions& options, pid_t& child);

// Ends that wait of another thread by killing its child, but none of the `spared` ones. Does
// nothing if the child does not exist yet, or if /proc does not list it.
void KillChildOfThread(pid_t thread, const std::vector<pid_t>& spared);

}  // namespace pharos
