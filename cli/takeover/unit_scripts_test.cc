#include "cli/takeover/unit_scripts.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <filesystem>

#include "base/file.h"

namespace pharos::agent {
namespace {

class UnitScriptsTest : public testing::Test {
 protected:
  UnitScriptsTest() { EXPECT_TRUE(CreateDirectories(folder_ + "/lib").ok()); }
  ~UnitScriptsTest() override { std::filesystem::remove_all(folder_); }

  void Write(const std::string& name, const std::string& text, int mode = 0755) const {
    EXPECT_TRUE(ReplaceFile(folder_ + "/" + name, text, mode).ok());
  }
  std::string Read(const std::string& text) const {
    Write("start", text, 0644);
    return FindOtherProgram({"/bin/sh", folder_ + "/start"}, "/opt/consul-1.8");
  }

  const std::string folder_ = testing::TempDir() + "unit-scripts-" + std::to_string(getpid());
};

TEST_F(UnitScriptsTest, TheUsualToolsDoNotCount) {
  Write("data", "install", 0644);
  const std::string found =
      Read("# We install nothing.\nmkdir -p /run/x; cat " + folder_ +
           "/data\nexec /opt/consul-1.8 agent -bind=$(hostname -i | cut -f1)");
  EXPECT_EQ(found, "");
}

TEST_F(UnitScriptsTest, FindsOtherProgramsHoweverTheyAreReached) {
  Write("update", "#!/bin/sh\nupdate-again; install new \"$target\"");
  Write("update-again", "#!/usr/bin/env bash\nupdate");
  Write("lib/functions.sh", "rm -f \"$1\"", 0644);
  Write("fetch", "#!/usr/bin/python3");
  const std::pair<std::string, const char*> scripts[] = {
      {"mv \"$EXE.new\" \"$EXE\"", "mv"},
      {folder_ + "/update", "install"},
      {"\"$(dirname \"$0\")/update\"", "install"},
      {"update || true", "install"},
      {". $HERE/lib/functions.sh", "rm"},
      {". $OTHER/missing.sh", "missing.sh"},
      {"./fetch", "fetch"}};
  for (const auto& [text, program] : scripts) EXPECT_EQ(Read(text), program) << text;
}

}  // namespace
}  // namespace pharos::agent
