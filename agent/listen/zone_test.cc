// The parts of publishing a zone that belong to the agent.
#include <gtest/gtest.h>
#include <unistd.h>

#include <filesystem>

#include "agent/listen/notify_sender.h"
#include "agent/listen/zone_settings.h"
#include "base/files/file.h"
#include "base/storage/store_later.h"

namespace pharos::agent {
namespace {

TEST(NotifySource, IsAnAddressThatTheSecondaryCanTransferFrom) {
  const auto choose = [](const char* secondary, std::initializer_list<const char*> listening,
                         const char* routed) {
    std::vector<IpAddress> addresses;
    addresses.reserve(listening.size());
    for (const char* text : listening) addresses.push_back(*IpAddress::Parse(text));
    return ChooseNotifySource(*IpAddress::Parse(secondary), addresses, IpAddress::Parse(routed))
        .ToString();
  };
  EXPECT_EQ(choose("10.9.0.2", {"127.0.0.1", "10.9.1.1", "10.2.0.1"}, "10.2.0.1"), "10.2.0.1");
  EXPECT_EQ(choose("10.2.0.2", {"10.1.0.53", "10.2.0.53"}, "10.2.0.1"), "10.2.0.53");
  EXPECT_EQ(choose("192.0.2.9", {"10.1.0.53", "10.2.0.53"}, "10.2.0.1"), "10.2.0.53");
  EXPECT_EQ(choose("127.0.0.51", {"10.1.0.1", "127.0.0.2"}, "127.0.0.1"), "127.0.0.2");
  EXPECT_EQ(choose("127.0.0.1", {"10.1.0.1"}, "127.0.0.1"), "10.1.0.1");
  EXPECT_EQ(choose("10.2.0.2", {"127.0.0.1", "fd00::1"}, "10.2.0.1"), "0.0.0.0");
  EXPECT_EQ(choose("10.2.0.2", {"10.1.0.1", "0.0.0.0"}, "10.2.0.1"), "0.0.0.0");
  EXPECT_EQ(choose("fd02::2", {"10.1.0.1", "fd01::1", "fd02::1"}, ""), "fd02::1");
}

class ZoneSettingsTest : public testing::Test {
 protected:
  ZoneSettingsTest() { std::filesystem::create_directories(folder_); }
  ~ZoneSettingsTest() override {
    FlushWritesAtStop();
    std::filesystem::remove_all(folder_);
  }

  bool Update(ZoneSettings& settings, absl::Duration after = {}) const {
    return settings.Update(current_, MonotonicTime() + after, absl::FromUnixSeconds(1000) + after);
  }

  const std::string folder_ = testing::TempDir() + "zone-settings-" + std::to_string(getpid());
  ZoneSettings::Current current_{.digest = "a", .datacenters = {}, .catalog_changed_unix_s = 900};
};

TEST_F(ZoneSettingsTest, AChangeRaisesTheSerialTwiceAndARestartDoesNot) {
  ZoneSettings settings(folder_);
  EXPECT_FALSE(Update(settings));
  EXPECT_EQ(settings.changed_unix_s(), 0);
  current_.digest = "b";
  EXPECT_TRUE(Update(settings));
  current_.datacenters = {"dc2"};
  EXPECT_TRUE(Update(settings));
  EXPECT_EQ(settings.changed_unix_s(), 1001);
  EXPECT_FALSE(Update(settings, absl::Seconds(29)));
  EXPECT_TRUE(Update(settings, absl::Seconds(30)));
  EXPECT_FALSE(Update(settings, absl::Hours(1)));

  FlushWritesAtStop();
  ZoneSettings restarted(folder_);
  current_.datacenters.clear();
  current_.knows_all_datacenters = false;
  EXPECT_FALSE(Update(restarted, absl::Hours(2)));
  EXPECT_FALSE(Update(restarted, absl::Hours(3)));
  EXPECT_EQ(restarted.changed_unix_s(), 1030);
  EXPECT_EQ(restarted.datacenters(), std::set<std::string>{"dc2"});
  current_.knows_all_datacenters = true;
  EXPECT_TRUE(Update(restarted, absl::Hours(3) + ZoneSettings::kForgetAfter));
  EXPECT_TRUE(restarted.datacenters().empty());
}

TEST_F(ZoneSettingsTest, AnOlderOrDamagedFileCountsAsAChange) {
  for (const char* stored : {"0.1.0 0123456789abcdef\n", "mixed\n", "", "a\n-1\n", "a\nx\ndc2\n"}) {
    FlushWritesAtStop();
    ASSERT_TRUE(DiscardCopies(folder_).ok());
    ASSERT_TRUE(ReplaceFile(folder_ + "/zone-settings", stored).ok());
    ZoneSettings settings(folder_);
    EXPECT_TRUE(Update(settings)) << stored;
    EXPECT_EQ(settings.changed_unix_s(), 1000) << stored;
  }
}

}  // namespace
}  // namespace pharos::agent
