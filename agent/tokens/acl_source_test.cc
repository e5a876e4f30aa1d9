#include "agent/tokens/acl_source.h"

#include <gtest/gtest.h>

namespace pharos::agent {
namespace {

TEST(AclSource, OnlyAnUnrelatedClustersAclsNeedAConfirmation) {
  const AclSource held = {"dc1", "a", 50, "11", 7};
  const auto copy_with_token = [](int64_t created) {
    catalog::v1::ImageChunk copy;
    acl::v1::Token& token = *copy.add_records()->mutable_acl()->mutable_token();
    token.set_accessor_id("11111111-0000-4000-8000-000000000002");
    token.set_secret("11111111-0000-4000-8000-000000000003");
    token.set_created_unix_ms(created);
    return copy;
  };
  acl::State own;
  ASSERT_TRUE(own.AddFromImage(copy_with_token(1).records(0).acl()).ok());
  const struct {
    const char* shows;
    AclSource held, offered;
    bool shares_token, is_accepted;
  } kRows[] = {
      {"the first copy", {}, {"dc1", "b", 3, "22"}, false, true},
      {"a change", held, {"dc1", "a", 51, "22", 7}, false, true},
      {"rolled back", held, {"dc1", "a", 49, "22", 7}, false, true},
      {"recovered", held, {"dc1", "a.1000", 30, "22", 7}, false, true},
      {"rebuilt", held, {"dc1", "b", 90, "22"}, false, false},
      {"rebuilt, and confirmed", held, {"dc1", "b", 3, "22", 8}, false, true},
      {"moved by a snapshot, or back", held, {"dc1", "b", 3, "22"}, true, true},
      {"another primary is configured", held, {"dc3", "b", 3, "22"}, false, true},
      {"stored without a cluster", {"dc1", "", 50, "11"}, {"dc1", "a", 51, "22"}, false, true},
      {"the same, but rebuilt", {"dc1", "", 50, "11"}, {"dc1", "b", 3, "22"}, false, false},
  };
  for (const auto& row : kRows) {
    EXPECT_EQ(MayReplaceAcls(row.held, own, row.offered, copy_with_token(row.shares_token ? 1 : 2)),
              row.is_accepted)
        << row.shows;
  }
}

TEST(AclSource, IsReadAsItWasWritten) {
  const AclSource source = {"dc1", "a.1000", 50, "11", 7};
  EXPECT_EQ(ParseAclSource(SerializeAclSource(source)), source);
  EXPECT_EQ(ParseAclSource("{\"index\": \"x\""), AclSource());
}

}  // namespace
}  // namespace pharos::agent
