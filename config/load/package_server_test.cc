#include "config/load/package_server.h"

#include <gtest/gtest.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "config/testing/load_texts.h"

namespace pharos::agent {
namespace {

// The role and bind address that pharos.hcl and one other file give.
std::string RoleBeside(const std::string& package, const char* name, const std::string& other) {
  std::string folder = testing::TempDir() + "pharos-package-XXXXXX";
  if (mkdtemp(folder.data()) == nullptr) return "no folder";
  const absl::Cleanup remove = [&folder] { std::filesystem::remove_all(folder); };
  std::ofstream(folder + "/pharos.hcl") << R"(data_dir = "/d" )" << package;
  std::ofstream(folder + name) << other;
  const auto loaded = LoadConfig({.paths = {folder}}, FakeMachine());
  if (!loaded.ok()) return std::string(loaded.status().message());
  const Config& config = loaded->config;
  const int servers = config.bootstrap ? 1 : config.bootstrap_expect;
  return absl::StrCat(config.server ? absl::StrCat("server of ", servers)
                      : loaded->package_server == PackageServer::kLost ? "client by omission"
                                                                       : "client",
                      " at ", config.bind_addr.ToString());
}

TEST(PackageServer, GivesWayOnlyToAnotherFileThatJoins) {
  const std::string server = "server = true bootstrap_expect = 1 ";
  const std::string package = server + R"(bind_addr = "127.0.0.1" )";
  const std::string join = R"(retry_join = ["10.0.0.1"] )", bind = R"(bind_addr = "10.0.0.5" )";
  const struct {
    std::string package, other, want;
  } kRows[] = {
      {package, "", "server of 1 at 127.0.0.1"},
      {package, "retry_join = []", "server of 1 at 127.0.0.1"},
      {package, R"(retry_join_wan = ["10.0.0.1"])", "server of 1 at 127.0.0.1"},
      {package, R"(retry_join = ["127.0.0.1", "localhost"])", "server of 1 at 127.0.0.1"},
      {package, join + bind + "bootstrap_expect = 0", "server of 0 at 10.0.0.5"},
      {package, join, "client by omission at 0.0.0.0"},
      {package, R"(start_join = ["10.0.0.1"])", "client by omission at 0.0.0.0"},
      {package + R"(node_name = "edited")", join + bind, "client by omission at 10.0.0.5"},
      {package, join + "server = false", "client at 0.0.0.0"},
      {package, join + "server = true", "server of 0 at 0.0.0.0"},
      {package, join + "server = true bootstrap_expect = 3", "server of 3 at 0.0.0.0"},
      {package, join + bind + "bootstrap_expect = 3", "server of 3 at 10.0.0.5"},
      {package, join + "bootstrap_expect = 1", "server of 1 at 127.0.0.1"},
      {package, join + bind + "bootstrap_expect = 1", "server of 1 at 10.0.0.5"},
      {package, join + bind + "bootstrap = true", "server of 1 at 10.0.0.5"},
      {package + join, "", "server of 1 at 127.0.0.1"},
      {server + bind, join, "server of 1 at 10.0.0.5"},
  };
  for (const auto& row : kRows) {
    for (const char* name : {"/before.hcl", "/sorts-after.hcl"})
      EXPECT_EQ(RoleBeside(row.package, name, row.other), row.want) << name << ": " << row.other;
  }
  // A file that joins only its own address changes nothing, so the later bind_addr applies.
  const std::string itself = bind + R"(retry_join = ["10.0.0.5"])";
  EXPECT_EQ(RoleBeside(package, "/before.hcl", itself), "server of 1 at 127.0.0.1");
  EXPECT_EQ(RoleBeside(package, "/sorts-after.hcl", itself), "server of 1 at 10.0.0.5");
}

}  // namespace
}  // namespace pharos::agent
