#include "agent/tokens/acl_source.h"

#include <gtest/gtest.h>

namespace pharos::agent {
namespace {

TEST(AclSource, OnlyTheSameClustersLaterAclsOrConfirmedOnesAreAccepted) {
  using cluster::Replacement;
  constexpr Replacement kYes = Replacement::kAccepted, kOlder = Replacement::kOlder,
                        kForeign = Replacement::kForeign;
  const AclSource held = {"dc1", "a", 50, "11", 7};
  AclSource forked = held;
  forked.was_rolled_back = true;
  const struct {
    const char* shows;
    AclSource held, offered;
    bool is_recent;
    Replacement want;
  } kRows[] = {
      {"the first copy", {}, {"dc1", "b", 3, "22"}, false, kYes},
      {"a change", held, {"dc1", "a", 51, "22", 7}, false, kYes},
      {"the same ACLs at a lower index", held, {"dc1", "a", 40, "11", 7}, false, kYes},
      {"rolled back", held, {"dc1", "a", 49, "22", 7}, true, kOlder},
      {"rolled back, and changed since", forked, {"dc1", "a", 90, "22", 7}, false, kOlder},
      {"rolled back, and confirmed", forked, {"dc1", "a", 30, "22", 8}, true, kYes},
      {"recovered", forked, {"dc1", "a.1000", 30, "22", 7}, false, kYes},
      {"rebuilt", held, {"dc1", "b", 90, "22"}, true, kForeign},
      {"rebuilt, and confirmed", held, {"dc1", "b", 3, "22", 8}, true, kYes},
      {"confirmed while ours still answered", held, {"dc1", "b", 90, "11", 8}, false, kForeign},
      {"another primary is configured", held, {"dc3", "b", 3, "22"}, false, kYes},
      {"a change by an earlier version", held, {"dc1", "", 51, "22"}, false, kYes},
      {"rebuilt with an earlier version", held, {"dc1", "", 3, "22"}, false, kOlder},
  };
  for (const auto& row : kRows) {
    EXPECT_EQ(JudgeAcls(row.held, row.offered, row.is_recent), row.want) << row.shows;
  }
}

TEST(AclSource, IsReadAsItWasWritten) {
  const AclSource source = {"dc1", "a.1000", 50, "11", 7, 9, true};
  EXPECT_EQ(ParseAclSource(SerializeAclSource(source)), source);
  EXPECT_EQ(ParseAclSource("{\"index\": \"x\""), AclSource());
}

}  // namespace
}  // namespace pharos::agent
