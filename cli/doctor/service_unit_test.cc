#include "cli/doctor/service_unit.h"

#include <gtest/gtest.h>

namespace pharos::agent {
namespace {

TEST(ServiceUnit, KnowsWhereTheSandboxAllowsWriting) {
  const ServiceUnit unit = ParseServiceUnit(
      "LoadState=loaded\nActiveState=activating\nProtectSystem=strict\nProtectHome=yes\n"
      "StateDirectory=pharos\nReadWritePaths=-/opt/consul/ /srv\nBindPaths=/mnt/a:/home/a:rbind\n");
  EXPECT_TRUE(unit.in_use);
  for (const char* path : {"/var/lib/pharos", "/var/lib/pharos/a/", "/opt/consul", "/home/a/b"}) {
    EXPECT_FALSE(SandboxForbidsWriting(unit, path)) << path;
  }
  for (const char* path : {"/var/lib/pharos2", "/srv/../opt", "/home/b"}) {
    EXPECT_TRUE(SandboxForbidsWriting(unit, path)) << path;
  }
  EXPECT_TRUE(SandboxHides(unit, "/root/key.pem"));
  EXPECT_FALSE(SandboxHides(unit, "/etc/key.pem"));
  EXPECT_FALSE(SandboxForbidsWriting(ParseServiceUnit(""), "/opt"));
}

TEST(ServiceUnit, KeepsTheTextOfStartCommands) {
  const std::vector<StartCommand> commands = ParseStartCommands(
      "# /lib/a.service\nExecStartPre=/bin/true x\nExecStart = -/bin/consul agent\\\r\n# no \\\n"
      "-node=%H $MORE \r\n;ExecStart=/a b\nExecStart=\nExecStart=\"/a b/consul\" agent '{{ x }}'");
  ASSERT_EQ(commands.size(), 2U);
  EXPECT_EQ(commands[0].prefix, "-");
  EXPECT_EQ(commands[0].arguments, "agent -node=%H $MORE");
  EXPECT_EQ(commands[1].program, "/a b/consul");
  EXPECT_EQ(commands[1].arguments, "agent '{{ x }}'");
}

TEST(ServiceUnit, FindsTheConditionsThatStillApply) {
  const std::vector<PathCondition> conditions = ParsePathConditions(
      "ConditionPathExists=/reset\nAssertPathExists = "
      "!/a\r\nConditionHost=\n#ConditionPathExists=/b\n"
      "ConditionPathExists=|/either\nConditionPathExists=/%i\nConditionFileNotEmpty=/c");
  ASSERT_EQ(conditions.size(), 2U);
  EXPECT_EQ(conditions[0].setting, "AssertPathExists=!/a");
  EXPECT_TRUE(conditions[0].is_negated);
  EXPECT_EQ(conditions[1].path, "/c");
  EXPECT_TRUE(conditions[1].needs_content);
}

TEST(ServiceUnit, FindsTheErrorOfTheLastStart) {
  const std::string failed = "==> no such file\nStopped pharos.\n==> Starting Pharos agent...\n";
  EXPECT_EQ(LastStartError(failed), "no such file");
  EXPECT_EQ(LastStartError(failed + "==> Pharos agent running!\n"), "");
  EXPECT_EQ(LastStartError(failed + "Failed to set up mount namespacing"),
            "Failed to set up mount namespacing");
}

TEST(ServiceUnit, TakesNoShellSyntaxFromAnError) {
  EXPECT_EQ(PathInError("and/or key_file \"/etc/a.pem\": denied"), "/etc/a.pem");
  EXPECT_EQ(PathInError("/etc/a;reboot"), "/etc/a");
  EXPECT_EQ(PathInError("no path"), "");
}

TEST(ServiceUnit, FindsAPathWithSpaces) {
  EXPECT_EQ(PathInError("key_file \"/etc/my keys/a b.pem\": denied"), "/etc/my keys/a b.pem");
  EXPECT_EQ(PathInError("cannot open /srv/my données: Permission denied"), "/srv/my données");
  EXPECT_EQ(PathInError("sh: 1: /home/a b c/check: not found"), "/home/a b c/check");
  EXPECT_EQ(PathInError("/srv/data is not writable: Permission denied"), "/srv/data");
  EXPECT_EQ(PathInError("cannot rename /srv/a to /srv/b: Permission denied"), "/srv/a");
}

}  // namespace
}  // namespace pharos::agent
