#include "cluster/raft/storage/data_directory.h"

#include <gtest/gtest.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>

#include "base/files/file.h"
#include "base/log/fault.h"
#include "base/storage/data_file.h"

namespace pharos::cluster {
namespace {

class DataDirectoryTest : public testing::Test {
 protected:
  DataDirectoryTest() {
    std::string pattern = testing::TempDir() + "pharos-data-XXXXXX";
    path_ = mkdtemp(pattern.data());
  }
  ~DataDirectoryTest() override { std::filesystem::remove_all(path_); }

  auto Open(const std::string& node_id = "node-1") { return DataDirectory::Open(path_, node_id); }
  void Put(const std::string& name, const std::string& text) {
    std::filesystem::create_directories(
        std::filesystem::path(path_ + "/raft/" + name).parent_path());
    std::filesystem::remove_all(path_ + "/raft/copies");
    std::ofstream(path_ + "/raft/" + name) << text;
  }

  std::string path_;
};

TEST_F(DataDirectoryTest, KeepsWhoTheServerIs) {
  uint64_t raft_id = 0;
  {
    const auto directory = Open();
    ASSERT_TRUE(directory.ok()) << directory.status();
    raft_id = (*directory)->raft_id();
    EXPECT_NE(raft_id, 0u);
    EXPECT_TRUE((*directory)->SetClusterId("c-1").ok());
    peer::v1::Server peer;
    peer.set_raft_id(7);
    peer.set_name("seven");
    peer.set_log_version(7);
    peer.set_address("10.0.0.7:8300");
    EXPECT_TRUE((*directory)->SavePeers({peer}).ok());
  }
  const auto again = Open();
  ASSERT_TRUE(again.ok()) << again.status();
  EXPECT_EQ((*again)->raft_id(), raft_id);
  EXPECT_EQ((*again)->cluster_id(), "c-1");
  ASSERT_EQ((*again)->LoadPeers().size(), 1u);
  EXPECT_EQ((*again)->LoadPeers()[0].address(), "10.0.0.7:8300");
  EXPECT_EQ((*again)->LoadPeers()[0].log_version(), 7u);
  EXPECT_TRUE(absl::IsFailedPrecondition((*again)->SetClusterId("c-2")));
}

TEST_F(DataDirectoryTest, FinishesReplacingTheLogOnlyIfOlderVersionsCannotHaveUsedIt) {
  for (const int format : {1, 2}) {
    std::filesystem::remove_all(path_ + "/raft");
    Put("server.json", R"({"raft_id": "1", "format": )" + std::to_string(format) + "}");
    Put("log/former", "");
    Put("log.new/replacement", "");
    Put("log.tmp/unfinished", "");
    ASSERT_TRUE(Open().ok());
    EXPECT_TRUE(std::filesystem::exists(
        path_ + (format == 1 ? "/raft/log/former" : "/raft/log.old/former")));
    EXPECT_EQ(std::filesystem::exists(path_ + "/raft/log/replacement"), format == 2);
    EXPECT_FALSE(std::filesystem::exists(path_ + "/raft/log.new"));
    EXPECT_FALSE(std::filesystem::exists(path_ + "/raft/log.tmp"));
  }
}

TEST_F(DataDirectoryTest, RecoversFromConsulsPeersFileOnlyIfItNamesThisServerAlone) {
  ASSERT_TRUE((*Open())->SetClusterId("c-1").ok());
  Put("log/segment", "entries");
  for (const char* ignored : {"", "[]", "[7]", R"(["10.0.0.1:8300"])", R"([{"id": "node-2"}])",
                              R"([{"id": "node-1"}, {"id": "node-2"}])"}) {
    Put("peers.json", ignored);
    EXPECT_FALSE((*Open())->is_recovering()) << ignored;
    EXPECT_TRUE(CurrentFaults().contains(FaultKind::kPeersFileIgnored)) << ignored;
    ForgetFault(FaultKind::kPeersFileIgnored);
  }
  Put("peers.json", R"([{"id": "node-1", "address": "10.0.0.1:8300"}])");
  const std::string recovered = (*Open())->cluster_id();
  EXPECT_NE(recovered, "c-1");
  EXPECT_TRUE((*Open())->is_recovering()) << "until the log has been rewritten";
  EXPECT_TRUE((*Open())->ClearPending().ok());
  EXPECT_FALSE((*Open())->is_recovering());
  EXPECT_EQ((*Open())->cluster_id(), recovered);
}

TEST_F(DataDirectoryTest, NeverOverwritesAnOperatorsPeersFile) {
  const DataFile former(path_ + "/raft", "peers.json");
  for (const char* typed : {R"([{"id": "node-1"},])", R"({"id": "node-1"})",
                            R"([{"id": "node-2"}])", R"({"servers": [{"id": "node-1"}]})", ""}) {
    ASSERT_TRUE(former.Write(R"({"servers": [{"raft_id": "7"}]})").ok());
    std::ofstream(former.path()) << typed;
    const auto directory = Open();
    EXPECT_EQ((*directory)->LoadPeers().size(), 1U) << typed;
    EXPECT_TRUE((*directory)->SavePeers({}).ok());
    EXPECT_TRUE((*directory)->LoadPeers().empty()) << typed;
    EXPECT_EQ(ReadFile(former.path(), 100).value_or("gone"), typed);
  }
}

TEST_F(DataDirectoryTest, PrefersTheServersThatAnOlderVersionStoredAndMovesThem) {
  const auto directory = Open();
  ASSERT_TRUE((*directory)->SavePeers({}).ok());
  Put("peers.json", R"({"servers": [{"raft_id": "7"}]})");
  ASSERT_TRUE((*directory)->SavePeers((*directory)->LoadPeers()).ok());
  EXPECT_FALSE(Exists(path_ + "/raft/peers.json"));
  EXPECT_EQ((*directory)->LoadPeers().size(), 1U);
}

TEST_F(DataDirectoryTest, APeersFileWithNothingToRecoverHasNoEffectLater) {
  ASSERT_TRUE(Open().ok());
  Put("peers.json", R"([{"id": "node-1"}])");
  ASSERT_TRUE((*Open())->SetClusterId("c-1").ok());
  Put("log/segment", "entries");
  EXPECT_FALSE((*Open())->is_recovering());
}

TEST_F(DataDirectoryTest, IsOfOneProcessAtATime) {
  const auto first = Open();
  ASSERT_TRUE(first.ok());
  const auto second = Open();
  EXPECT_TRUE(absl::IsFailedPrecondition(second.status()));
  EXPECT_NE(second.status().message().find("another process is using"), absl::string_view::npos);
}

TEST_F(DataDirectoryTest, RefusesWhatIsNotItsOwn) {
  const struct {
    std::string_view shows;
    std::string file, text;
    absl::StatusCode want;
    std::string_view says;
  } kRows[] = {
      {"Consul's", "raft.db", "", absl::StatusCode::kFailedPrecondition, "Consul Raft log"},
      {"a newer version's", "server.json", R"({"format": 3, "raft_id": "1"})",
       absl::StatusCode::kFailedPrecondition, "written by a newer version"},
      {"another node's", "server.json",
       R"({"format": 1, "raft_id": "1", "cluster_id": "c", "node_id": "node-2"})",
       absl::StatusCode::kFailedPrecondition, "it appears to be a copy"},
      {"damaged", "server.json", "{", absl::StatusCode::kDataLoss, "server.json is damaged"},
      {"without an id", "server.json", R"({"format": 1})", absl::StatusCode::kDataLoss,
       "has no raft_id"},
      {"a log of nobody", "log/metadata1", "x", absl::StatusCode::kDataLoss, "no server.json"},
  };
  for (const auto& row : kRows) {
    std::filesystem::remove_all(path_ + "/raft");
    Put(row.file, row.text);
    const auto opened = Open();
    EXPECT_EQ(opened.status().code(), row.want) << row.shows;
    EXPECT_NE(std::string(opened.status().message()).find(row.says), std::string::npos)
        << row.shows << ": " << opened.status();
  }
}

}  // namespace
}  // namespace pharos::cluster
