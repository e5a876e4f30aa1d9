// Tests for each patch in third_party/raft/patches. Each fails without its patch.
#include <gtest/gtest.h>

#include "cluster/raft/engine/raft_engine_test_host.h"

namespace pharos::cluster::test {
namespace {

bool BecomesCandidate(EngineHost& server) {
  server.Tick(20);
  return server.engine().state() == RaftState::kCandidate;
}

TEST(RaftCore, AConfigurationIsRolledBackWithItsOwnEntry) {
  EngineHost server(Voters({1, 2, 3}));
  peer::v1::Raft removes_it = Append(2, 1, 1, {2});
  AddConfiguration(removes_it, Voters({2, 3}));
  server.Receive(2, removes_it);
  server.Receive(3, Append(3, 2, 2, {3}));
  EXPECT_EQ(server.engine().configuration(), Voters({1, 2, 3}));
  EXPECT_TRUE(BecomesCandidate(server));
}

TEST(RaftCore, ARollbackUndoesOnlyTheLastConfiguration) {
  EngineHost server(Voters({2, 3}));
  peer::v1::Raft adds_it = Append(2, 1, 1, {}), adds_another = Append(2, 2, 2, {});
  AddConfiguration(adds_it, Voters({1, 2, 3}));
  AddConfiguration(adds_another, Voters({1, 2, 3, 4}));
  server.Receive(2, adds_it);
  server.Receive(2, adds_another);
  server.Receive(3, Append(3, 2, 2, {3}));
  EXPECT_EQ(server.engine().configuration(), Voters({1, 2, 3}));
  EXPECT_TRUE(BecomesCandidate(server));
}

TEST(RaftCore, TheCommitIndexNeverFalls) {
  EngineHost server(Voters({1, 2, 3}));
  server.Receive(2, Append(2, 1, 1, {2, 2, 2, 2}, 4));
  server.Receive(2, Append(2, 1, 1, {2}, 5));
  EXPECT_EQ(server.engine().commit_index(), 4u);
}

TEST(RaftCore, EntriesFromBeforeTheSnapshotAreAccepted) {
  EngineHost server(Voters({1, 2, 3}));
  server.Receive(2, Append(2, 1, 1, {2, 2, 2, 2, 2}, 6));
  server.BeginSnapshot();
  server.FinishSnapshot();
  server.Receive(2, Append(2, 2, 2, {2, 2, 2, 2, 2, 2}, 8));
  EXPECT_EQ(server.last_sent(2).append_entries_result().rejected(), 0u);
  EXPECT_EQ(server.engine().last_applied(), 8u);
}

TEST(RaftCore, AnOvertakenRejectionChangesNothing) {
  EngineHost leader(Voters({1, 2, 3}));
  leader.Lead();
  ASSERT_TRUE(leader.Propose("first").ok());
  leader.Answer(3, 2);
  // Server 3 is silent for two ticks, so the leader probes again.
  for (int i = 0; i < 2; ++i) {
    leader.Answer(2, 2);
    leader.Tick();
  }
  leader.Answer(3, 1, 2);
  ASSERT_TRUE(leader.Propose("second").ok());
  leader.Tick();
  EXPECT_EQ(leader.last_sent(3).append_entries().prev_log_index(), 2u);
  EXPECT_EQ(leader.last_sent(3).append_entries().terms_size(), 1);
}

TEST(RaftCore, EntriesAreSentAgainToAServerThatLostThem) {
  EngineHost leader(Voters({1, 2, 3}));
  leader.Lead();
  ASSERT_TRUE(leader.Propose("first").ok());
  leader.Answer(3, 2);
  leader.engine().ForgetProgress(3);
  leader.Answer(3, 1, 2);
  EXPECT_EQ(leader.last_sent(3).append_entries().prev_log_index(), 1u);
  EXPECT_EQ(leader.last_sent(3).append_entries().terms_size(), 1);
  EXPECT_EQ(leader.engine().commit_index(), 2u);
}

TEST(RaftCore, AStandbyVotes) {
  EngineHost standby({{1, "1", RaftRole::kStandby}, {2, "2", RaftRole::kVoter}});
  standby.Receive(2, RequestVote(2, 2, 1));
  EXPECT_TRUE(standby.last_sent(2).request_vote_result().vote_granted());
  standby.Receive(3, RequestVote(2, 2, 1));
  EXPECT_FALSE(standby.last_sent(3).request_vote_result().vote_granted());
}

TEST(RaftCore, AFollowerWithASlowDiskVotesOnceItsLeaderIsSilent) {
  EngineHost server(Voters({1, 2, 3}));
  server.engine().Receive(2, Append(2, 1, 1, {2}));
  server.Tick(20);
  server.Receive(3, RequestVote(3, 2, 2));
  EXPECT_TRUE(server.last_sent(3).request_vote_result().vote_granted());
  server.Receive(3, Append(3, 2, 2, {}));
  server.Tick(4);
  server.Receive(2, RequestVote(4, 2, 2));
  EXPECT_FALSE(server.last_sent(2).request_vote_result().vote_granted()) << "its leader is alive";
}

TEST(RaftCore, AStandbyForgetsASilentLeader) {
  EngineHost standby({{1, "1", RaftRole::kStandby}, {2, "2", RaftRole::kVoter}});
  standby.Receive(2, Append(2, 1, 1, {}));
  EXPECT_EQ(standby.engine().leader(), 2u);
  standby.Tick(20);
  EXPECT_EQ(standby.engine().leader(), 0u);
}

TEST(RaftCore, TheOnlyVoterLeadsInANewTermEachTime) {
  LogState content;
  const uint64_t term = EngineHost(Voters({1}), &content).engine().term();
  EngineHost again({}, &content);
  ASSERT_TRUE(again.engine().is_leader());
  EXPECT_GT(again.engine().term(), term);
  EXPECT_EQ(content.vote.term, again.engine().term());
}

TEST(RaftCore, ARefusedPreVoteTellsTheTerm) {
  EngineHost server(Voters({1, 2, 3}));
  server.Receive(3, RequestVote(7, 1, 1));
  peer::v1::Raft pre_vote = RequestVote(3, 1, 1);
  pre_vote.mutable_request_vote()->set_pre_vote(true);
  server.Receive(2, pre_vote);
  EXPECT_FALSE(server.last_sent(2).request_vote_result().vote_granted());
  EXPECT_EQ(server.last_sent(2).term(), 7u);
}

TEST(RaftCore, ALatePreVoteResultChangesNothing) {
  EngineHost server(Voters({1, 2, 3}));
  server.Receive(2, GrantVote(2, true));
  EXPECT_EQ(server.engine().term(), 1u);
}

TEST(RaftCore, ACandidateWithoutAnswersKeepsItsTerm) {
  EngineHost server(Voters({1, 2, 3}));
  while (server.engine().state() != RaftState::kCandidate) server.Tick();
  server.Receive(2, GrantVote(2, true));
  ASSERT_FALSE(server.last_sent(2).request_vote().pre_vote());
  for (int i = 0; i < 100; ++i) {
    server.Tick();
    server.WriteAll();
  }
  EXPECT_EQ(server.engine().term(), 2u);
  EXPECT_TRUE(server.last_sent(2).request_vote().pre_vote());
  // A late vote does not add to the pre-votes.
  server.Receive(2, GrantVote(2, false));
  EXPECT_EQ(server.engine().term(), 2u);
  EXPECT_FALSE(server.engine().is_leader());

  peer::v1::Raft pre_vote = RequestVote(3, 1, 1);
  pre_vote.mutable_request_vote()->set_pre_vote(true);
  server.Receive(3, pre_vote);
  EXPECT_TRUE(server.last_sent(3).request_vote_result().vote_granted());
}

TEST(RaftCore, TheReplyToAnEarlierTermAcknowledgesNothing) {
  EngineHost server(Voters({1, 2, 3}));
  server.Receive(2, Append(5, 1, 1, {5, 5}));
  // The first leaves its last index on the stack.
  server.engine().Receive(2, Append(5, 3, 5, {}));
  server.engine().Receive(3, Append(4, 0, 0, {}));
  EXPECT_EQ(server.last_sent(3).term(), 5u);
  EXPECT_EQ(server.last_sent(3).append_entries_result().last_log_index(), 0u);
}

TEST(RaftCore, ATransferWaitsUntilTheTargetHasAllEntries) {
  EngineHost leader(Voters({1, 2, 3}));
  leader.Lead();
  ASSERT_TRUE(leader.Propose("first").ok() && leader.Propose("second").ok());
  ASSERT_TRUE(leader.engine().Transfer(2, Ignore).ok());
  leader.Answer(2, 2);
  leader.Answer(2, 3);
  EXPECT_TRUE(leader.last_sent(2).has_timeout_now());
}

TEST(RaftCore, EntriesInFlightAreLimitedInBytes) {
  EngineHost leader(Voters({1, 2, 3}));
  leader.Lead();
  for (int i = 0; i < 6; ++i) ASSERT_TRUE(leader.Propose(std::string(400'000, 'x')).ok());
  for (const uint64_t acknowledged : {1u, 3u, 5u}) {
    leader.sent.clear();
    leader.Answer(2, acknowledged);
    EXPECT_EQ(leader.sent[2].at(0).append_entries().prev_log_index(), acknowledged);
    EXPECT_EQ(leader.sent[2].at(0).append_entries().terms_size(), 2);
  }
}

}  // namespace
}  // namespace pharos::cluster::test
