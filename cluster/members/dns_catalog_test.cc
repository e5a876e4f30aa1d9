#include "cluster/members/dns_catalog.h"

#include <gmock/gmock.h>

#include "cluster/members/node_claims.h"
#include "registry/catalog.h"

namespace pharos::cluster {
namespace {

// The servers have declared all three nodes failed.
class DnsCatalogTest : public testing::Test {
 protected:
  DnsCatalogTest() {
    for (const char* name : {"self", "near", "far"}) {
      catalog::v1::Command command = SerfHealthCommand(name, false);
      command.mutable_register_()->set_skip_node_update(false);
      command.mutable_register_()->mutable_node()->set_address("10.0.0.1");
      EXPECT_TRUE(catalog_.Apply(2, command).ok());
    }
    Tell(gossip::MemberStatus::kAlive);
    published_.Publish(catalog_.MakeSnapshot());
  }
  void Tell(gossip::MemberStatus status, uint8_t host = 1) {
    gossip::Member member;
    member.name = "near";
    member.address.ip = IpAddress::V4({10, 0, 0, host});
    member.status = status;
    dns_.OnMember({gossip::MemberEvent::Kind::kUpdate, member}, now_);
  }
  std::string AliveAfter(int seconds) {
    dns_.Refresh(published_, now_ += absl::Seconds(seconds));
    const Published<registry::Snapshot>::ReadGuard snapshot(dns_.published());
    std::string alive;
    for (const std::string name : {"self", "near", "far"}) {
      if (FindSerfHealth(*snapshot->FindNode(name))->status == registry::Health::kPassing)
        alive += name + " ";
    }
    return alive;
  }
  void EndOutage() { dns_.OnCurrentAt(MonotonicTime(), now_ += absl::Minutes(1)); }

  MonotonicTime now_;
  registry::Catalog catalog_{"dc1"};
  Published<registry::Snapshot> published_{catalog_.MakeSnapshot()};
  DnsCatalog dns_{"Self", "10.0.0.1", now_};
};

TEST_F(DnsCatalogTest, NeighborsStayForAWhileAfterAnOutageAndItsOwnNodeAlways) {
  EXPECT_EQ(AliveAfter(1), "self ");
  EndOutage();
  EXPECT_EQ(AliveAfter(59), "self near ");
  EXPECT_EQ(AliveAfter(2), "self ");
}

TEST_F(DnsCatalogTest, ANeighborThatDiesOrMovesMeanwhileDoesNot) {
  EndOutage();
  Tell(gossip::MemberStatus::kFailed);
  EXPECT_EQ(AliveAfter(1), "self near ") << "it may still refute that";
  EXPECT_EQ(AliveAfter(2), "self ");
  Tell(gossip::MemberStatus::kAlive, 2);
  EXPECT_EQ(AliveAfter(1), "self ");
}

}  // namespace
}  // namespace pharos::cluster
