// The files that a pool keeps, and addresses that people write.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include "base/files/file.h"
#include "base/storage/store_later.h"
#include "cluster/gossip/join_address.h"
#include "cluster/gossip/keyring_file.h"
#include "cluster/gossip/snapshot_file.h"

namespace pharos::gossip {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;
using testing::Pair;

std::string NewFolder() {
  std::string path = testing::TempDir() + "gossip-XXXXXX";
  EXPECT_NE(mkdtemp(path.data()), nullptr);
  return path;
}

TEST(SnapshotFile, RemembersWhoWasAlive) {
  const DataFile stored = MemberListFile(NewFolder(), "local");
  {
    auto file = SnapshotFile::Open(stored, RejoinAfter::kNoLeave);
    file->SetAlive("a", "10.0.0.1:7946");
    file->SetAlive("b with blanks", "[::1]:7946");
    file->SetAlive("c", "10.0.0.3:7946");
    file->SetGone("c");
    file->SetClocks(7, 8, 9);
    file->Flush();
    FlushWritesAtStop();
  }
  const auto again = SnapshotFile::Open(stored, RejoinAfter::kNoLeave);
  EXPECT_THAT(again->memory().alive,
              ElementsAre(Pair("a", "10.0.0.1:7946"), Pair("b with blanks", "[::1]:7946")));
  EXPECT_EQ(again->memory().clock, 7u);
  EXPECT_EQ(again->memory().event_clock, 8u);
  EXPECT_EQ(again->memory().query_clock, 9u);
}

TEST(SnapshotFile, RemembersWhoReachedTheNodeEvenAfterItLeft) {
  const DataFile stored = MemberListFile(NewFolder(), "local");
  const auto file = SnapshotFile::Open(stored, RejoinAfter::kNoLeave);
  file->SetConfirmedAddress("10.0.0.9:8301", {"a", "b with blanks"});
  file->SetLeft(LeaveReason::kStop);
  file->Flush();
  FlushWritesAtStop();
  const auto again = SnapshotFile::Open(stored, RejoinAfter::kNoLeave);
  EXPECT_EQ(again->memory().confirmed_address, "10.0.0.9:8301");
  EXPECT_THAT(again->memory().reached_by, ElementsAre("a", "b with blanks"));
}

TEST(SnapshotFile, ForgetsWhereTheNodeLeft) {
  const struct {
    LeaveReason reason;
    RejoinAfter rejoin;
    bool remembers;
  } kRows[] = {{LeaveReason::kCommand, RejoinAfter::kNoLeave, false},
               {LeaveReason::kCommand, RejoinAfter::kStop, false},
               {LeaveReason::kCommand, RejoinAfter::kAnyLeave, true},
               {LeaveReason::kStop, RejoinAfter::kNoLeave, false},
               {LeaveReason::kStop, RejoinAfter::kStop, true},
               {LeaveReason::kStop, RejoinAfter::kAnyLeave, true}};
  for (const auto& row : kRows) {
    const DataFile stored = MemberListFile(NewFolder(), "local");
    auto file = SnapshotFile::Open(stored, row.rejoin);
    file->SetAlive("a", "10.0.0.1:7946");
    file->SetLeft(row.reason);
    file->Flush();
    FlushWritesAtStop();
    const PoolMemory memory = ParsePoolMemory(*stored.Read(), row.rejoin);
    EXPECT_EQ(memory.alive.contains("a"), row.remembers) << &row - kRows;
    EXPECT_EQ(memory.has_left, !row.remembers) << &row - kRows;
  }
}

TEST(SnapshotFile, TellsWhetherAnOlderVersionWroteIt) {
  const DataFile stored = MemberListFile(NewFolder(), "local");
  SnapshotFile::Open(stored, RejoinAfter::kNoLeave);
  FlushWritesAtStop();
  EXPECT_FALSE(IsOfOlderVersion(stored));
  for (const std::string text : {"", "clock: 0\n", "alive: a 10.0.0.1:7946\nclock: 0\n"}) {
    ASSERT_TRUE(ReplaceFile(stored.path(), text).ok());
    EXPECT_EQ(IsOfOlderVersion(stored), !text.empty()) << text;
  }
}

TEST(ParsePoolMemory, PassesOverWhatIsMalformed) {
  const PoolMemory memory = ParsePoolMemory(
      "# comment\nalive: \nalive: x\nalive: y 1.2.3.4:5\nclock: x\nclock: 3\nodd\nalive: z 1.2",
      RejoinAfter::kNoLeave);
  EXPECT_THAT(memory.alive, ElementsAre(Pair("y", "1.2.3.4:5")));
  EXPECT_EQ(memory.clock, 3u);
}

TEST(KeyringFile, KeepsTheOrderAndIsPrivate) {
  const std::string folder = NewFolder();
  const DataFile stored = KeyringFile(folder, "local"), missing = KeyringFile(folder, "remote");
  const std::string a(16, 'a'), b(32, 'b'), c(24, 'c');
  SaveKeyring(stored, Keyring({b, a}));
  FlushWritesAtStop();
  const struct {
    const char* shows;
    DataFile file;
    std::string configured;
    std::vector<std::string> want;
    bool passes_over;
  } kRows[] = {
      {"the file alone", stored, "", {b, a}, false},
      {"the same primary key", stored, FormatKey(b), {b, a}, false},
      {"one that is primary no more", stored, FormatKey(a), {b, a}, true},
      {"one that was removed", stored, FormatKey(c), {b, a}, true},
      {"no file yet", missing, FormatKey(a), {a}, false},
      {"a key that never fitted is not kept", missing, FormatKey(c), {c}, false},
      {"no file at all", {}, FormatKey(a), {a}, false},
  };
  for (const auto& row : kRows) {
    const absl::StatusOr<LoadedKeyring> loaded = LoadKeyring(row.file, row.configured);
    ASSERT_TRUE(loaded.ok()) << row.shows;
    EXPECT_EQ(loaded->keyring.keys(), row.want) << row.shows;
    EXPECT_EQ(loaded->passes_over_configured, row.passes_over) << row.shows;
    EXPECT_EQ(loaded->kept, row.file.path() == stored.path()) << row.shows;
  }
  EXPECT_FALSE(LoadKeyring(stored, "c2hvcnQ=").ok());
  struct stat status {};
  ASSERT_EQ(stat(stored.path().c_str(), &status), 0);
  EXPECT_EQ(status.st_mode & 0777, 0600u);
  ASSERT_TRUE(ReplaceFile(missing.path(), "[\"c2hvcnQ=\"]").ok());
  EXPECT_THAT(std::string(LoadKeyring(missing, "").status().message()),
              testing::HasSubstr("keys of 16, 24 or 32 bytes"));
}

TEST(ParseJoinAddress, TakesWhatPeopleWrite) {
  const struct {
    const char *text, *node, *host;
    int port;
  } kRows[] = {
      {"10.0.0.1", "", "10.0.0.1", 8301},
      {"10.0.0.1:9", "", "10.0.0.1", 9},
      {"::1", "", "::1", 8301},
      {"[::1]", "", "::1", 8301},
      {"[::1]:9", "", "::1", 9},
      {"a.example", "", "a.example", 8301},
      {"a.example:9", "", "a.example", 9},
      {"node.dc2/10.0.0.1:9", "node.dc2", "10.0.0.1", 9},
  };
  for (const auto& row : kRows) {
    const auto address = ParseJoinAddress(row.text, 8301);
    ASSERT_TRUE(address.ok()) << address.status();
    EXPECT_EQ(address->node, row.node);
    EXPECT_EQ(address->host, row.host);
    EXPECT_EQ(address->port, row.port);
  }
  for (const char* text : {"", ":1", "a:", "a:0", "a:65536", "a:x", "[::1", "[::1]9", "[a]:1", "/a",
                           "a b", "provider=aws x"}) {
    EXPECT_FALSE(ParseJoinAddress(text, 8301).ok()) << text;
  }
}

}  // namespace
}  // namespace pharos::gossip
