#include "base/machine/name_service.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace pharos {
namespace {

TEST(NameService, FindsTheSourcesThatNeedAModule) {
  EXPECT_FALSE(NeedsNssModule("", "hosts"));
  EXPECT_FALSE(NeedsNssModule("passwd: files sss\nhosts:\tfiles dns # mdns\n", "hosts"));
  EXPECT_FALSE(NeedsNssModule("hosts: dns [ !UNAVAIL=return ] files", "hosts"));
  EXPECT_TRUE(NeedsNssModule("#hosts: files\nhosts:files myhostname dns\n", "hosts"));
}

TEST(NameService, ReadsWhatGetentPrints) {
  EXPECT_THAT(GetentHost("127.0.0.1"), testing::Optional(testing::ElementsAre("127.0.0.1")));
  EXPECT_EQ(GetentId("passwd", "root"), 0U);
  EXPECT_EQ(GetentId("group", "--help"), std::nullopt);
}

}  // namespace
}  // namespace pharos
