#include "cluster/raft/storage/open_log.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sqlite3.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <functional>
#include <string>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/check.h"
#include "base/files/file.h"
#include "base/status_macros.h"
#include "cluster/raft/engine/raft_configuration.h"
#include "cluster/raft/state/state_machine.h"

namespace pharos::cluster {
namespace {

// A server that has crashed with the entries 5 to 20 and a snapshot at 10. The entries from 16 on
// are only in the write-ahead log.
class OpenLogTest : public testing::Test {
 protected:
  OpenLogTest() {
    self_.set_node_id("node-1");
    self_.set_datacenter("dc1");
    const auto directory = *DataDirectory::Open(path_, "node-1");
    CHECK(directory->SetClusterId("c-1").ok());
    raft_id_ = directory->raft_id();
    const OpenedLog log = *OpenLog(*directory, self_);
    const std::string configuration = EncodeConfiguration({{raft_id_, "1", RaftRole::kVoter}});
    StateMachine machine("dc1");
    machine.SetClusterId("c-1");
    std::shared_ptr<Blob> image = *Blob::Temporary(directory->log_path());
    CHECK(machine.TakeImage(2, 0)(image->sink()).ok());
    LogState state;
    state.vote = {3, 7};
    for (uint64_t index = 1; index <= 20; ++index) {
      state.last_index = index;
      state.entries = {index == 1 ? LogEntry::Make(1, 1, EntryType::kConfiguration, configuration)
                                  : LogEntry::Make(index, 2, EntryType::kBarrier, DataOf(index))};
      if (index == 15) {
        state.snapshot =
            std::make_shared<RaftSnapshot>(RaftSnapshot{10, 2, configuration, 1, image});
        state.first_index = 5;
      }
      CHECK(log.database->Write(state).ok());
    }
    std::filesystem::copy(path_, crashed_, std::filesystem::copy_options::recursive);
  }
  ~OpenLogTest() override {
    std::filesystem::remove_all(path_);
    std::filesystem::remove_all(crashed_);
  }

  static std::string DataOf(uint64_t index) {
    return absl::StrFormat("entry %02d", index) + std::string(2000, '.');
  }
  void Reset() {
    std::filesystem::remove_all(path_);
    std::filesystem::copy(crashed_, path_, std::filesystem::copy_options::recursive);
  }
  std::string PathOf(const std::string& name) const { return path_ + "/raft/log/" + name; }
  void Edit(const std::string& name, const std::function<void(std::string&)>& edit) const {
    std::string bytes = *ReadFile(PathOf(name), SIZE_MAX);
    edit(bytes);
    CHECK(ReplaceFileLoosely(PathOf(name), bytes).ok());
  }
  void FlipEntry(const std::string& name, uint64_t index) const {
    Edit(name, [&](std::string& bytes) { bytes.at(bytes.find(DataOf(index)) + 20) ^= 1; });
  }
  void AddPeer() const {
    peer::v1::Server other;
    other.set_raft_id(2);
    other.set_node_id("node-2");
    CHECK((*DataDirectory::Open(path_, "node-1"))->SavePeers({other}).ok());
  }
  // Checks that the entries which it returns have the data that was written.
  absl::StatusOr<LogState> Open() {
    ASSIGN_OR_RETURN(const auto directory, DataDirectory::Open(path_, "node-1"));
    self_.set_raft_id(directory->raft_id());
    ASSIGN_OR_RETURN(OpenedLog log, OpenLog(*directory, self_));
    has_new_id_ = directory->raft_id() != raft_id_;
    for (const LogEntry& entry : log.state.entries) {
      EXPECT_EQ(**log.database->Read(entry.index), DataOf(entry.index));
    }
    return std::move(log.state);
  }

