#include "base/storage/blob.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/resource.h>

#include <csignal>
#include <filesystem>

#include "base/files/file.h"
#include "base/storage/disk_writer.h"
#include "base/storage/spool.h"

namespace pharos {
namespace {

class SpoolTest : public testing::Test {
 protected:
  SpoolTest() { EXPECT_NE(mkdtemp(folder_.data()), nullptr); }
  ~SpoolTest() override { std::filesystem::remove_all(folder_); }

  std::string folder_ = testing::TempDir() + "spool-XXXXXX";
};

TEST_F(SpoolTest, HasNoNameAndIsCounted) {
  std::shared_ptr<Blob> spool = Blob::Spool(folder_);
  const std::string content = std::string(3'000'000, 'x') + "end";
  ASSERT_TRUE(spool->Append(content).ok());
  ASSERT_TRUE(DiskWriter::Shared().Flush(absl::Minutes(10)).ok());
  EXPECT_THAT(*ListDirectory(folder_), testing::IsEmpty());
  EXPECT_EQ(Blob::spooled_bytes(), content.size());
  Blob copy;
  ASSERT_TRUE(spool->source()(copy.sink()).ok());
  EXPECT_EQ(*copy.Read(0, SIZE_MAX), content);
  spool.reset();
  EXPECT_EQ(Blob::spooled_bytes(), 0U);
}

TEST_F(SpoolTest, WorksWithoutItsFolder) {
  const std::shared_ptr<Blob> spool = Blob::Spool(folder_ + "/missing");
  ASSERT_TRUE(spool->Append("abc").ok());
  EXPECT_EQ(*spool->Read(1, 9), "bc");
}

TEST_F(SpoolTest, ContinuesInMemoryAfterAFailedWrite) {
  const std::shared_ptr<Blob> spool = Blob::Spool(folder_);
  rlimit before{};
  ASSERT_EQ(getrlimit(RLIMIT_FSIZE, &before), 0);
  std::string content;
  for (int i = 0; content.size() < 2'000'000; ++i) content += std::to_string(i);
  const rlimit small{.rlim_cur = 600'000, .rlim_max = before.rlim_max};
  const auto handler = std::signal(SIGXFSZ, SIG_IGN);
  ASSERT_EQ(setrlimit(RLIMIT_FSIZE, &small), 0);
  absl::Status appended = spool->Append(content);
  appended.Update(DiskWriter::Shared().Flush(absl::Minutes(10)));
  ASSERT_EQ(setrlimit(RLIMIT_FSIZE, &before), 0);
  ASSERT_NE(std::signal(SIGXFSZ, handler), SIG_ERR);
  appended.Update(spool->Append("89"));
  ASSERT_TRUE(appended.ok()) << appended;
  content += "89";
  EXPECT_GT(spool->memory_bytes(), content.size() - 600'000);
  for (size_t offset = 0; offset <= content.size(); offset += 131'071) {
    for (const size_t size : {0, 1, 3, 300'000, 3'000'000}) {
      EXPECT_TRUE(*spool->Read(offset, size) == content.substr(offset, size))
          << offset << " " << size;
    }
  }
}

TEST_F(SpoolTest, RefusesWhatFitsNeitherOnTheDiskNorInMemory) {
  EXPECT_TRUE(CheckSpoolRoom(folder_, 1000).ok());
  EXPECT_TRUE(absl::IsResourceExhausted(CheckSpoolRoom(folder_ + "/missing", uint64_t{3} << 30)));
}

}  // namespace
}  // namespace pharos
