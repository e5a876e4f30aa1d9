#include "cluster/catalog/replica_files.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <filesystem>
#include <string>

#include "base/files/file.h"
#include "base/storage/data_file.h"
#include "registry/testing/random_change.h"

namespace pharos::cluster {
namespace {

absl::Time At(int64_t seconds) { return absl::FromUnixSeconds(1'700'000'000 + seconds); }

class ReplicaFilesTest : public testing::Test {
 protected:
  void SetUp() override { SaveImage(1000); }
  void SaveImage(int changes) {
    ChangeOnServer(changes);
    ASSERT_TRUE(follower_.Load(SourceOf(ServerImage())).ok());
    ASSERT_TRUE(files_.WriteImage(SourceOf(ServerImage()), At(0)).ok());
  }
  void TearDown() override { std::filesystem::remove_all(directory_); }

  peer::v1::FollowResponse ChangeOnServer(int count) {
    peer::v1::FollowResponse response;
    for (int i = 0; i < count; ++i) {
      log::v1::Entry entry;
      entry.set_batch(random_.Next());
      *entry.add_commands() = registry::RandomChange("web", 1000, 0, random_);
      entry.mutable_commands(0)->set_time_unix_ms(absl::ToUnixMillis(server_time_));
      EXPECT_TRUE(server_.Apply(server_.last_index() + 1, entry).ok());
      peer::v1::Change& change = *response.add_changes();
      change.set_index(server_.last_index());
      change.set_entry(EncodeEntry(entry));
      change.set_previous_fingerprint(server_.previous_fingerprint());
    }
    server_.Publish();
    return response;
  }
  std::string ServerImage() { return ReadAll(server_.TakeImage(0, 0)).value(); }
  void SaveChanges(int count, absl::Time time) {
    ASSERT_TRUE(follower_.Take(ChangeOnServer(count)).ok());
    const std::string changes = follower_.TakeUnsaved().value();
    ASSERT_TRUE(files_.CanAppend(changes.size()));
    ASSERT_TRUE(files_.Append(changes, time).ok());
  }
  struct Loaded {
    uint64_t index;
    std::optional<absl::Time> time;
    bool can_append;
    friend bool operator==(const Loaded&, const Loaded&) = default;
  };
  Loaded Restart() const {
    CatalogFollower follower("dc1", "client");
    ReplicaFiles files(directory_);
    const std::optional<absl::Time> time = files.Load(follower).value();
    return {follower.index(), time, files.CanAppend(1)};
  }

  const std::string directory_ = testing::TempDir() + "replica-" + std::to_string(getpid());
  const std::string changes_path_ = directory_ + "/replica/changes";
  absl::Time server_time_ = At(0);
  Random random_{1};
  StateMachine server_{"dc1"};
  CatalogFollower follower_{"dc1", "client"};
  ReplicaFiles files_{directory_};
};

TEST_F(ReplicaFilesTest, SmallChangesLeaveTheImageAndItsTimeAlone) {
  const auto written = std::filesystem::last_write_time(files_.image_path());
  SaveChanges(2, At(10));
  SaveChanges(3, At(20));
  files_.SetCurrentAt(At(30));
  EXPECT_EQ(std::filesystem::last_write_time(files_.image_path()), written);
  EXPECT_LT(std::filesystem::file_size(changes_path_), 2000U);
  EXPECT_EQ(Restart(), (Loaded{server_.last_index(), At(30), true}));
  EXPECT_FALSE(files_.CanAppend(std::filesystem::file_size(files_.image_path()) / 8 * 7));

  ASSERT_TRUE(files_.WriteImage(SourceOf(ServerImage()), At(40)).ok());
  EXPECT_FALSE(std::filesystem::exists(changes_path_));
  EXPECT_EQ(Restart(), (Loaded{server_.last_index(), At(40), true}));
}

TEST_F(ReplicaFilesTest, ADamagedRecordEndsTheChangesAndTheirTimeIsNotBelieved) {
  SaveChanges(1, At(10));
  const Loaded expected{server_.last_index(), At(0), false};
  const size_t first_end = std::filesystem::file_size(changes_path_);
  SaveChanges(1, At(20));
  const std::string whole = ReadFile(changes_path_, 10'000).value();
  for (const size_t at : {first_end + 1, first_end + 5, first_end + 8, whole.size() - 1}) {
    ASSERT_TRUE(ReplaceFileLoosely(changes_path_, whole.substr(0, at)).ok());
    EXPECT_EQ(Restart(), expected) << "cut at " << at;
    std::string flipped = whole;
    flipped[at] ^= 1;
    ASSERT_TRUE(ReplaceFileLoosely(changes_path_, flipped).ok());
    EXPECT_EQ(Restart(), expected) << "changed at " << at;
  }
}

TEST_F(ReplicaFilesTest, NothingIsLoadedIfADamagedRecordMayHaveRevokedAToken) {
  log::v1::Entry entry;
  acl::v1::Token& token =
      *entry.add_commands()->mutable_acl()->mutable_bootstrap()->mutable_token();
  token.set_accessor_id("11111111-2222-4333-8444-555555555555");
  token.set_secret("secret");
  ASSERT_TRUE(server_.Apply(server_.last_index() + 1, entry).ok());
  SaveImage(1);
  SaveChanges(1, At(10));
  const uint64_t first_index = server_.last_index();
  SaveChanges(1, At(20));
  std::string log = ReadFile(changes_path_, 10'000).value();
  ASSERT_TRUE(ReplaceFileLoosely(changes_path_, log.substr(0, log.size() - 1)).ok());
  EXPECT_EQ(Restart().index, first_index) << "an unfinished record is no damage";

  log[10] ^= 1;
  ASSERT_TRUE(ReplaceFileLoosely(changes_path_, log).ok());
  CatalogFollower follower("dc1", "client");
  EXPECT_TRUE(absl::IsDataLoss(ReplicaFiles(directory_).Load(follower).status()));
  EXPECT_FALSE(follower.has_tokens());
  EXPECT_EQ(follower.index(), 0U);
}

class SmallReplicaFilesTest : public ReplicaFilesTest {
  void SetUp() override { SaveImage(1); }
};

TEST_F(SmallReplicaFilesTest, ChangesAreAppendedButNeverOutgrowTheImage) {
  SaveChanges(100, At(10));
  EXPECT_EQ(Restart(), (Loaded{server_.last_index(), At(10), true}));
  const size_t rest = std::filesystem::file_size(files_.image_path()) -
                      std::filesystem::file_size(changes_path_) - 8;
  EXPECT_FALSE(files_.CanAppend(rest));
  EXPECT_TRUE(files_.CanAppend(rest, true));
  EXPECT_FALSE(files_.CanAppend(rest + 1, true));
}

TEST_F(SmallReplicaFilesTest, AfterATornAppendTheCopyIsAsOldAsItsLastChange) {
  server_time_ = At(5000);
  SaveChanges(1, At(5005));
  const std::string whole = ReadFile(changes_path_, 10'000).value();
  for (const std::string& tail : {whole.substr(0, 20), std::string(64, '\0')}) {
    ASSERT_TRUE(ReplaceFileLoosely(changes_path_, whole + tail).ok());
    EXPECT_EQ(Restart(), (Loaded{server_.last_index(), At(5000), false}));
  }
}

TEST_F(SmallReplicaFilesTest, AnAppendFailsIfAFileWasRemoved) {
  for (const std::string& path : {changes_path_, files_.image_path()}) {
    SaveImage(1);
    SaveChanges(1, At(10));
    std::filesystem::remove(path);
    EXPECT_FALSE(files_.Append("more", At(20)).ok());
    EXPECT_FALSE(files_.CanAppend(1));
  }
}

TEST_F(ReplicaFilesTest, VersionsThatKeepAChecksumReadTheImage) {
  const DataFile file(directory_, "replica/catalog", {.bytes_max = 1 << 24, .repairable = false});
  ASSERT_TRUE(file.Write(ServerImage()).ok());
  EXPECT_EQ(Restart().index, server_.last_index());
  SaveImage(10);
  EXPECT_TRUE(Exists(directory_ + "/copies/replica/catalog"));
  EXPECT_EQ(file.Read().value(), ReadFile(files_.image_path(), 1 << 24).value());
}

TEST_F(ReplicaFilesTest, AFailedWriteLeavesTheImage) {
  const auto fails = [this](const ByteSink& sink) {
    EXPECT_TRUE(sink(ServerImage() + std::string(ReplicaFiles::kImageBytesMin, 'x')).ok());
    return absl::UnavailableError("failed");
  };
  EXPECT_FALSE(files_.WriteImage(fails, At(10)).ok());
  EXPECT_EQ(Restart(), (Loaded{server_.last_index(), At(0), true}));
  EXPECT_FALSE(std::filesystem::exists(files_.image_path() + ".tmp"));
}

// As after a downgrade, when an earlier version has replaced the image.
TEST_F(ReplicaFilesTest, ChangesOfAnotherImageAreIgnored) {
  SaveChanges(2, At(10));
  ChangeOnServer(1);
  ASSERT_TRUE(DiscardCopies(directory_).ok());
  ASSERT_TRUE(ReplaceFile(files_.image_path(), ServerImage()).ok());
  const Loaded loaded = Restart();
  EXPECT_EQ(loaded.index, server_.last_index());
  EXPECT_FALSE(loaded.can_append);
}

}  // namespace
}  // namespace pharos::cluster
