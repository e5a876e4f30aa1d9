#include "base/machine/cores.h"

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <map>
#include <optional>
#include <string>

#include "base/random.h"

namespace pharos {
namespace {

std::optional<int> CoresWith(const std::string& groups, std::map<std::string, std::string> files) {
  const std::filesystem::path root = std::filesystem::path(testing::TempDir()) / NewUuid();
  files["../../../proc/self/cgroup"] = groups;
  for (const auto& [name, text] : files) {
    const std::filesystem::path file = (root / "sys/fs/cgroup" / name).lexically_normal();
    std::filesystem::create_directories(file.parent_path());
    std::ofstream(file) << text;
  }
  const std::optional<int> cores = CgroupCores(root);
  std::filesystem::remove_all(root);
  return cores;
}

TEST(CgroupCores, IsTheLowestQuotaOfAllAncestorsRoundedUp) {
  EXPECT_EQ(CoresWith("0::/\n", {{"cpu.max", "50000 100000\n"}}), 1);
  EXPECT_EQ(CoresWith("0::/a/b/c\n", {{"a/cpu.max", "250000 100000\n"},
                                      {"a/b/cpu.max", "800000 100000\n"},
                                      {"a/b/c/cpu.max", "max 100000\n"}}),
            3);
}

TEST(CgroupCores, ReadsVersion1AsAContainerMountsIt) {
  EXPECT_EQ(
      CoresWith("5:cpuset:/docker/1\n4:cpu,cpuacct:/docker/1\n",
                {{"cpu/cpu.cfs_quota_us", "200000\n"}, {"cpu/cpu.cfs_period_us", "100000\n"}}),
      2);
}

TEST(CgroupCores, IsUnknownWithoutALimit) {
  EXPECT_EQ(CoresWith("", {}), std::nullopt);
  EXPECT_EQ(CoresWith("0::/\n", {{"cpu.max", "max 100000\n"}}), std::nullopt);
  EXPECT_EQ(CoresWith("4:cpu:/\n",
                      {{"cpu/cpu.cfs_quota_us", "-1\n"}, {"cpu/cpu.cfs_period_us", "100000\n"}}),
            std::nullopt);
}

}  // namespace
}  // namespace pharos
