#include "http/routes/snapshot_archive.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "http/server/gzip.h"

namespace pharos::http {
namespace {

using testing::HasSubstr;

const std::vector<std::string> kImage = {"the catalog's ", std::string(5000, 'x'), " image"};
const std::string kWhole = kImage[0] + kImage[1] + kImage[2];

SnapshotInfo MakeInfo() {
  return {.index = 12,
          .term = 3,
          .time = absl::FromUnixSeconds(1'700'000'000),
          .servers = {{.id = "a", .address = "10.0.0.1:8300", .votes = true}}};
}

TEST(SnapshotArchive, HoldsWhatConsulsCommandLineChecks) {
  const auto tar = GunzipAll(PackSnapshot(MakeInfo(), kImage));
  ASSERT_TRUE(tar.ok());
  EXPECT_EQ(tar->size() % 512, 0U);
  EXPECT_EQ(tar->substr(0, 10), std::string("meta.json\0", 10));
  EXPECT_EQ(tar->substr(257, 8), std::string("ustar\0"
                                             "00",
                                             8));
  EXPECT_THAT(*tar, HasSubstr(R"("ID":"3-12-1700000000000","Index":12,"Term":3)"));
  EXPECT_THAT(*tar, HasSubstr("  state.bin\n"));
}

TEST(SnapshotArchive, GivesTheImageBack) {
  EXPECT_EQ(*UnpackSnapshot(PackSnapshot(MakeInfo(), kImage)), kWhole);
  EXPECT_EQ(*UnpackSnapshot(PackSnapshot(MakeInfo(), {})), "");
}

TEST(SnapshotArchive, TakesAnImageAlone) { EXPECT_EQ(*UnpackSnapshot(Gzip({kWhole})), kWhole); }

TEST(SnapshotArchive, SaysWhatIsWrong) {
  const std::string tar = *GunzipAll(PackSnapshot(MakeInfo(), kImage));
  std::string changed = tar, renamed = tar, torn = tar;
  changed[tar.find("image")] = 'I';
  renamed[0] = 'n';
  torn.resize(2000);
  const struct {
    std::string file, says;
  } kRows[] = {{"no gzip", "not in gzip format"},
               {Gzip({changed}), "state.bin is corrupt"},
               {Gzip({renamed}), "truncated or corrupt"},
               {Gzip({torn}), "truncated or corrupt"}};
  for (const auto& row : kRows) {
    EXPECT_THAT(std::string(UnpackSnapshot(row.file).status().message()), HasSubstr(row.says));
  }
}

}  // namespace
}  // namespace pharos::http
