#include "base/machine/child_process.h"

#include <fcntl.h>
#include <spawn.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>
#include <fstream>
#include <optional>

#include "base/check.h"
#include "base/machine/capabilities.h"

namespace pharos {

int Spawn(const std::vector<std::string>& arguments, const SpawnOptions& options, pid_t& child) {
  std::vector<char*> argv = PointersTo(arguments), envp = PointersTo(options.variables);
  for (char** ours = environ; *ours != nullptr; ++ours) {
    const std::string_view name(*ours, std::strcspn(*ours, "=") + 1);
    const auto replaces = [name](const std::string& given) { return given.starts_with(name); };
    if (std::ranges::none_of(options.variables, replaces)) envp.insert(envp.end() - 1, *ours);
  }
  posix_spawn_file_actions_t files;
  posix_spawnattr_t attributes;
  CHECK(posix_spawn_file_actions_init(&files) == 0 && posix_spawnattr_init(&attributes) == 0);
  if (options.input < 0) {
    CHECK(posix_spawn_file_actions_addopen(&files, STDIN_FILENO, "/dev/null", O_RDONLY, 0) == 0);
  }
  const int descriptors[] = {options.input, options.output, options.errors};
  for (int i = STDIN_FILENO; i <= STDERR_FILENO; ++i) {
    CHECK(descriptors[i] < 0 || posix_spawn_file_actions_adddup2(&files, descriptors[i], i) == 0);
  }
  int flags =
      POSIX_SPAWN_SETSIGMASK | (options.new_session ? POSIX_SPAWN_SETSID : POSIX_SPAWN_SETPGROUP);
  posix_spawnattr_setpgroup(&attributes, options.group);
  std::optional<DropCapabilitiesForChild> dropped;
  if (options.user_signal_mask != nullptr) {
    posix_spawnattr_setsigmask(&attributes, options.user_signal_mask);
  } else {
    // Not every library opens its sockets to close on exec.
    CHECK(posix_spawn_file_actions_addclosefrom_np(&files, STDERR_FILENO + 1) == 0);
    sigset_t none, all;
    sigemptyset(&none);
    sigfillset(&all);
    posix_spawnattr_setsigmask(&attributes, &none);
    posix_spawnattr_setsigdefault(&attributes, &all);
    flags |= POSIX_SPAWN_SETSIGDEF;
    dropped.emplace();
  }
  CHECK(posix_spawnattr_setflags(&attributes, flags) == 0);
  const int error = posix_spawnp(&child, argv[0], &files, &attributes, argv.data(), envp.data());
  posix_spawn_file_actions_destroy(&files);
  posix_spawnattr_destroy(&attributes);
  return error;
}

void KillChildOfThread(pid_t thread, const std::vector<pid_t>& spared) {
  std::ifstream children("/proc/self/task/" + std::to_string(thread) + "/children");
  for (pid_t child = 0; children >> child && child > 0;) {
    if (std::ranges::count(spared, child) == 0) kill(child, SIGKILL);
  }
}

}  // namespace pharos
