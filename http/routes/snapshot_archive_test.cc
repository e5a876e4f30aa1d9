#include "http/routes/snapshot_archive.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "base/status_macros.h"
#include "base/storage/gzip.h"

namespace pharos::http {
namespace {

using testing::HasSubstr;

const std::string kWhole = "the catalog's " + std::string(200'000, 'x') + " image";

SnapshotInfo MakeInfo() {
  return {.index = 12,
          .term = 3,
          .time = absl::FromUnixSeconds(1'700'000'000),
          .servers = {{.id = "a", .address = "10.0.0.1:8300", .votes = true}}};
}

// What `convert` makes of the input, which it gets in small pieces.
template <typename Convert>
absl::StatusOr<std::string> Converted(Convert convert, std::string_view input) {
  const auto in_pieces = [input](const ByteSink& sink) -> absl::Status {
    for (size_t at = 0; at < input.size(); at += 7) RETURN_IF_ERROR(sink(input.substr(at, 7)));
    return absl::OkStatus();
  };
  Blob output;
  RETURN_IF_ERROR(convert(in_pieces, output.sink()));
  return output.Read(0, output.size());
}

std::string Packed(const std::string& image) {
  Blob packed;
  EXPECT_TRUE(PackSnapshot(MakeInfo(), Blob(image), packed.sink()).ok());
  return *packed.Read(0, packed.size());
}

TEST(SnapshotArchive, HoldsWhatConsulsCommandLineChecks) {
  const auto tar = Converted(Gunzip, Packed(kWhole));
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
  EXPECT_EQ(*Converted(UnpackSnapshot, Packed(kWhole)), kWhole);
  EXPECT_EQ(*Converted(UnpackSnapshot, Packed("")), "");
}

TEST(SnapshotArchive, TakesAnImageAlone) {
  EXPECT_EQ(*Converted(UnpackSnapshot, *Converted(Gzip, kWhole)), kWhole);
}

TEST(SnapshotArchive, SaysWhatIsWrong) {
  const std::string tar = *Converted(Gunzip, Packed(kWhole));
  std::string changed = tar, renamed = tar, torn = tar;
  changed[tar.find("image")] = 'I';
  renamed[0] = 'n';
  torn.resize(2000);
  const struct {
    std::string file, says;
  } kRows[] = {{"no gzip", "not in gzip format"},
               {Packed(kWhole).substr(0, 600), "corrupt"},
               {*Converted(Gzip, changed), "state.bin is corrupt"},
               {*Converted(Gzip, renamed), "truncated or corrupt"},
               {*Converted(Gzip, torn), "truncated or corrupt"}};
  for (const auto& row : kRows) {
    EXPECT_THAT(std::string(Converted(UnpackSnapshot, row.file).status().message()),
                HasSubstr(row.says));
  }
}

}  // namespace
}  // namespace pharos::http
