#include "cluster/raft/servers/membership_planner.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "absl/strings/str_cat.h"

namespace pharos::cluster {
namespace {

// A leader, server 1, that does what the planner says.
class MembershipPlannerTest : public testing::Test {
 protected:
  using Steps = std::vector<std::string>;

  void StartCluster(uint64_t voters, int bootstrap_expect) {
    planner_ = {};
    input_ = {};
    input_.election_timeout = absl::Seconds(1);
    input_.state.known = true;
    expect_ = bootstrap_expect;
    for (uint64_t id = 1; id <= voters; ++id) AddMember(NewServer(id), RaftRole::kVoter);
    member(1).leader = true;
    EXPECT_EQ(RunPlanner(), Steps());
  }
  peer::v1::Server NewServer(uint64_t id) const {
    peer::v1::Server server;
    server.set_raft_id(id);
    server.set_name(absl::StrCat("s", id));
    server.set_node_id(absl::StrCat("node-", id));
    server.set_address(absl::StrCat("10.0.0.", id));
    server.set_bootstrap_expect(expect_);
    return server;
  }
  AutopilotServer& AddMember(const peer::v1::Server& server, RaftRole role) {
    AutopilotServer& added = input_.state.servers.emplace_back();
    added.id = server.raft_id();
    added.server = server;
    added.role = role;
    added.last_index = 1000;
    added.last_term = 1;
    added.stable_for = absl::Minutes(1);
    return added;
  }
  AutopilotServer& member(uint64_t id) {
    return *std::ranges::find(input_.state.servers, id, &AutopilotServer::id);
  }
  peer::v1::Server& AddCandidate(uint64_t id) {
    return input_.candidates.emplace_back(Candidate{NewServer(id), absl::ZeroDuration()}).server;
  }
  void Kill(uint64_t id, absl::Duration ago = absl::Minutes(2)) { member(id).last_contact = ago; }

  // Until nothing is left to do. Changes for the server `failing` fail.
  Steps RunPlanner(uint64_t failing = 0) {
    Steps steps;
    while (true) {
      input_.state.joining.assign(input_.candidates.size(), "a candidate");
      JudgeHealth(input_.options, input_.state);
      const std::optional<MembershipChange> change = planner_.Next(input_, now_ms_);
      if (!change) return steps;
      const uint64_t id = change->server.raft_id();
      planner_.OnResult(*change, id == failing ? absl::InternalError("no") : absl::OkStatus(),
                        now_ms_);
      if (id != failing) steps.push_back(absl::StrCat(Perform(*change), " ", id));
    }
  }
  const char* Perform(const MembershipChange& change) {
    const uint64_t id = change.server.raft_id();
    switch (change.kind) {
      case MembershipChange::Kind::kAdd:
        AddMember(change.server, RaftRole::kSpare);
        std::erase_if(input_.candidates,
                      [id](const auto& each) { return each.server.raft_id() == id; });
        return "add";
      case MembershipChange::Kind::kFollow:
        member(id).role = RaftRole::kStandby;
        return "follow";
      case MembershipChange::Kind::kVote:
        member(id).role = RaftRole::kVoter;
        return "vote";
      default:
        std::erase_if(input_.state.servers, [id](const auto& each) { return each.id == id; });
        return "remove";
    }
  }

