#include "agent/node_id.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <stdlib.h>

#include <filesystem>
#include <fstream>
#include <string>

#include "base/files/file.h"
#include "base/log/fault.h"
#include "base/storage/disk_writer.h"
#include "base/storage/store_later.h"

namespace pharos::agent {
namespace {

using testing::HasSubstr;
using testing::MatchesRegex;

constexpr char kGiven[] = "f7a1b1e2-0c4d-4b5e-9a3f-000000000001";
constexpr char kUuid[] = "[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}";

std::string Load(const std::string& given, const std::string& data_dir) {
  return LoadNodeId(given, data_dir, "node");
}

class LoadNodeIdTest : public testing::Test {
 protected:
  LoadNodeIdTest() {
    std::string pattern = testing::TempDir() + "pharos-node-id-XXXXXX";
    folder_ = mkdtemp(pattern.data());
    data_dir_ = folder_ + "/not/made/yet";
  }
  ~LoadNodeIdTest() override { std::filesystem::remove_all(folder_); }

  void Keep(std::string_view content) const {
    std::filesystem::create_directories(data_dir_);
    std::ofstream(data_dir_ + "/node-id") << content;
  }
  // Of the file; or why it cannot be read.
  std::string Kept() const {
    const absl::StatusOr<std::string> kept = ReadFile(data_dir_ + "/node-id", 1024);
    return kept.ok() ? *kept : kept.status().ToString();
  }

  std::string folder_, data_dir_;
};

TEST_F(LoadNodeIdTest, MakesOneOnceAndKeepsIt) {
  const std::string first = Load("", data_dir_);
  EXPECT_THAT(first, MatchesRegex(kUuid));
  EXPECT_EQ(Kept(), first + "\n");
  EXPECT_EQ(Load("", data_dir_), first);
}

TEST_F(LoadNodeIdTest, KeepsTheOneGivenInThePlaceOfAnyOther) {
  const struct {
    std::string_view shows, file;
  } kRows[] = {
      {"another id", "f7a1b1e2-0c4d-4b5e-9a3f-000000000002\n"},
      {"no id", "not a UUID\n"},
      {"the same", "f7a1b1e2-0c4d-4b5e-9a3f-000000000001\n"},
  };
  for (const auto& row : kRows) {
    Keep(row.file);
    EXPECT_EQ(Load(kGiven, data_dir_), kGiven) << row.shows;
    EXPECT_EQ(Kept(), std::string(kGiven) + "\n") << row.shows;
    EXPECT_EQ(Load("", data_dir_), kGiven) << row.shows << ": not given the next time";
  }
}

TEST_F(LoadNodeIdTest, WithoutDataDirIsNewEachTime) {
  EXPECT_EQ(Load(kGiven, ""), kGiven);
  const std::string first = Load("", "");
  EXPECT_THAT(first, MatchesRegex(kUuid));
  EXPECT_NE(Load("", ""), first);
}

TEST_F(LoadNodeIdTest, ReplacesAFileThatHoldsNoUuid) {
  for (const std::string& left :
       {std::string(), std::string(37, '\0'), std::string("\n"), std::string("f7a1b1e2-0c"),
        std::string("f7a1b1e2-0c4d-4b5e-9a3f-00000000000g\n"), std::string(257, 'x')}) {
    std::filesystem::remove_all(data_dir_);
    Keep(left);
    const std::string id = Load("", data_dir_);
    EXPECT_THAT(id, MatchesRegex(kUuid));
    EXPECT_EQ(Kept(), id + "\n");
  }
}

TEST_F(LoadNodeIdTest, IsThatOfTheServersLogIfTheFileIsEmptyOrMissing) {
  Keep("");
  std::filesystem::create_directories(data_dir_ + "/raft");
  std::ofstream(data_dir_ + "/raft/server.json")
      << R"({"format":1,"node_id":")" << kGiven << R"("})";
  EXPECT_EQ(Load("", data_dir_), kGiven);
  std::filesystem::remove(data_dir_ + "/node-id");
  EXPECT_EQ(Load("", data_dir_), kGiven);
  EXPECT_EQ(Kept(), std::string(kGiven) + "\n");
}

TEST_F(LoadNodeIdTest, AnOperatorCanReplaceOrRemoveTheFile) {
  Load("", data_dir_);
  Keep(kGiven);
  EXPECT_EQ(Load("", data_dir_), kGiven);
  std::filesystem::remove(data_dir_ + "/node-id");
  EXPECT_NE(Load("", data_dir_), kGiven);
}

TEST_F(LoadNodeIdTest, IsTheSameAgainWhereItCannotBeKeptAndIsStoredLater) {
  // A data_dir that cannot be made: its parent is a file.
  Keep(kGiven);
  const std::string below_a_file = data_dir_ + "/node-id/data";
  const std::string first = Load("", below_a_file);
  EXPECT_THAT(first, MatchesRegex(kUuid));
  EXPECT_EQ(Load("", below_a_file), first);
  EXPECT_NE(LoadNodeId("", below_a_file, "another"), first);
  EXPECT_EQ(Load(kGiven, below_a_file), kGiven);
  EXPECT_THAT(CurrentFaults(), testing::Contains(testing::Pair(FaultKind::kNodeIdNotSaved,
                                                               HasSubstr(below_a_file))));
  std::filesystem::remove(data_dir_ + "/node-id");
  FlushWritesAtStop();  // An attempt that began before may still fail.
  EXPECT_TRUE(DiskWriter::Shared().Flush(absl::Minutes(10)).ok());
  EXPECT_FALSE(CurrentFaults().contains(FaultKind::kNodeIdNotSaved));
  EXPECT_EQ(ReadNodeId(below_a_file).value_or(""), kGiven);
}

}  // namespace
}  // namespace pharos::agent