  static constexpr char kSnapshot[] = "snapshot-2-10-17";
  const std::string path_ = absl::StrCat(testing::TempDir(), "pharos-log-", getpid());
  const std::string crashed_ = path_ + "-crashed";
  peer::v1::Server self_;
  uint64_t raft_id_ = 0;
  bool has_new_id_ = false;
};

TEST_F(OpenLogTest, OpensWhatACrashHasLeft) {
  Reset();
  Edit("log.db-wal", [](std::string& bytes) { bytes += bytes.substr(32, 3000); });  // A torn write.
  ASSERT_TRUE(ReplaceFileLoosely(PathOf("snapshot-2-19-30"), "not committed").ok());
  const LogState state = *Open();
  EXPECT_EQ(state.vote, (RaftVote{3, 7}));
  EXPECT_EQ(state.snapshot->index, 10u);
  EXPECT_EQ(state.first_index, 5u);
  EXPECT_EQ(state.last_index, 20u);
  EXPECT_THAT(*ListDirectory(PathOf("")),
              testing::ElementsAre("last-write", "log.db", "log.db-wal", kSnapshot));
  EXPECT_FALSE(std::filesystem::exists(path_ + "/raft/log.old"));
}

TEST_F(OpenLogTest, RepairsDamageThatTheSnapshotCovers) {
  Reset();
  FlipEntry("log.db", 8);
  const LogState state = *Open();
  EXPECT_EQ(state.first_index, 9u);
  EXPECT_EQ(state.last_index, 20u);
  EXPECT_EQ(state.vote, (RaftVote{3, 7}));
  EXPECT_FALSE(has_new_id_);
  EXPECT_TRUE(std::filesystem::exists(path_ + "/raft/log.old/log.db"));
}

TEST_F(OpenLogTest, ACopyStandsInForADamagedSnapshot) {
  Reset();
  std::filesystem::copy(PathOf(kSnapshot), PathOf("snapshot-2-10-0"));
  EXPECT_NE(Open()->snapshot->copy, nullptr);
  Edit(kSnapshot, [](std::string& bytes) { bytes.back() ^= 1; });
  const LogState state = *Open();
  EXPECT_EQ(state.last_index, 20u);
  EXPECT_TRUE(VerifyImageFile(*state.snapshot->image).ok());
  EXPECT_FALSE(has_new_id_);
}

TEST_F(OpenLogTest, ReadingChangesNoFile) {
  Reset();
  const FoundLog found = *ReadLog(**DataDirectory::OpenReadOnly(path_, "node-1"));
  EXPECT_EQ(found.damage, "");
  EXPECT_EQ(*found.state.entries.back().data, DataOf(20));
  const std::vector<std::string> names = *ListDirectory(PathOf(""));
  for (const std::string& name : names) {
    EXPECT_EQ(*ReadFile(PathOf(name), SIZE_MAX),
              ReadFile(crashed_ + "/raft/log/" + name, SIZE_MAX).value_or("?"))
        << name;
  }
}

TEST_F(OpenLogTest, AloneItNamesTheFileAndARecoveryKeepsTheRest) {
  Reset();
  FlipEntry("log.db", 12);
  for (int start = 0; start < 2; ++start) {
    EXPECT_THAT(
        Open().status().ToString(),
        testing::ContainsRegex(
            "DATA_LOSS.*log.db: entry 12 fails its checksum.*up to index 11.*raft recover"));
  }
  ASSERT_TRUE((*DataDirectory::Open(path_, "node-1"))->BeginRecovery(absl::Now()).ok());
  EXPECT_EQ(Open()->snapshot->index, 12u);
}

TEST_F(OpenLogTest, InAClusterItKeepsWhatIsIntactUnderANewId) {
  Reset();
  AddPeer();
  FlipEntry("log.db-wal", 18);
  const LogState state = *Open();
  EXPECT_TRUE(has_new_id_);
  EXPECT_EQ(state.last_index, 17u);
  EXPECT_EQ(state.vote, (RaftVote{3, 0}));
}

// While it exists, SQLite's reads fail from the given one on.
class FailingReads {
 public:
  explicit FailingReads(int good_reads) {
    good_reads_ = good_reads;
    Set(reinterpret_cast<sqlite3_syscall_ptr>(Read));
  }
  ~FailingReads() { Set(nullptr); }
  static bool has_failed() { return good_reads_ < 0; }

