#include "cli/takeover/unit_scripts.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <filesystem>

#include "absl/cleanup/cleanup.h"
#include "base/file.h"

namespace pharos::agent {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

TEST(UnitScripts, FindsCommandsThatReplaceTheProgram) {
  const std::pair<const char*, const char*> scripts[] = {
      {"cmp -s want have || { install -m755 /opt/dist/consul /usr/local/bin/; }", "install"},
      {"/usr/bin/install -m 755 \\\n  \"$new\" \"${CONSUL_BIN}\"", "install"},
      {"if outdated; then\n  mv /tmp/consul.new /usr/bin/consul\nfi", "mv"},
      {"rm -f /usr/local/bin/consul && cp new /usr/local/bin/consul", "rm"},
      {"cd /usr/local/bin; unzip -o /tmp/download.zip", "unzip"},
      {"sh -c 'apt-get -y upgrade'", "apt-get"},
      {"install -d -o consul /run/consul\nrm -f /run/consul.pid; mv new.json /etc/a.json", ""},
      {"# install consul first\ncp a consul  # or: tar -x\nstart --uninstall consul", ""},
      {"exec /usr/local/bin/consul agent -bind=$(curl -s metadata/ip)", ""}};
  for (const auto& [script, command] : scripts) EXPECT_EQ(FindInstaller(script), command) << script;
}

TEST(UnitScripts, FollowsScriptsButNotData) {
  const std::string folder = testing::TempDir() + "unit-scripts-" + std::to_string(getpid());
  const absl::Cleanup remove = [&folder] { std::filesystem::remove_all(folder); };
  ASSERT_TRUE(CreateDirectories(folder).ok());
  const std::pair<const char*, std::string> files[] = {
      {"/start", "\"" + folder + "/update\" <" + folder + "/data"},
      {"/update", "#!/bin/sh\n. " + folder + "/functions.sh; " + folder + "/update"},
      {"/functions.sh", "while waiting; do :; done"},
      {"/data", "unread"}};
  for (const auto& [name, text] : files) ASSERT_TRUE(ReplaceFile(folder + name, text).ok());
  const std::string text = TextWithScripts({"/bin/sh", folder + "/start"});
  EXPECT_TRUE(HasLoop(text)) << text;
  EXPECT_THAT(text, Not(HasSubstr("unread")));
}

}  // namespace
}  // namespace pharos::agent
