#include "cluster/parts/part_saver.h"

#include <google/protobuf/util/message_differencer.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <filesystem>

#include "base/files/file.h"
#include "base/storage/data_file.h"
#include "base/storage/disk_writer.h"
#include "base/testing/manual_clock.h"
#include "cluster/raft/state/image_file.h"
#include "registry/catalog.h"
#include "registry/copies/partial_catalog.h"
#include "registry/testing/random_change.h"

namespace pharos::cluster {
namespace {

// A cache of a server's catalog, with its saver.
class PartSaverTest : public testing::Test {
 protected:
  using Topic = registry::Topic;
  static constexpr uint64_t kSaveMs = 8'000, kDateMs = 3'600'000;

  ~PartSaverTest() override {
    saver_.FinishEncoding();
    loop_.PostAndWait([] {});
    mailbox_->Close();
    std::filesystem::remove_all(directory_);
  }

  void ChangeOnServer(const std::string& service, uint32_t size, uint32_t removals) {
    ASSERT_TRUE(
        server_.Apply(++index_, registry::RandomChange(service, size, removals, random_)).ok());
  }
  void Fetch(const Topic& topic) {
    peer::v1::PartUpdate update;
    update.set_first(true);
    *update.mutable_records() = registry::WholePart(*server_.MakeSnapshot(), topic);
    ASSERT_EQ(cache_.Update(topic, update), 0u);
    cached_[topic];
    NoteSnapshot();
  }
  void FetchAll() {
    for (const auto& [topic, stale_since_ms] : cached_) Fetch(topic);
  }
  void Evict(const Topic& topic) {
    cache_.Remove(topic);
    cached_.erase(topic);
    NoteSnapshot();
  }
  void NoteSnapshot() {
    std::shared_ptr<const registry::Snapshot> next = cache_.MakeSnapshot();
    saver_.NoteChanges("dc1", *snapshot_, *next);
    saver_.NoteChange();
    snapshot_ = std::move(next);
  }
  std::vector<PartSaver::Part> ListParts() const {
    std::vector<PartSaver::Part> parts;
    parts.reserve(cached_.size());
    for (const auto& [topic, since] : cached_) parts.push_back({{"dc1", topic}, snapshot_, since});
    return parts;
  }
  // A save must be due after that time.
  void SaveAfter(uint64_t ms = kSaveMs) {
    clock_.Advance(absl::Milliseconds(ms));
    const uint64_t before = saves_ + failures_;
    loop_.PostAndWait([&] { saver_.SaveIfDue(now_ms_ += ms); });
    while (saves_ + failures_ == before) loop_.PostAndWait([] {});
    loop_.PostAndWait([] {});
  }
  // Returns the date of each stored part, whose records must be those of the cache.
  std::map<Topic, int64_t> CheckFiles() const {
    registry::PartialCatalog loaded("dc1", false);
    std::map<Topic, int64_t> dates;
    for (const peer::v1::KeptPart& each : saver_.Load()) {
      EXPECT_EQ(loaded.Update(Topic(each.topic()), UpdateOf(each).value()), 0u);
      dates[Topic(each.topic())] = each.fresh_unix_ms();
    }
    EXPECT_EQ(dates.size(), cached_.size());
    const auto snapshot = loaded.MakeSnapshot();
    for (const auto& [topic, stale_since_ms] : cached_) {
      EXPECT_TRUE(dates.contains(topic)) << topic.text();
      EXPECT_TRUE(google::protobuf::util::MessageDifferencer::Equals(
          registry::WholePart(*snapshot, topic), registry::WholePart(*snapshot_, topic)))
          << topic.text();
    }
    return dates;
  }
  void SaveLargeService() {
    for (int i = 0; i < 1000; ++i) ChangeOnServer("web", 1000, 0);
    Fetch(web_);
    SaveAfter();
  }
  void SaveOneChange() {
    ChangeOnServer("web", 1000, 0);
    FetchAll();
    SaveAfter();
  }
  int64_t Date() const { return absl::ToUnixMillis(clock_.Now()); }

