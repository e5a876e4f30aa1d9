#include "config/keys/home_path.h"

#include <gtest/gtest.h>

#include <cstdlib>
#include <filesystem>

namespace pharos::agent {
namespace {

namespace fs = std::filesystem;

TEST(ExpandHome, MeansTheHomeDirectoryUnlessOneIsNamedLikeThat) {
  const struct {
    std::string_view shows, path;
    std::vector<std::string> existing;
    bool below_home, warns;
  } kRows[] = {
      {"a first start", "~/data", {}, true, false},
      {"the home directory itself", "~", {}, true, false},
      {"only a leading component counts", "~data/~/x", {}, false, false},
      {"data of an earlier version", "~/data", {"~/data", "home/data"}, false, true},
      {"a directory named so", "~/data", {"~"}, false, true},
      {"data in use are not left for it", "~/data", {"~", "home/data"}, true, false},
  };
  const fs::path before = fs::current_path();
  for (const auto& row : kRows) {
    std::string folder = testing::TempDir() + "pharos-home-XXXXXX";
    fs::current_path(mkdtemp(folder.data()));
    for (const std::string& directory : row.existing) fs::create_directories(directory);
    const std::string path(row.path), home = folder + "/home";
    std::vector<std::string> warnings;
    EXPECT_EQ(ExpandHome("data_dir", path, home, warnings),
              row.below_home ? home + path.substr(1) : path)
        << row.shows;
    EXPECT_EQ(warnings.size(), row.warns ? 1U : 0U) << row.shows;
    fs::current_path(before);
    fs::remove_all(folder);
  }
}

}  // namespace
}  // namespace pharos::agent
