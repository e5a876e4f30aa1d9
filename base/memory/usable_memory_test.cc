#include "base/memory/usable_memory.h"

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <map>

#include "base/random.h"

namespace pharos {
namespace {

uint64_t MemoryWith(const std::string& groups, std::map<std::string, std::string> files) {
  const std::filesystem::path root = std::filesystem::path(testing::TempDir()) / NewUuid();
  files["../../../proc/self/cgroup"] = groups;
  for (const auto& [name, text] : files) {
    const std::filesystem::path file = (root / "sys/fs/cgroup" / name).lexically_normal();
    std::filesystem::create_directories(file.parent_path());
    std::ofstream(file) << text;
  }
  const uint64_t bytes = UsableMemoryBytes(root);
  std::filesystem::remove_all(root);
  return bytes;
}

TEST(UsableMemoryBytes, IsTheLowestLimitOfAllCgroups) {
  EXPECT_EQ(MemoryWith("0::/a/b\n", {{"a/memory.max", "1000\n"}, {"a/b/memory.max", "max\n"}}),
            1000U);
  EXPECT_EQ(MemoryWith("4:memory:/docker/1\n", {{"memory/memory.limit_in_bytes", "2000\n"}}),
            2000U);
}

TEST(UsableMemoryBytes, IsTheMachinesWithoutALimit) {
  const uint64_t machine = MemoryWith("", {});
  EXPECT_GT(machine, uint64_t{64} << 20);
  EXPECT_EQ(MemoryWith("4:memory:/\n", {{"memory/memory.limit_in_bytes", "9223372036854771712\n"}}),
            machine);
}

}  // namespace
}  // namespace pharos
