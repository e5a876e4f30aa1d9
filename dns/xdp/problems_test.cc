#include "dns/xdp/problems.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace pharos::dns {
namespace {

using ::testing::HasSubstr;

TEST(XdpProblems, InterfacesThatCannotWorkAreRefusedWithTheReason) {
  const std::pair<Link, const char*> rows[] = {
      {{.kind = "bond", .is_ethernet = true}, "x0 is a bond; "},
      {{.master_kind = "bond", .has_master = true, .is_ethernet = true}, "is a member of a bond; "},
      {{.master_kind = "team", .has_master = true, .is_ethernet = true}, "is a member of a bond; "},
      {{.has_master = true, .is_ethernet = true}, "is a member of another interface"},
      {{.kind = "vlan", .is_ethernet = true}, "is a VLAN interface"},
      {{.kind = "macvlan", .is_ethernet = true}, "is of type macvlan"},
      {{.kind = "ipvlan", .is_ethernet = true}, "is of type ipvlan"},
      {{.kind = "wireguard"}, "is not an Ethernet interface"},
  };
  for (const auto& [link, reason] : rows) {
    EXPECT_THAT(CheckXdpLink("x0", link).value_or(XdpProblem()).reason, HasSubstr(reason));
  }
  EXPECT_FALSE(CheckXdpLink("x0", {.is_ethernet = true}));
}

TEST(XdpProblems, TheFixFollowsFromWhatTheDriverSaid) {
  const Link card{.mtu = 9001, .queues = 8, .queues_max = 8};
  const std::pair<absl::Status, const char*> rows[] = {
      {absl::InvalidArgumentError("the current MTU is larger than the maximum allowed MTU"),
       "ip link set x0 mtu 1500"},
      {absl::InvalidArgumentError("there is no enough space for allocating XDP queues"),
       "ethtool -L x0 combined 4"},
      {absl::UnimplementedError("Underlying driver does not support XDP"),
       "xdp_mode = \"generic\""},
  };
  for (const auto& [error, fix] : rows) {
    const XdpProblem problem = CannotAttach("x0", card, error);
    EXPECT_THAT(problem.reason, HasSubstr(std::string(error.message())));
    EXPECT_THAT(problem.fix, HasSubstr(fix));
  }
  EXPECT_THAT(CannotAttach("x0", {.mtu = 1500}, absl::OutOfRangeError("Peer MTU is too large")).fix,
              HasSubstr("PEER"));
}

TEST(XdpProblems, ANameStaysOneWordInACommand) {
  EXPECT_THAT(NoListenAddress("a;b").fix, HasSubstr(" 'a;b' "));
}

}  // namespace
}  // namespace pharos::dns
