#include "cluster/members/node_contacts.h"

#include <gmock/gmock.h>

namespace pharos::cluster {
namespace {

TEST(NodeContacts, ANewLeaderWaitsForReportsAndForgetsSilentNodes) {
  NodeContacts leader;
  MonotonicTime now = MonotonicTime::FromMillis(1000);
  const auto after = [&](absl::Duration time) {
    leader.Update({{"a", "1"}, {"b", "2"}}, now += time);
    return leader.contacts();
  };
  EXPECT_TRUE(leader.TakeReportTurn(7, now));
  EXPECT_FALSE(leader.TakeReportTurn(7, now));
  peer::v1::ContactReport report;
  report.add_nodes(NodeKey("App", "3", "10.0.0.3"));
  leader.OnReport(report, now);
  EXPECT_FALSE(after({})->is_complete);
  const auto complete = after(absl::Seconds(1));
  EXPECT_TRUE(complete->is_complete);
  EXPECT_THAT(complete->nodes, testing::ElementsAre(NodeKey("app", "3", "10.0.0.3")));
  EXPECT_EQ(after({}), complete) << "nothing has changed";
  EXPECT_TRUE(after(absl::Seconds(1))->nodes.empty());
  EXPECT_TRUE(leader.TakeReportTurn(8, now));
  EXPECT_FALSE(leader.contacts()->is_complete);
}

}  // namespace
}  // namespace pharos::cluster