  const std::string directory_ = testing::TempDir() + "parts-" + std::to_string(getpid());
  const std::string image_path_ = directory_ + "/replica/parts";
  const std::string log_path_ = directory_ + "/replica/part-changes";
  const Topic web_ = Topic::Service("web");
  Random random_{1};
  ManualClock clock_;
  uint64_t now_ms_ = 0, index_ = 0;
  registry::Catalog server_{"dc1"};
  registry::PartialCatalog cache_{"dc1", false};
  std::shared_ptr<const registry::Snapshot> snapshot_ = cache_.MakeSnapshot();
  std::map<Topic, std::optional<int64_t>> cached_;  // With the time since which each is stale.
  std::atomic<uint64_t> saves_ = 0, failures_ = 0;
  Loop loop_{"saver-test"};
  std::shared_ptr<LoopMailbox> mailbox_ = std::make_shared<LoopMailbox>(loop_);
  PartSaver saver_{{directory_, absl::InfiniteDuration(), clock_, mailbox_,
                    [this] { return ListParts(); }, saves_, failures_}};
};

TEST_F(PartSaverTest, OneChangeOfALargeServiceIsAppended) {
  SaveLargeService();
  const std::string image = ReadFile(image_path_, 1 << 20).value();
  ASSERT_GT(image.size(), 50'000u);
  SaveOneChange();
  EXPECT_EQ(ReadFile(image_path_, 1 << 20).value(), image);
  EXPECT_LT(std::filesystem::file_size(log_path_), image.size() / 5);
  EXPECT_EQ(CheckFiles().at(web_), Date());
}

TEST_F(PartSaverTest, TheFilesFollowRandomChangesAndEvictions) {
  const std::vector<Topic> topics = {web_,
                                     Topic::Service("db"),
                                     Topic::Service("none"),
                                     Topic::Node("node-1"),
                                     Topic::WholeNode("node-0"),
                                     Topic::WholeNode("node-2"),
                                     Topic::Queries(),
                                     Topic::Acl()};
  int images = 0;
  for (int round = 0; round < 150 && !HasFailure(); ++round) {
    SCOPED_TRACE(round);
    for (uint32_t step = random_.Below(3); step < 3; ++step) {
      for (const char* service : {"web", "db"}) ChangeOnServer(service, 12, 30);
      FetchAll();
      const Topic& topic = topics[random_.Below(static_cast<uint32_t>(topics.size()))];
      random_.Below(4) == 0 && cached_.contains(topic) ? Evict(topic) : Fetch(topic);
    }
    SaveAfter();
    CheckFiles();
    if (!Exists(log_path_)) ++images;
  }
  EXPECT_GT(images, 1) << "the log was never compacted";
  EXPECT_LT(images, 30);
}

TEST_F(PartSaverTest, LaterSavesDateOnlyThePartsThatAreCurrent) {
  const Topic db = Topic::Service("db");
  Fetch(web_);
  Fetch(db);
  SaveAfter();
  const int64_t stale_since = Date();
  cached_[db] = now_ms_;
  saver_.NoteChange();
  SaveAfter();
  SaveAfter(kDateMs);
  EXPECT_EQ(CheckFiles(), (std::map<Topic, int64_t>{{web_, Date()}, {db, stale_since}}));
  cached_[db].reset();
  saver_.NoteChange();
  SaveAfter();
  EXPECT_EQ(CheckFiles().at(db), Date());
}

TEST_F(PartSaverTest, AnUnfinishedRecordLeavesTheDateOfTheOneBefore) {
  Fetch(Topic::Acl());
  SaveLargeService();
  SaveOneChange();
  const int64_t date = Date();
  SaveAfter(kDateMs);
  std::filesystem::resize_file(log_path_, std::filesystem::file_size(log_path_) - 1);
  EXPECT_EQ(CheckFiles().at(web_), date);
}

TEST_F(PartSaverTest, DamageBeforeTheLastRecordLeavesNoAcls) {
  Fetch(Topic::Acl());
  SaveLargeService();
  const int64_t date = Date();
  SaveAfter(kDateMs);
  SaveAfter(kDateMs);
  std::string log = ReadFile(log_path_, 1 << 20).value();
  log[10] = static_cast<char>(log[10] ^ 1);
  ASSERT_TRUE(ReplaceFile(log_path_, log).ok());
  cached_.erase(Topic::Acl());
  EXPECT_EQ(CheckFiles().at(web_), date);
}

// As after a crash between the two steps of a save, or after a run of 0.6.0.
TEST_F(PartSaverTest, IgnoresTheLogOfAnotherImage) {
  SaveLargeService();
  SaveOneChange();
  for (int i = 0; i < 1000; ++i) ChangeOnServer("web", 1000, 50);
  FetchAll();
  const DataFile image(directory_, "replica/parts");
  ASSERT_TRUE(image.Write(EncodeKeptParts({{"dc1", web_.text(), 7, snapshot_.get()}})).ok());
  EXPECT_EQ(CheckFiles().at(web_), 7);
}

TEST_F(PartSaverTest, AFailedAppendIsFollowedByAnImageAtOnce) {
  SaveLargeService();
  std::filesystem::remove_all(directory_ + "/replica");
  SaveOneChange();
  ASSERT_EQ(failures_, 1u);
  SaveAfter(0);
  EXPECT_EQ(CheckFiles().at(web_), Date());
}

TEST_F(PartSaverTest, ANewPolicyIsSavedAtOnce) {
  Fetch(Topic::Acl());
  SaveAfter();
  catalog::v1::Command command;
  auto& change = *command.mutable_acl()->mutable_set_policy();
  change.set_create(true);
  change.mutable_policy()->set_id("5ec5ec5e-0000-4000-8000-000000000001");
  change.mutable_policy()->set_name("denial");
  ASSERT_TRUE(server_.Apply(++index_, command).ok());
  FetchAll();
  ASSERT_TRUE(saver_.has_revocation());
  SaveAfter(0);
  CheckFiles();
}

// Without the log, an earlier version would take an outdated image for the whole cache.
TEST_F(PartSaverTest, OnlyAStopLeavesAnImageThatEarlierVersionsRead) {
  const auto version = [this] {
    ImageStreamReader reader([](std::string_view) { return absl::OkStatus(); });
    EXPECT_TRUE(reader.Add(ReadFile(image_path_, 1 << 20).value()).ok());
    return reader.version();
  };
  SaveLargeService();
  SaveOneChange();
  EXPECT_GT(version(), 3u);
  loop_.PostAndWait([&] { saver_.SaveAtStop(now_ms_); });
  saver_.FinishEncoding();
  ASSERT_TRUE(DiskWriter::Shared().Flush(absl::Minutes(10)).ok());
  EXPECT_FALSE(Exists(log_path_));
  EXPECT_EQ(version(), 1u);
  EXPECT_EQ(CheckFiles().at(web_), Date());
}

}  // namespace
}  // namespace pharos::cluster
