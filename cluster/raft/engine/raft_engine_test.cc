#include "cluster/raft/engine/raft_engine.h"

#include <gtest/gtest.h>

#include <memory>
#include <string>

#include "base/random.h"
#include "cluster/raft/engine/raft_engine_test_host.h"

namespace pharos::cluster::test {
namespace {

peer::v1::InstallSnapshot SnapshotAt(uint64_t term, uint64_t index) {
  peer::v1::InstallSnapshot info;
  info.set_term(term);
  info.set_last_term(term);
  info.set_last_index(index);
  info.set_configuration(EncodeConfiguration(Voters({1, 2})));
  info.set_configuration_index(1);
  return info;
}

// It leads three servers. Server 3 has never answered, and lacks what only the snapshot has.
class LeaderWithASnapshot : public EngineHost {
 public:
  LeaderWithASnapshot() : EngineHost(Voters({1, 2, 3})) {
    Lead();
    for (int i = 0; i < 5; ++i) CHECK(Propose("entry").ok());
    Answer(2, engine().last_index());
    BeginSnapshot();
    FinishSnapshot();
  }

  void RejectHeartbeats(int count) {
    for (int i = 0; i < count; ++i) {
      Answer(2, engine().last_index());
      Tick();
      Answer(3, 0, last_sent(3).append_entries().prev_log_index());
    }
  }
};

TEST(RaftEngine, AloneItLeadsAndAppliesWhatIsStored) {
  EngineHost server(Voters({1}));
  absl::Status outcome = absl::UnknownError("none yet");
  ASSERT_TRUE(server.engine()
                  .Propose("hello...", [&](const absl::Status& status) { outcome = status; })
                  .ok());
  EXPECT_TRUE(server.applied.empty());
  server.WriteAll();
  EXPECT_EQ(server.applied.at(2), "hello...");
  EXPECT_TRUE(outcome.ok());
}

TEST(RaftEngine, OnlyTheLeaderMayPropose) {
  EngineHost server(Voters({1, 2, 3}));
  EXPECT_TRUE(absl::IsFailedPrecondition(server.Propose("hello")));
}

TEST(RaftEngine, FoundsAClusterIfACrashLeftOnlyTheTerm) {
  LogState content;
  content.vote.term = 1;
  EXPECT_TRUE(EngineHost(Voters({1}), &content).engine().is_leader());
  EXPECT_EQ(EngineHost(Voters({1, 2}), &content).engine().configuration(), Voters({1}));
}

TEST(RaftEngine, RestartsFromItsSnapshotAndTheEntriesAfterIt) {
  LogState content;
  {
    EngineHost server(Voters({1}), &content);
    ASSERT_TRUE(server.Propose("first").ok() && server.Propose("second").ok());
    server.BeginSnapshot();
    ASSERT_TRUE(server.Propose("third").ok());
    server.FinishSnapshot();
  }
  EXPECT_EQ(content.first_index, 3u);
  const EngineHost again({}, &content);
  EXPECT_EQ(again.restored, "an image");
  EXPECT_EQ(again.applied, (std::map<uint64_t, std::string>{{4, "third"}}));
}

TEST(RaftEngine, AVoteIsStoredBeforeItIsSent) {
  EngineHost server(Voters({1, 2, 3}));
  server.engine().Receive(3, RequestVote(7, 1, 1));
  server.engine().Settle();
  EXPECT_TRUE(server.sent.empty());
  server.WriteAll();
  EXPECT_EQ(server.content().vote, (RaftVote{7, 3}));
  EXPECT_TRUE(server.last_sent(3).request_vote_result().vote_granted());
}

TEST(RaftEngine, AnEntryThatIsReplacedWhileItIsWrittenIsNotAcknowledged) {
  EngineHost server(Voters({1, 2, 3, 4, 5}));
  server.Receive(2, Append(4, 1, 1, {}));
  server.engine().Receive(2, Append(4, 1, 1, {2, 2}));
  server.engine().Settle();
  server.engine().Receive(2, Append(4, 2, 2, {4}));
  ASSERT_TRUE(server.WriteOnce());
  EXPECT_EQ(server.last_sent(2).append_entries_result().last_log_index(), 2u);
  server.WriteAll();
  EXPECT_EQ(server.last_sent(2).append_entries_result().last_log_index(), 3u);
  EXPECT_EQ(server.content().entries.back().term, 4u);
}

TEST(RaftEngine, AProposalThatAnotherLeaderReplacesIsAborted) {
  EngineHost leader(Voters({1, 2, 3}));
  leader.Lead();
  absl::Status outcome;
  ASSERT_TRUE(leader.Propose("lost", [&](const absl::Status& status) { outcome = status; }).ok());
  leader.Receive(2, Append(9, 1, 1, {9}, 2));
  EXPECT_EQ(leader.applied.at(2), "an entry");
  EXPECT_TRUE(absl::IsAborted(outcome)) << outcome;
}

TEST(RaftEngine, OldEntriesAreSentFromTheDiskAndItStopsIfTheyAreGone) {
  EngineHost leader(Voters({1, 2, 3}));
  leader.Lead();
  for (int i = 0; i < 10; ++i) ASSERT_TRUE(leader.Propose(std::string(600'000, 'x')).ok());
  leader.Answer(2, leader.engine().last_index());
  ASSERT_EQ(leader.engine().log().at(3).data, nullptr);
  leader.sent.clear();
  leader.Answer(3, 1);
  EXPECT_EQ(leader.sent[3].at(0).append_entries().data(), std::string(600'000, 'x'));
  leader.content().entries.clear();
  leader.Answer(3, 2);
  EXPECT_TRUE(absl::IsDataLoss(leader.engine().failure()));
  EXPECT_EQ(leader.engine().state(), RaftState::kUnavailable);
}

TEST(RaftEngine, DropsMessagesThatNoCorrectServerSends) {
  EngineHost server(Voters({1, 2, 3}));
  server.Receive(2, Append(2, 1, 1, {2, 2}, 3));
  std::vector<peer::v1::Raft> wrong(3, Append(5, 3, 2, {5}));
  wrong[0].mutable_append_entries()->set_octets(0, 16);
  wrong[1].mutable_append_entries()->set_types(0, 99);
  wrong[2].mutable_append_entries()->set_types(0, 3);
  for (const peer::v1::Raft& message : wrong) server.Receive(3, message);
  peer::v1::InstallSnapshot snapshot = SnapshotAt(6, 9);
  snapshot.set_configuration("no configuration");
  EXPECT_FALSE(server.engine().ReceiveSnapshot(2, snapshot, std::make_shared<Blob>()));
  EXPECT_EQ(server.engine().counters().messages_invalid, wrong.size() + 1);
  EXPECT_EQ(server.engine().term(), 2u);
}

TEST(RaftEngine, KeepsItsLogAndStopsIfTheLeaderLacksCommittedEntries) {
  const std::vector<std::function<void(EngineHost&)>> contradictions = {
      [](EngineHost& server) { server.Receive(3, Append(3, 3, 3, {3})); },
      [](EngineHost& server) {
        server.Receive(3, Append(3, 2, 2, {3, 3}));
      },
      [](EngineHost& server) {
        server.engine().ReceiveSnapshot(3, SnapshotAt(3, 3), std::make_shared<Blob>());
      },
      [](EngineHost& server) { server.engine().OnTermStart(3, 2); }};
  for (const auto& contradict : contradictions) {
    EngineHost server(Voters({1, 2, 3}));
    server.Receive(2, Append(2, 1, 1, {2, 2, 2}, 3));
    server.engine().OnTermStart(2, 1);
    server.engine().OnTermStart(3, 3);
    ASSERT_TRUE(server.engine().is_storing());
    contradict(server);
    EXPECT_TRUE(server.engine().has_other_history());
    EXPECT_FALSE(server.engine().needs_feed());
    EXPECT_EQ(server.content().last_index, 4u);
    EXPECT_EQ(server.content().entries.back().term, 2u);
  }
}

TEST(RaftEngine, NobodyWhoLacksAnEntryKnownToBeCommittedGetsItsVote) {
  EngineHost server(Voters({1, 2, 3}));
  server.Receive(2, Append(2, 1, 1, {2}, 5));
  server.sent.clear();
  server.Tick(30);
  server.Receive(3, RequestVote(3, 4, 2));
  EXPECT_TRUE(server.sent.empty());
  server.Receive(3, RequestVote(3, 5, 2));
  EXPECT_TRUE(server.last_sent(3).request_vote_result().vote_granted());
}

TEST(RaftEngine, DoesNotStandWhileAPeerHasCommittedMoreOfTheSameHistory) {
  for (const uint64_t peers_term : {1, 2}) {
    EngineHost server(Voters({1, 2, 3}));
    server.Receive(2, Append(2, 1, 1, {2}));
    server.Tick(20);
    server.engine().OnPeerCommit(5, peers_term);
    server.sent.clear();
    server.Tick(20);
    EXPECT_EQ(server.sent.empty(), peers_term == 2);
  }
}

// Messages whose numbers lie around those of the engine, so that many of them get far.
class RandomPeer {
 public:
  RandomPeer(EngineHost& server, uint64_t seed) : server_(server), random_(seed) {}

  void Act() {
    RaftEngine& engine = server_.engine();
    const uint64_t from = random_.Below(10) == 0 ? random_.Below(6) : 2 + random_.Below(2);
    switch (random_.Below(12)) {
      case 0:
        for (uint32_t i = random_.Below(12); i > 0; --i) server_.Tick();
        return;
      case 1:
        return server_.WriteAll();
      case 2:
        return static_cast<void>(server_.Propose("an entry"));
      case 3:
        return SendSnapshot(from);
      default:
        return engine.Receive(from, Message());
    }
  }

 private:
  bool Coin() { return random_.Below(2) == 0; }
  uint64_t Near(uint64_t value) {
    if (random_.Below(40) == 0) return Coin() ? 0 : UINT64_MAX - random_.Below(2);
    return random_.Below(3) != 0 ? value
                                 : value + 2 - std::min<uint64_t>(value + 2, random_.Below(6));
  }
  uint64_t Term() { return Near(server_.engine().term()); }
  uint64_t Index() { return Near(server_.engine().last_index()); }
  std::string Configuration() {
    std::string bytes = EncodeConfiguration(Voters({1, 2, 3}));
    if (Coin())
      bytes[random_.Below(static_cast<uint32_t>(bytes.size()))] =
          static_cast<char>(random_.Below(4));
    if (random_.Below(8) == 0) bytes.resize(size_t{random_.Below(5)} * 8);
    return bytes;
  }
  void SendSnapshot(uint64_t from) {
    peer::v1::InstallSnapshot info;
    info.set_term(Term());
    info.set_last_term(Term());
    info.set_last_index(Index());
    info.set_configuration_index(Index());
    info.set_configuration(Configuration());
    server_.engine().ReceiveSnapshot(from, info, std::make_shared<Blob>("an image"));
  }
  peer::v1::Raft Message() {
    peer::v1::Raft message;
    switch (random_.Below(6)) {
      case 0:
        message = RequestVote(0, Index(), Term());
        message.mutable_request_vote()->set_pre_vote(Coin());
        message.mutable_request_vote()->set_disrupt_leader(Coin());
        break;
      case 1:
        message.mutable_request_vote_result()->set_vote_granted(random_.Below(4) != 0);
        message.mutable_request_vote_result()->set_pre_vote(Coin());
        message.mutable_request_vote_result()->set_capacity(Coin() ? 0 : 32'768);
        break;
      case 2:
        message.mutable_append_entries_result()->set_rejected(Coin() ? 0 : Index());
        message.mutable_append_entries_result()->set_last_log_index(Index());
        break;
      case 3:
        message.mutable_timeout_now()->set_last_log_index(Index());
        message.mutable_timeout_now()->set_last_log_term(Term());
        break;
      default:
        message = Append(0, Index(), Term(), {});
        AddEntries(message);
    }
    message.set_term(Term());
    return message;
  }
  void AddEntries(peer::v1::Raft& message) {
    message.mutable_append_entries()->set_leader_commit(Index());
    for (uint32_t count = random_.Below(4); count > 0; --count) {
      const uint32_t type = random_.Below(3) == 0 ? random_.Below(5) : 1;
      const std::string data = type == 3 ? Configuration() : "an entry";
      AddEntry(message, Term(), type, data);
    }
  }

  EngineHost& server_;
  Random random_;
};

TEST(RaftEngine, SurvivesAnyMessagesOfItsPeers) {
  uint64_t invalid = 0, applied = 0, led = 0;
  for (uint64_t seed = 1; seed <= 500; ++seed) {
    EngineHost server(Voters({1, 2, 3}));
    RandomPeer peer(server, seed);
    for (int step = 0; step < 300; ++step) {
      peer.Act();
      server.engine().Settle();
      led += server.engine().is_leader() ? 1 : 0;
    }
    server.WriteAll();
    invalid += server.engine().counters().messages_invalid;
    applied += server.applied.size();
  }
  EXPECT_GT(invalid, 0u);
  EXPECT_GT(applied, 0u);
  EXPECT_GT(led, 0u);
}

TEST(RaftEngine, InstallsASnapshotAtomicallyAndOneAtATime) {
  EngineHost server(Voters({1, 2, 3}));
  const auto image = std::make_shared<Blob>("the leader's");
  server.Receive(2, Append(2, 1, 1, {2}, 2));
  server.BeginSnapshot();
  EXPECT_FALSE(server.engine().ReceiveSnapshot(2, SnapshotAt(2, 50), image));
  server.FinishSnapshot();
  EXPECT_TRUE(server.engine().ReceiveSnapshot(2, SnapshotAt(2, 50), image));
  EXPECT_FALSE(server.engine().ReceiveSnapshot(2, SnapshotAt(2, 60), image));
  EXPECT_EQ(server.restored, "");
  ASSERT_TRUE(server.WriteOnce());
  EXPECT_EQ(server.restored, "the leader's");
  EXPECT_EQ(server.content().snapshot->index, 50u);
  EXPECT_TRUE(server.content().entries.empty());
  EXPECT_EQ(server.engine().configuration(), Voters({1, 2}));
  EXPECT_EQ(server.last_sent(2).append_entries_result().last_log_index(), 50u);
}

TEST(RaftEngine, ASnapshotIsSentOnceAndAgainWhenItWasLost) {
  LeaderWithASnapshot leader;
  leader.RejectHeartbeats(50);
  ASSERT_EQ(leader.snapshots.size(), 1u);
  EXPECT_EQ(leader.snapshots[0].last_index(), 6u);
  ASSERT_TRUE(leader.Propose("another").ok());
  leader.Answer(2, 7);
  leader.BeginSnapshot();
  leader.FinishSnapshot();
  leader.engine().SnapshotSent(3);
  leader.RejectHeartbeats(30);
  ASSERT_EQ(leader.snapshots.size(), 2u);
  EXPECT_EQ(leader.snapshots[1].last_index(), 7u);
}

TEST(RaftEngine, ADamagedSnapshotIsReplacedEvenAfterAFailure) {
  LeaderWithASnapshot leader;
  const std::shared_ptr<const RaftSnapshot> damaged = leader.content().snapshot;
  leader.engine().ReplaceSnapshot();
  leader.engine().Settle();
  leader.image_error = absl::ResourceExhaustedError("no space");
  leader.FinishSnapshot();
  EXPECT_EQ(leader.engine().counters().snapshots_failed, 1u);
  leader.image_error = absl::OkStatus();
  leader.RejectHeartbeats(101);
  EXPECT_TRUE(leader.snapshots.empty());
  leader.FinishSnapshot();
  EXPECT_NE(leader.content().snapshot, damaged);
  leader.RejectHeartbeats(3);
  EXPECT_EQ(leader.snapshots.size(), 1u);
}

TEST(RaftEngine, ClosingCancelsASnapshotAndKeepsItsEntries) {
  LogState content;
  {
    EngineHost server(Voters({1}), &content);
    ASSERT_TRUE(server.Propose("hello").ok());
    server.BeginSnapshot();
    server.Close();
    EXPECT_TRUE(absl::IsCancelled(server.image_write));
    EXPECT_EQ(server.engine().counters().snapshots_failed, 0u);
  }
  EXPECT_EQ(content.snapshot, nullptr);
  const EngineHost restarted(Voters({1}), &content);
  EXPECT_EQ(restarted.applied.at(2), "hello");
}

TEST(RaftEngine, AWriteToAFullDiskIsTriedAgain) {
  EngineHost server(Voters({1, 2, 3}));
  server.disk().SetFreeKilobytes(0);
  server.Receive(2, Append(2, 1, 1, {2}));
  EXPECT_TRUE(server.sent.empty());
  server.disk().SetFreeKilobytes(32'768);
  server.Tick(10);
  server.WriteAll();
  EXPECT_EQ(server.last_sent(2).append_entries_result().last_log_index(), 2u);
  EXPECT_TRUE(server.engine().failure().ok());
}

TEST(RaftEngine, RefusesProposalsWhileAMajorityHasNoSpace) {
  EngineHost leader(Voters({1, 2, 3}));
  leader.Lead();
  leader.Answer(2, 1, 0, 0);
  EXPECT_TRUE(leader.Propose("hello").ok());
  leader.Answer(3, 1, 0, 0);
  EXPECT_TRUE(absl::IsResourceExhausted(leader.Propose("hello")));
}

TEST(RaftEngine, TheLastFreeSpaceIsForDeletions) {
  EngineHost leader(Voters({1}));
  leader.disk().SetFreeKilobytes(kFreeKilobytesMin - 1);
  EXPECT_TRUE(absl::IsResourceExhausted(leader.Propose("an entry")));
  EXPECT_TRUE(leader.engine().Propose("deletion", Ignore, true).ok());
  leader.WriteAll();
  EXPECT_EQ(leader.applied.rbegin()->second, "deletion");
}

TEST(RaftEngine, OnAFullDiskASnapshotIsTakenOnceTheStateFits) {
  EngineHost leader(Voters({1}));
  for (int i = 0; i < 5; ++i) ASSERT_TRUE(leader.Propose(std::string(600'000, 'x')).ok());
  leader.BeginSnapshot();
  leader.FinishSnapshot();
  for (int i = 0; i < 2; ++i) ASSERT_TRUE(leader.Propose(std::string(400'000, 'x')).ok());
  leader.Tick(100);
  leader.engine().SetStateBytes(3'000'000);
  leader.disk().SetFreeKilobytes(kFreeKilobytesMin - 1);
  leader.engine().Settle();
  EXPECT_TRUE(leader.elsewhere.empty());
  leader.engine().SetStateBytes(1'000);
  leader.engine().Settle();
  EXPECT_EQ(leader.elsewhere.size(), 1u);
}

TEST(RaftEngine, ALeaderWhoseWriteHangsGivesWay) {
  EngineHost leader(Voters({1, 2, 3}));
  leader.Lead();
  ASSERT_TRUE(leader.engine().Propose("an entry", Ignore).ok());
  leader.engine().Settle();
  for (uint64_t ms = 0; ms < RaftEngine::kWriteHangsMs; ms += 100) {
    EXPECT_FALSE(leader.engine().transferring());
    peer::v1::Raft answer;
    answer.set_term(leader.engine().term());
    answer.mutable_append_entries_result()->set_last_log_index(leader.engine().last_index());
    answer.mutable_append_entries_result()->set_capacity(32'768);
    for (const uint64_t from : {2, 3}) leader.engine().Receive(from, answer);
    leader.Tick();
  }
  EXPECT_TRUE(absl::IsDeadlineExceeded(leader.engine().WhyNotStoring()));
  EXPECT_TRUE(leader.engine().transferring());
}

TEST(RaftEngine, AnOnlyServerEndsAProposalThatItCannotStore) {
  EngineHost leader(Voters({1}));
  std::optional<absl::Status> outcome;
  ASSERT_TRUE(leader.engine()
                  .Propose("an entry", [&](const absl::Status& status) { outcome = status; })
                  .ok());
  leader.disk().SetFreeKilobytes(0);
  leader.WriteAll();
  leader.Tick(RaftEngine::kWriteHangsMs / 100);
  EXPECT_TRUE(absl::IsAborted(outcome.value_or(absl::OkStatus())));
  EXPECT_TRUE(leader.engine().is_leader());
}

TEST(RaftEngine, TheElectionTimeoutGrowsWhileElectionsFail) {
  EngineHost server(Voters({1, 2, 3}));
  const auto ticks_of_an_election = [&server] {
    server.sent.clear();
    int ticks = 0;
    for (; server.sent[2].empty() && ticks < 1000; ++ticks) {
      server.Tick();
      server.WriteAll();
    }
    // The last election's vote comes too late, and the next pre-vote succeeds.
    server.Receive(2, GrantVote(server.engine().term(), false));
    server.Receive(2, GrantVote(server.engine().term() + 1, true));
    return ticks;
  };
  for (int i = 0; i < 2; ++i) EXPECT_LE(ticks_of_an_election(), 10);
  // Servers that are down are no reason to wait longer.
  server.sent.clear();
  for (int i = 0; i < 200; ++i) {
    server.Tick();
    server.WriteAll();
  }
  EXPECT_GE(server.sent[2].size(), 15u);
  EXPECT_LE(ticks_of_an_election(), 10);
  for (int i = 0; i < 7; ++i) ticks_of_an_election();
  EXPECT_GE(ticks_of_an_election(), 80);
  server.Receive(2, Append(server.engine().term(), 1, 1, {}));
  EXPECT_LE(ticks_of_an_election(), 10);
}

TEST(RaftEngine, WhatWasCommittedIsAppliedAtTheStartWithoutALeader) {
  LogState content;
  {
    EngineHost server(Voters({1, 2, 3}), &content);
    server.Receive(2, Append(2, 1, 1, {2, 2}));
    server.Receive(2, Append(2, 3, 2, {}, 2));
    server.Tick(10);
    server.WriteAll();
  }
  EngineHost restarted({}, &content);
  EXPECT_EQ(restarted.applied, (std::map<uint64_t, std::string>{{2, "an entry"}}));
}

TEST(RaftEngine, WhatTheFeedHasAppliedIsNotAppliedAgain) {
  EngineHost server(Voters({1, 2, 3}));
  server.Receive(2, Append(2, 1, 1, {2}, 2));
  server.engine().Stop(absl::UnavailableError("I/O error"));
  ASSERT_TRUE(server.engine().Unload());
  peer::v1::FeedResult result;
  result.set_after(2);
  result.add_entries("from the feed");
  result.set_last_term(2);
  server.engine().ApplyFeed(2, result);
  EXPECT_EQ(server.engine().leader(), 2u);
  EXPECT_EQ(server.applied[3], "from the feed");

  server.applied.clear();
  server.engine().Reset(1);
  ASSERT_TRUE(server.engine().Start().ok());
  server.Receive(2, Append(2, 2, 2, {2, 2}, 4));
  EXPECT_EQ(server.applied, (std::map<uint64_t, std::string>{{4, "an entry"}}));
}

TEST(RaftEngine, AnEntryIsReplacedAlthoughTheFeedHasPassedIt) {
  EngineHost server(Voters({1, 2, 3}));
  server.Receive(2, Append(2, 1, 1, {2}, 1));
  server.disk().SetFreeKilobytes(0);
  server.Receive(2, Append(2, 2, 2, {2}, 1));
  peer::v1::FeedResult result;
  result.set_after(1);
  result.add_entries("of term 3");
  result.set_last_term(3);
  server.engine().ApplyFeed(3, result);
  server.Receive(3, Append(3, 1, 1, {3}, 2));
  EXPECT_EQ(server.engine().counters().messages_invalid, 0u);
  EXPECT_EQ(server.engine().log().TermAt(2), 3u);
  EXPECT_EQ(server.applied[2], "of term 3");
}

TEST(RaftEngine, AnOnlyServerKeepsAStateThatIsNewerThanItsLog) {
  EngineHost server(Voters({1}));
  const LogState older = server.content();
  ASSERT_TRUE(server.Propose("hello").ok());
  server.engine().Stop(absl::UnavailableError("I/O error"));
  ASSERT_TRUE(server.engine().Unload());
  server.content() = older;
  server.engine().Reset(1);
  EXPECT_TRUE(absl::IsDataLoss(server.engine().Start()));
  EXPECT_TRUE(server.engine().has_final_state());
  EXPECT_EQ(server.applied.rbegin()->second, "hello");
}

TEST(RaftEngine, ALeaderWhoseDiskIsFullGivesWayToTheVoterWithMostSpace) {
  const struct {
    uint16_t own, second, third;  // Kilobytes.
    uint64_t next;                // 0: nobody.
  } kRows[] = {{9'000, 32'768, 32'768, 0},
               {100, 4'096, 16'384, 3},
               {100, 32'768, 16'384, 2},
               {100, 0, 4'096, 0}};
  for (const auto& row : kRows) {
    EngineHost leader(Voters({1, 2, 3}));
    leader.Lead();
    leader.disk().SetFreeKilobytes(row.own);
    leader.Answer(2, 1, 0, row.second);
    leader.Answer(3, 1, 0, row.third);
    leader.Tick();
    for (const uint64_t id : {2u, 3u})
      EXPECT_EQ(leader.last_sent(id).has_timeout_now(), id == row.next);
  }
}

TEST(RaftEngine, PromotesAServerOnlyOnceItHasCaughtUp) {
  EngineHost leader({{1, "1", RaftRole::kVoter}, {2, "2", RaftRole::kStandby}});
  absl::Status outcome;
  const auto done = [&](const absl::Status& status) { outcome = status; };
  ASSERT_TRUE(leader.engine().Assign(2, RaftRole::kVoter, done).ok());
  EXPECT_TRUE(absl::IsFailedPrecondition(leader.engine().Add(3, "3", Ignore)));
  leader.Tick(50);
  EXPECT_TRUE(absl::IsUnavailable(outcome));
  ASSERT_TRUE(leader.engine().Assign(2, RaftRole::kVoter, done).ok());
  leader.Answer(2, 1);
  EXPECT_TRUE(leader.engine().change_pending());
  leader.Answer(2, 2);
  EXPECT_TRUE(outcome.ok());
  EXPECT_EQ(leader.engine().configuration(), Voters({1, 2}));
}

}  // namespace
}  // namespace pharos::cluster::test
