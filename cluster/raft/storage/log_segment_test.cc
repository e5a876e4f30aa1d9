#include "cluster/raft/storage/log_segment.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <filesystem>
#include <map>
#include <string>

#include "absl/strings/str_cat.h"
#include "base/check.h"
#include "base/files/file.h"
#include "base/text/hex.h"
#include "cluster/raft/engine/little_endian.h"
#include "cluster/raft/state/state_machine.h"

namespace pharos::cluster {
namespace {

using End = Segment::End;

// Three batches as libraft wrote them, of 192, 280 and 192 octets, and the zeros behind them.
constexpr size_t kSecond = 200, kThird = 480, kEnd = 672;

constexpr std::string_view kBatches =
    "0100000000000000a194352ba3419b0001000000000000001e0000000000000001000000a0000000504800010000"
    "0093098014c794dfef392d10ed818080e0031a2908e386feaca13412200a120a066e6f64652d341a0831302e302e"
    "302e311a0a12056f776e2d3428a8071a2908e386feaca13412200a120a066e6f64652d321a0831302e302e302e31"
    "1a0a12056f776e2d3228b9081a2b08d886feaca13412220a130a076e6f64652d31301a0831302e302e302e311a0b"
    "12066f776e2d313028f20700000000005db1d8f4442b5c7901000000000000001e0000000000000001000000f800"
    "000050480001000000ed098014c794dfef392d10ee818080e0031a2908f886feaca13412200a120a066e6f64652d"
    "391a0831302e302e302e311a0a12056f776e2d3928ef081a2b08ff86feaca13412220a130a076e6f64652d31351a"
    "0831302e302e302e311a0b12066f776e2d313528df081a2908ff86feaca13412200a120a066e6f64652d301a0831"
    "302e302e302e311a0a12056f776e2d3028e1071a2b088087feaca13412220a130a076e6f64652d31341a0831302e"
    "302e302e311a0b12066f776e2d313428f9081a2b088087feaca13412220a130a076e6f64652d31321a0831302e30"
    "2e302e311a0b12066f776e2d313228b508000000a194352b6a81e60901000000000000001e000000000000000100"
    "0000a00000005048000100000091098014c794dfef392d10ef818080e0031a2908fe86feaca13412200a120a066e"
    "6f64652d351a0831302e302e302e311a0a12056f776e2d35289d081a29088987feaca13412200a120a066e6f6465"
    "2d371a0831302e302e302e311a0a12056f776e2d3728f3091a29089187feaca13412200a120a066e6f64652d361a"
    "0831302e302e302e311a0a12056f776e2d3628fa0600000000000000";

// Entries of term 30.
std::string ThreeBatches() {
  return BytesOfHex(absl::string_view(kBatches.data(), kBatches.size())) + std::string(352, '\0');
}

std::string FlippedAt(size_t at) {
  std::string segment = ThreeBatches();
  segment[at] = static_cast<char>(segment[at] ^ 1);
  return segment;
}

TEST(LogSegment, TellsDamageFromAnIncompleteWrite) {
  const struct {
    std::string shows, segment;
    End end;
    size_t entries;
  } kRows[] = {
      {"whole", ThreeBatches(), End::kClean, 3},
      {"without zeros", ThreeBatches().substr(0, kEnd), End::kClean, 3},
      {"never written to", std::string(512, '\0'), End::kClean, 0},
      {"empty", "", End::kClean, 0},
      {"cut inside an entry", ThreeBatches().substr(0, kThird + 50), End::kTorn, 2},
      {"the last batch is wrong", FlippedAt(kThird + 60), End::kTorn, 2},
      {"the first sector is missing", std::string(512, '\0') + ThreeBatches().substr(8), End::kTorn,
       0},
      {"wrong data in the middle", FlippedAt(kSecond + 60), End::kDamaged, 1},
      {"a wrong count in the middle", FlippedAt(kSecond + 9), End::kDamaged, 1},
      {"a wrong format", FlippedAt(1), End::kDamaged, 0},
  };
  for (const auto& row : kRows) {
    const Segment segment = ParseSegment(row.segment);
    EXPECT_EQ(segment.end, row.end) << row.shows;
    EXPECT_EQ(segment.entries.size(), row.entries) << row.shows;
  }
}

class ReadSegmentsTest : public testing::Test {
 protected:
  using Files = std::map<std::string, std::string>;