  MembershipPlanner planner_;
  MembershipPlanner::Input input_;
  int expect_ = 0;
  uint64_t now_ms_ = 1000;
};

TEST_F(MembershipPlannerTest, PromotesAServerOnceItIsStable) {
  StartCluster(3, 3);
  AddMember(NewServer(4), RaftRole::kStandby).stable_for = absl::Seconds(9);
  EXPECT_EQ(RunPlanner(), Steps());
  member(4).stable_for = absl::Seconds(10);
  EXPECT_EQ(RunPlanner(), Steps({"vote 4"}));
}

TEST_F(MembershipPlannerTest, PromotesAMissingVoterAsSoonAsItHasCaughtUp) {
  StartCluster(1, 3);
  AddMember(NewServer(2), RaftRole::kStandby).stable_for = absl::ZeroDuration();
  member(2).last_index = 3;
  EXPECT_EQ(RunPlanner(), Steps());
  member(2).last_index = 1000;
  EXPECT_EQ(RunPlanner(), Steps({"vote 2"}));
}

TEST_F(MembershipPlannerTest, RemovesASupersededMemberBeforeItAddsTheSuccessor) {
  for (int same = 1; same < 4; ++same) {
    StartCluster(3, 3);
    input_.options.cleanup_dead_servers = false;
    Kill(3, absl::Seconds(1));
    peer::v1::Server& successor = AddCandidate(4);
    if (same & 1) successor.set_name("s3");
    if (same & 2) successor.set_node_id("node-3");
    EXPECT_EQ(RunPlanner(), Steps());
    Kill(3, absl::Seconds(2));
    EXPECT_EQ(RunPlanner(), Steps({"remove 3", "add 4", "follow 4", "vote 4"}));
  }
}

TEST_F(MembershipPlannerTest, APredecessorDoesNotSupersedeItsSuccessor) {
  StartCluster(3, 3);
  Kill(3, absl::Seconds(3));
  AddCandidate(4).set_name("s3");
  input_.candidates[0].last_contact = absl::Seconds(8);
  EXPECT_EQ(RunPlanner(4), Steps());
}

TEST_F(MembershipPlannerTest, RemovesADeadVoterOnlyOnceItIsReplaced) {
  for (const int expect : {0, 1, 5}) {
    StartCluster(5, expect);
    Kill(4);
    Kill(5);
    EXPECT_EQ(RunPlanner(), Steps());
    AddCandidate(6);
    EXPECT_EQ(RunPlanner(), Steps({"add 6", "follow 6", "vote 6", "remove 4"}));
    AddCandidate(7);
    EXPECT_EQ(RunPlanner(), Steps({"add 7", "follow 7", "vote 7", "remove 5"}));
  }
}

TEST_F(MembershipPlannerTest, AReplacementIsUnfinishedUntilTheStoppedVoterIsRemoved) {
  StartCluster(3, 3);
  planner_.NoteVoters({1, 2, 3}, now_ms_);
  Kill(2, absl::Seconds(1));
  EXPECT_EQ(planner_.UnfinishedReplacement(input_, false), 0u);
  AddMember(NewServer(4), RaftRole::kStandby);
  EXPECT_EQ(RunPlanner(), Steps({"vote 4"}));
  planner_.NoteVoters({1, 2, 3, 4}, now_ms_);
  EXPECT_EQ(planner_.UnfinishedReplacement(input_, false), 4u);
  now_ms_ += 1000;
  Kill(2, absl::Seconds(2));
  EXPECT_EQ(RunPlanner(), Steps({"remove 2"}));
  EXPECT_EQ(planner_.UnfinishedReplacement(input_, true), 4u);
  EXPECT_EQ(planner_.UnfinishedReplacement(input_, false), 0u);
}

TEST_F(MembershipPlannerTest, NamesBothRunningHoldersOfAName) {
  StartCluster(3, 3);
  member(3).server.set_name("S2");
  EXPECT_THAT(DescribeSharedIdentities(input_.state),
              testing::ElementsAre(
                  testing::StartsWith("s2 at 10.0.0.2 and S2 at 10.0.0.3 have the same name")));
  Kill(2);
  EXPECT_THAT(DescribeSharedIdentities(input_.state), testing::IsEmpty());
}

TEST_F(MembershipPlannerTest, RemovesDeadVotersDownToBootstrapExpect) {
  StartCluster(6, 3);
  for (const uint64_t id : {6, 5, 4}) {
    Kill(id);
    EXPECT_EQ(RunPlanner(), Steps({absl::StrCat("remove ", id)}));
  }
  Kill(3);
  EXPECT_EQ(RunPlanner(), Steps());
}

TEST_F(MembershipPlannerTest, RemovesADeadVoterWhoseReplacementCameFirst) {
  StartCluster(4, 0);
  Kill(2);
  EXPECT_EQ(RunPlanner(), Steps({"remove 2"}));
}

TEST_F(MembershipPlannerTest, KeepsDeadVotersWhenToldTo) {
  StartCluster(4, 3);
  Kill(4);
  input_.options.min_quorum = 4;
  EXPECT_EQ(RunPlanner(), Steps());
  input_.options = {};
  input_.options.cleanup_dead_servers = false;
  EXPECT_EQ(RunPlanner(), Steps());
}

TEST_F(MembershipPlannerTest, ANewLeaderThatKnowsNoSizeDoesNotShrinkTheCluster) {
  StartCluster(4, 0);
  planner_ = {};
  Kill(4);
  EXPECT_EQ(RunPlanner(), Steps());
}

TEST_F(MembershipPlannerTest, ScalesDownWhenServersLeaveAndThenReplacesAtTheNewSize) {
  StartCluster(5, 5);
  Kill(4, absl::Seconds(2));
  Kill(5, absl::Seconds(2));
  input_.departed = {"node-3", "node-4", "node-5"};  // Server 3 is back.
  EXPECT_EQ(RunPlanner(), Steps({"remove 4", "remove 5"}));
  input_.departed = {};
  Kill(3);
  AddCandidate(6);
  EXPECT_EQ(RunPlanner(), Steps({"add 6", "follow 6", "vote 6", "remove 3"}));
}

TEST_F(MembershipPlannerTest, RemovesNothingWithoutAQuorumOfTheRest) {
  StartCluster(3, 3);
  Kill(2);
  Kill(3);
  input_.departed = {"node-3"};
  EXPECT_EQ(RunPlanner(), Steps());
}

TEST_F(MembershipPlannerTest, AFailingChangeBlocksNoOtherAndIsReported) {
  StartCluster(3, 3);
  AddMember(NewServer(9), RaftRole::kSpare).last_contact = absl::Minutes(2);
  AddCandidate(4);
  AddCandidate(5);
  EXPECT_EQ(RunPlanner(4), Steps({"add 5", "follow 5", "vote 5", "remove 9"}));
  EXPECT_THAT(planner_.DescribeFailures(), testing::IsEmpty());
  for (int i = 0; i < 2; ++i) {
    now_ms_ += 10'000;
    RunPlanner(4);
  }
  EXPECT_THAT(planner_.DescribeFailures(),
              testing::ElementsAre("adding server (s4 at 10.0.0.4) keeps failing: no"));
  input_.candidates.clear();
  RunPlanner();
  EXPECT_THAT(planner_.DescribeFailures(), testing::IsEmpty());
}

TEST_F(MembershipPlannerTest, AServerThatOnlyStopsStillCountsTowardsTheQuorum) {
  StartCluster(2, 2);
  EXPECT_TRUE(HasQuorumWithout(input_.state, 2, input_.election_timeout));
  EXPECT_FALSE(HasQuorumWhileDown(input_.state, 2, input_.election_timeout));
  StartCluster(3, 3);
  EXPECT_TRUE(HasQuorumWhileDown(input_.state, 1, input_.election_timeout));
  Kill(3);
  EXPECT_FALSE(HasQuorumWhileDown(input_.state, 1, input_.election_timeout));
}

}  // namespace
}  // namespace pharos::cluster