 private:
  static void Set(sqlite3_syscall_ptr call) {
    sqlite3_vfs* const vfs = sqlite3_vfs_find("unix");
    for (const char* name : {"pread", "pread64"}) vfs->xSetSystemCall(vfs, name, call);
  }
  static ssize_t Read(int file, void* bytes, size_t size, off_t offset) {
    if (good_reads_-- > 0) return pread(file, bytes, size, offset);
    errno = EIO;
    return -1;
  }

  static inline int good_reads_ = 0;
};

TEST_F(OpenLogTest, AReadErrorIsNotDamage) {
  int good_reads = 0;
  for (bool has_failed = true; has_failed; ++good_reads) {
    SCOPED_TRACE(good_reads);
    Reset();
    AddPeer();
    {
      const FailingReads reads(good_reads);
      const absl::Status status = OpenLog(**DataDirectory::Open(path_, "node-1"), self_).status();
      has_failed = FailingReads::has_failed();
      EXPECT_TRUE(status.ok() || absl::EndsWith(status.message(), "Input/output error")) << status;
    }
    EXPECT_EQ(Open()->last_index, 20u);
    EXPECT_FALSE(has_new_id_);
  }
  EXPECT_GT(good_reads, 10);
}

TEST_F(OpenLogTest, DiscardsTheLogOfAServerThatHasDiverged) {
  Reset();
  ASSERT_TRUE((*DataDirectory::Open(path_, "node-1"))->DiscardLogAtNextOpen().ok());
  EXPECT_EQ(Open()->last_index, 0u);
  EXPECT_TRUE(has_new_id_);
  EXPECT_EQ((*DataDirectory::Open(path_, "node-1"))->cluster_id(), "c-1");
  EXPECT_TRUE(std::filesystem::exists(path_ + "/raft/log.old/" + kSnapshot));
}

TEST_F(OpenLogTest, NoDamageToAnyFileLosesAnythingUnnoticed) {
  int complete = 0, noticed = 0;
  const auto check = [&](const std::string& shows) {
    const absl::StatusOr<LogState> state = Open();
    if (absl::IsDataLoss(state.status())) {
      EXPECT_THAT(state.status().ToString(), testing::HasSubstr("/raft/log/")) << shows;
      ++noticed;
      return;
    }
    ASSERT_TRUE(state.ok()) << shows << ": " << state.status();
    EXPECT_EQ(state->last_index, 20u) << shows;
    EXPECT_EQ(state->vote, (RaftVote{3, 7})) << shows;
    ++complete;
  };
  for (const std::string name : {"log.db", "log.db-wal", "last-write", kSnapshot, ""}) {
    Reset();
    const size_t size = name.empty() ? 0 : std::filesystem::file_size(PathOf(name));
    std::filesystem::remove_all(PathOf(name));
    check(name + " is removed");
    // Mostly in the headers of the file and of its pages.
    for (size_t at = 0; at < size; at += at < 128 ? 5 : at % 4096 < 12 ? 6 : 4096 - at % 4096) {
      Reset();
      Edit(name, [at](std::string& bytes) { bytes[at] ^= 2; });
      check(absl::StrCat(name, " is flipped at ", at));
    }
    for (size_t at = 0; at < size; at += size / 5 + 1) {
      Reset();
      std::filesystem::resize_file(PathOf(name), at);
      check(absl::StrCat(name, " is cut at ", at));
    }
  }
  EXPECT_GT(complete, 20);
  EXPECT_GT(noticed, 20);
}

}  // namespace
}  // namespace pharos::cluster