  ~ReadSegmentsTest() override { std::filesystem::remove_all(path_); }

  // With a vote for server 7 in term 30.
  FoundLog Read(Files files, uint64_t reached_index) {
    std::string metadata;
    for (const uint64_t number : {1, 1, 30, 7}) AppendLittleEndian(metadata, 8, number);
    files.try_emplace("metadata1", metadata);
    std::filesystem::remove_all(path_);
    CHECK(CreateDirectories(path_).ok());
    for (const auto& [name, bytes] : files)
      CHECK(ReplaceFileLoosely(path_ + "/" + name, bytes).ok());
    return *ReadSegments(path_, reached_index);
  }

  static Files WithSnapshot(uint64_t term, uint64_t index, Files files) {
    const std::string name = absl::StrCat("snapshot-", term, "-", index, "-1");
    Blob image;
    CHECK(StateMachine("dc1").TakeImage(term, 0)(image.sink()).ok());
    files[name] = *image.Read(0, image.size());
    // The configuration has one voter.
    files[name + ".meta"] = BytesOfHex(
        "010000000000000024a082820000000001000000000000001800000000000000"
        "010100000000000000070000000000000061000100000000");
    return files;
  }

  const std::string path_ = absl::StrCat(testing::TempDir(), "pharos-segments-", getpid());
};

TEST_F(ReadSegmentsTest, FindsTheLogThatACrashOrDamageHasLeft) {
  const std::string three = ThreeBatches(), one = three.substr(0, kSecond);
  const struct {
    std::string shows;
    Files files;
    uint64_t first, last;
    bool is_complete;
    uint64_t reached = 0;
  } kRows[] = {
      {"nothing", {}, 1, 0, true},
      {"closed and open",
       WithSnapshot(30, 5, {{"4-6", three}, {"open-9", three}, {"open-10", one}}), 4, 10, true},
      {"open after the snapshot", WithSnapshot(30, 5, {{"open-1", three}}), 6, 8, true},
      {"in a truncation", WithSnapshot(30, 5, {{"4-6", three}, {"4-4", one}}), 4, 6, true},
      {"in an installation", WithSnapshot(30, 50, {{"4-6", three}, {"open-1", ""}}), 51, 50, true},
      {"in an installation over other entries", WithSnapshot(29, 5, {{"4-6", three}}), 6, 5, true},
      {"a torn write", WithSnapshot(30, 5, {{"open-1", FlippedAt(kThird + 60)}}), 6, 7, true},
      {"damage before the snapshot", WithSnapshot(30, 7, {{"4-6", FlippedAt(60)}, {"7-9", three}}),
       7, 9, true},
      {"damage after it", WithSnapshot(30, 4, {{"4-6", FlippedAt(kThird + 60)}}), 4, 5, false},
      {"a missing segment", WithSnapshot(30, 5, {{"4-6", three}, {"10-12", three}}), 4, 6, false},
      {"a missing last segment", WithSnapshot(30, 5, {{"4-6", three}, {"open-1", one}}), 4, 6,
       false, 9},
      {"entries after a torn write",
       WithSnapshot(30, 5, {{"open-1", FlippedAt(kThird + 60)}, {"open-2", one}}), 6, 7, false},
      {"no vote", WithSnapshot(30, 5, {{"metadata1", ""}}), 6, 5, false},
      {"no snapshot", {{"4-6", three}}, 1, 0, false},
  };
  for (const auto& row : kRows) {
    const FoundLog found = Read(row.files, row.reached);
    EXPECT_EQ(found.state.first_index, row.first) << row.shows;
    EXPECT_EQ(found.state.last_index, row.last) << row.shows;
    EXPECT_EQ(found.is_complete, row.is_complete) << row.shows << ": " << found.damage;
    if (found.is_complete) {
      EXPECT_EQ(found.state.vote, (RaftVote{30, 7})) << row.shows;
    }
  }
}

}  // namespace
}  // namespace pharos::cluster
