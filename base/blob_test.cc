#include "base/blob.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/resource.h>

#include <csignal>
#include <filesystem>

#include "base/file.h"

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
  const std::string content = std::string(1'000'000, 'x') + "end";
  ASSERT_TRUE(spool->Append(content).ok());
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
  const rlimit small{.rlim_cur = 6, .rlim_max = before.rlim_max};
  const auto handler = std::signal(SIGXFSZ, SIG_IGN);
  ASSERT_EQ(setrlimit(RLIMIT_FSIZE, &small), 0);
  absl::Status appended = spool->Append("0123");
  appended.Update(spool->Append("4567"));
  ASSERT_EQ(setrlimit(RLIMIT_FSIZE, &before), 0);
  ASSERT_NE(std::signal(SIGXFSZ, handler), SIG_ERR);
  appended.Update(spool->Append("89"));
  ASSERT_TRUE(appended.ok()) << appended;
  const std::string content = "0123456789";
  for (size_t offset = 0; offset <= content.size(); ++offset) {
    for (size_t size = 0; size <= content.size(); ++size) {
      EXPECT_EQ(*spool->Read(offset, size), content.substr(offset, size)) << offset << " " << size;
    }
  }
}

}  // namespace
}  // namespace pharos
