#include "agent/local/state/store.h"

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <string>

#include "base/storage/disk_writer.h"
#include "base/storage/store_later.h"

namespace pharos::agent {
namespace {

class StoreTest : public testing::Test {
 protected:
  StoreTest()
      : folder_(std::filesystem::temp_directory_path() /
                ("pharos-store-" + std::to_string(getpid()))) {}
  ~StoreTest() override {
    FlushWritesAtStop();
    std::filesystem::remove_all(folder_);
  }

  Store Restarted() const {
    EXPECT_TRUE(DiskWriter::Shared().Flush(absl::Minutes(10)).ok());
    return Store(folder_.string());
  }

  std::filesystem::path folder_;
  Store store_{folder_.string()};
};

TEST_F(StoreTest, AnotherProcessDoesNotUndoARemoval) {
  store_.Put(Kept::kCheck, "web", "check");
  const std::string path = Restarted().Path(Kept::kCheck, "web");
  // It reads between the owner's two steps.
  ASSERT_TRUE(std::filesystem::remove(folder_ / "copies/checks" / Store::FileName("web")));
  EXPECT_EQ(Store(folder_.string(), /*is_owner=*/false).Load(Kept::kCheck).size(), 1U);
  ASSERT_TRUE(std::filesystem::remove(path));
  EXPECT_TRUE(Restarted().Load(Kept::kCheck).empty());
}

TEST_F(StoreTest, KeepsRegistrationsOfEachKindApart) {
  const std::string odd = "a/../\"b\"\n" + std::string(300, 'x');
  store_.Put(Kept::kService, "web", R"({"Name":"web"})");
  store_.Put(Kept::kService, odd, "{}");
  store_.Put(Kept::kCheck, "web", "check");
  store_.Put(Kept::kMaintenance, "", "why");

  const Store again = Restarted();
  const auto services = again.Load(Kept::kService);
  ASSERT_EQ(services.size(), 2U);
  EXPECT_EQ(services[0].id, odd);
  EXPECT_EQ(services[1].id, "web");
  EXPECT_EQ(services[1].body, R"({"Name":"web"})");
  ASSERT_EQ(again.Load(Kept::kCheck).size(), 1U);
  EXPECT_EQ(again.Load(Kept::kMaintenance).at(0).body, "why");
}

TEST_F(StoreTest, ReplacesAndRemoves) {
  store_.Put(Kept::kService, "web", "1");
  store_.Put(Kept::kService, "web", "2");
  EXPECT_EQ(Restarted().Load(Kept::kService).at(0).body, "2");
  store_.Remove(Kept::kService, "web");
  EXPECT_TRUE(Restarted().Load(Kept::kService).empty());
  store_.BeginRequest();
  store_.Remove(Kept::kService, "web");
  store_.Remove(Kept::kCheck, "web");
  EXPECT_EQ(store_.TakeWrites()->Result(), absl::OkStatus()) << "what is not there is no error";
}

TEST_F(StoreTest, LeavesOutWhatItCannotReadAndLosesNothing) {
  store_.Put(Kept::kService, "web", "{}");
  Restarted();
  const std::filesystem::path bad = folder_ / "services" / "bad.json";
  std::ofstream(bad) << "half of a fi";
  EXPECT_EQ(Restarted().Load(Kept::kService).size(), 1U);
  EXPECT_TRUE(std::filesystem::exists(bad));
}

TEST_F(StoreTest, KeepsWhatATtlCheckWasTold) {
  EXPECT_FALSE(store_.LoadTtl("c"));
  const absl::Time deadline = absl::FromUnixMillis(1'700'000'000'123);
  store_.PutTtl("c", {.status = registry::Health::kWarning, .output = "hot", .deadline = deadline});
  const auto kept = Restarted().LoadTtl("c");
  ASSERT_TRUE(kept);
  EXPECT_EQ(kept->status, registry::Health::kWarning);
  EXPECT_EQ(kept->output, "hot");
  EXPECT_EQ(kept->deadline, deadline);
  store_.Remove(Kept::kTtl, "c");
  EXPECT_FALSE(Restarted().LoadTtl("c"));
}

TEST(Store, KeepsNothingWithoutADataDirectory) {
  Store store("");
  store.Put(Kept::kService, "web", "{}");
  EXPECT_TRUE(store.Load(Kept::kService).empty());
}

}  // namespace
}  // namespace pharos::agent
