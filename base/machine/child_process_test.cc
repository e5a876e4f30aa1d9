#include "base/machine/child_process.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>

#include "base/testing/emulator.h"

namespace pharos {
namespace {

bool ScriptSucceeds(const std::string& script, const SpawnOptions& options) {
  pid_t child = 0;
  int status = 0;
  return Spawn({"sh", "-c", script}, options, child) == 0 && waitpid(child, &status, 0) == child &&
         status == 0;
}

TEST(Spawn, ReplacesInheritedVariables) {
  setenv("PHAROS_TEST_KEPT", "old", 1);
  setenv("PHAROS_TEST_REPLACED", "old", 1);
  EXPECT_TRUE(ScriptSucceeds("test $PHAROS_TEST_KEPT-$PHAROS_TEST_REPLACED = old-new",
                             {.variables = {"PHAROS_TEST_REPLACED=new"}}));
}

TEST(Spawn, OnlyAUsersCommandInheritsDescriptors) {
  const int leaked = fcntl(STDERR_FILENO, F_DUPFD, 100);
  const std::string script = "test -e /proc/self/fd/" + std::to_string(leaked);
  sigset_t none;
  sigemptyset(&none);
  EXPECT_FALSE(ScriptSucceeds(script, {}));
  EXPECT_TRUE(ScriptSucceeds(script, {.user_signal_mask = &none}));
  close(leaked);
}

TEST(Spawn, ReportsAMissingProgram) {
  pid_t child = 0;
  const int error = Spawn({"/nonexistent/program"}, {}, child);
  if (!IsInEmulator()) {
    EXPECT_EQ(error, ENOENT);
    return;
  }
  // QEMU runs vfork as fork, so only the child's exit status tells.
  int status = 0;
  ASSERT_EQ(error, 0);
  ASSERT_EQ(waitpid(child, &status, 0), child);
  EXPECT_EQ(WEXITSTATUS(status), 127);
}

}  // namespace
}  // namespace pharos
