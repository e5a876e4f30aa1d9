#include "cluster/members/pool_watch.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <set>

#include "absl/strings/str_cat.h"

namespace pharos::cluster {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

// Server 1 leads; all vote, and live unless they are among `silent`.
AutopilotState MakeState(uint64_t count, const std::set<uint64_t>& silent = {}) {
  AutopilotState state;
  for (uint64_t id = 1; id <= count; ++id) {
    AutopilotServer server;
    server.id = id;
    server.role = RaftRole::kVoter;
    server.leader = id == 1;
    server.last_term = 1;
    server.last_contact = silent.contains(id) ? absl::Seconds(5) : absl::Milliseconds(20);
    server.server.set_raft_id(id);
    server.server.set_name(absl::StrCat("s", id));
    server.server.set_address(absl::StrCat("10.0.0.", id, ":8300"));
    state.servers.push_back(server);
  }
  state.known = true;
  JudgeHealth({}, state);
  return state;
}

PoolView MakeView(uint64_t self, std::set<std::string> members) {
  PoolView view;
  view.self = self;
  view.anybody = !members.empty();
  view.has = [members = std::move(members)](const peer::v1::Server& server) {
    return members.contains(server.name());
  };
  return view;
}

TEST(IsOutsider, IsWhoSeesFewerThanItDoesNot) {
  const struct {
    const char* shows;
    uint64_t servers, self;
    std::set<std::string> members;
    bool want;
  } kRows[] = {
      {"alone", 1, 1, {}, false},
      {"all are there", 3, 1, {"s2", "s3"}, false},
      {"one other is outside", 3, 1, {"s2"}, false},
      {"both others are, to it", 3, 1, {}, true},
      {"both others are, to it, with clients", 3, 1, {"app"}, true},
      {"of two servers, the one with the clients", 2, 1, {"app"}, false},
      {"of two servers, the one with nobody", 2, 1, {}, true},
  };
  for (const auto& row : kRows) {
    EXPECT_EQ(IsOutsider(MakeState(row.servers), MakeView(row.self, row.members)), row.want)
        << row.shows;
  }
}

TEST(JudgePool, WhoIsOutsideIsNotHealthyWhoeverLooks) {
  for (const auto& view : {MakeView(1, {"s2"}), MakeView(3, {})}) {
    AutopilotState state = MakeState(3);
    EXPECT_EQ(state.failure_tolerance, 1);
    JudgePool(view, state);
    EXPECT_TRUE(state.servers[1].healthy);
    EXPECT_FALSE(state.servers[2].healthy) << "as server " << view.self << " sees it";
    EXPECT_FALSE(state.healthy);
    EXPECT_EQ(state.failure_tolerance, 0);
  }
}

TEST(JudgePool, NamesAServerThatGossipsButIsCutOffFromTheLeader) {
  AutopilotState state = MakeState(3, {3});
  JudgePool(MakeView(1, {"s2", "s3"}), state);
  EXPECT_THAT(state.faults, IsEmpty()) << "gossip may be about to notice";
  state.servers[2].last_contact = absl::Seconds(20);
  JudgePool(MakeView(1, {"s2"}), state);
  EXPECT_THAT(state.faults, IsEmpty()) << "it is down";
  JudgePool(MakeView(1, {"s2", "s3"}), state);
  EXPECT_THAT(state.faults, ElementsAre(HasSubstr("the connection to 10.0.0.3:8300")));
}

TEST(PoolWatch, NamesWhoIsMissingOnceAMinute) {
  PoolWatch watch;
  const PoolView view = MakeView(1, {"s2"});
  EXPECT_THAT(watch.Watch(1'000, MakeState(3), view).errors, IsEmpty()) << "it may be joining";
  const PoolWatch::Step step = watch.Watch(11'000, MakeState(3), view);
  EXPECT_THAT(step.errors, ElementsAre(HasSubstr("server=s3 address=10.0.0.3:8300")));
  EXPECT_EQ(step.hand_to, 0u);
  EXPECT_THAT(watch.Watch(12'000, MakeState(3), view).errors, IsEmpty());
  EXPECT_THAT(watch.Watch(71'000, MakeState(3), view).errors, testing::SizeIs(1));
}

TEST(PoolWatch, AnOutsiderHandsTheLeadershipToTheOthers) {
  PoolWatch watch;
  const PoolView view = MakeView(1, {});
  EXPECT_EQ(watch.Watch(1'000, MakeState(3), view).hand_to, 0u);
  EXPECT_EQ(watch.Watch(12'000, MakeState(3), view).hand_to, 2u);
  EXPECT_EQ(watch.Watch(13'000, MakeState(3), view).hand_to, 0u) << "it is being done";
  // Who does not lead hands nothing over.
  PoolWatch follower;
  follower.Watch(1'000, MakeState(3), MakeView(3, {}));
  EXPECT_EQ(follower.Watch(12'000, MakeState(3), MakeView(3, {})).hand_to, 0u);
}

}  // namespace
}  // namespace pharos::cluster
