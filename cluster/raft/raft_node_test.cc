#include "cluster/raft/raft_node.h"

#include <gtest/gtest.h>

#include <array>
#include <cstdlib>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "acl/check_and_set.h"
#include "base/check.h"
#include "cluster/raft/engine/memory_disk.h"
#include "cluster/raft/peer_status.h"

namespace pharos::cluster {
namespace {

constexpr uint64_t kHeartbeatMs = 100;
constexpr uint64_t kElectionMs = 500;
constexpr uint64_t kHoldMs = 7'000;

// Three servers, a disk each that writes at once, and a network that carries everything in order.
class Trio {
 public:
  // What becomes of what is sent to a server that is down.
  enum class Down : uint8_t { kNot, kRefuses, kSwallows };

  // Returns before any message is delivered.
  explicit Trio(int bootstrap_expect) {
    for (uint64_t id = 1; id <= kServers; ++id) at(id).Start(*this, id, bootstrap_expect);
    for (Server& server : servers_) {
      for (Server& other : servers_) server.node->Learn(other.node->self(), true);
    }
  }
  Trio() : Trio(0) {
    for (int i = 0; i < 300 && !IsComplete(); ++i) Beat();
    CHECK(IsComplete());
  }
  ~Trio() {
    for (Server& server : servers_) {
      bool closed = false;
      server.node->Close([&closed] { closed = true; });
      server.disk->Finish();
      CHECK(closed);
    }
  }

  RaftNode& node(uint64_t id) { return *at(id).node; }
  MemoryDisk& disk(uint64_t id) { return *at(id).disk; }
  uint64_t now_ms() const { return now_ms_; }
  int read_requests() const { return read_requests_; }
  int acknowledgements() const { return acknowledgements_; }
  // 0: none, as far as those know that are up.
  uint64_t leader() {
    for (uint64_t id = 1; id <= kServers; ++id) {
      if (at(id).down == Down::kNot && node(id).engine().is_leader()) return id;
    }
    return 0;
  }
  uint64_t follower() { return leader() == 1 ? 2 : 1; }
  void TakeDown(uint64_t id, Down how) { at(id).down = how; }
  // Nothing leaves the server, though all are up.
  void CutOff(uint64_t id, bool cut) { at(id).cut_off = cut; }
  void LoseConnectionsTo(uint64_t id) {
    for (uint64_t other = 1; other <= kServers; ++other) {
      if (other != id) node(other).PeerLost(id);
    }
  }

  // One heartbeat time, and all that follows from it.
  void Beat() {
    now_ms_ += kHeartbeatMs;
    for (Server& server : servers_) {
      if (server.down == Down::kNot) server.node->Tick();
    }
    Run();
  }
  void Run() {
    while (!later_.empty()) {
      const std::function<void()> next = std::move(later_.front());
      later_.pop_front();
      next();
      for (Server& server : servers_) {
        if (server.down == Down::kNot) server.node->Settle();
      }
    }
  }

 private:
  static constexpr uint64_t kServers = 3;

  struct Server : RaftNodeHost {
    void Start(Trio& of, uint64_t as, int bootstrap_expect) {
      trio = &of;
      id = as;
      disk = std::make_unique<MemoryDisk>(
          &content, [this] { return trio->now_ms_; },
          [this](std::function<void()> work) { trio->later_.push_back(std::move(work)); });
      RaftNodeOptions options;
      options.self.set_raft_id(id);
      options.self.set_name(absl::StrCat("server-", id));
      options.self.set_address(absl::StrCat("10.0.0.", id, ":8300"));
      options.self.set_datacenter("dc1");
      options.self.set_bootstrap_expect(bootstrap_expect);
      options.engine = {.id = id, .election_timeout_ms = kElectionMs, .heartbeat_ms = kHeartbeatMs};
      options.hold = absl::Milliseconds(kHoldMs);
      options.seed = id;
      node = std::make_unique<RaftNode>(options, *disk, *this);
      CHECK(node->Start(id == 1).ok());
    }
    bool SendTo(uint64_t to, peer::v1::Message message) override {
      if (!Reaches(to)) return false;
      if (message.has_read_index()) ++trio->read_requests_;
      if (message.raft().has_append_entries_result()) ++trio->acknowledgements_;
      trio->later_.push_back([this, to, message = std::move(message)] {
        Server& target = trio->at(to);
        if (down == Down::kNot && target.down == Down::kNot) target.node->Receive(id, message);
      });
      return true;
    }
    bool Reaches(uint64_t to) override { return !cut_off && trio->at(to).down != Down::kRefuses; }
    void SendSnapshotTo(uint64_t, peer::v1::InstallSnapshot, std::shared_ptr<const Blob>) override {
    }
    void RunElsewhere(std::function<void()> work, std::function<void()> done) override {
      work();
      trio->later_.push_back(std::move(done));
    }
    void OnPublished(const registry::Changes&) override {}
    void OnClusterId(const std::string&) override {}
    void OnDiverged(uint64_t) override { ADD_FAILURE() << "diverged"; }
    std::string NewClusterId() override { return "cluster"; }
    [[noreturn]] void OnFatal(const std::string& why) override {
      ADD_FAILURE() << why;
      std::abort();
    }

    Trio* trio = nullptr;
    uint64_t id = 0;
    Down down = Down::kNot;
    bool cut_off = false;
    LogState content;
    std::unique_ptr<MemoryDisk> disk;
    std::unique_ptr<RaftNode> node;
  };

  Server& at(uint64_t id) { return servers_[id - 1]; }
  bool IsComplete() {
    size_t voters = 0;
    if (leader() == 0) return false;
    for (const RaftServer& server : node(leader()).engine().configuration()) {
      voters += server.role == RaftRole::kVoter ? 1 : 0;
    }
    return voters == kServers && node(follower()).engine().leader() == leader();
  }

  uint64_t now_ms_ = 1'000;
  int read_requests_ = 0, acknowledgements_ = 0;
  std::deque<std::function<void()>> later_;
  std::array<Server, kServers> servers_;
};

Proposal Change(std::optional<absl::StatusOr<uint64_t>>& outcome) {
  Proposal proposal;
  proposal.command.mutable_register_()->mutable_node()->set_name("alpha");
  proposal.command.mutable_register_()->mutable_node()->set_address("10.0.0.9");
  proposal.done = [&outcome](absl::StatusOr<uint64_t> status) { outcome = std::move(status); };
  return proposal;
}

TEST(RaftNode, ALeaderThatDiesRightAfterAPromotionStaysAVoter) {
  Trio trio;
  trio.TakeDown(trio.leader(), Trio::Down::kSwallows);
  for (const uint64_t end_ms = trio.now_ms() + 60'000; trio.now_ms() < end_ms;) trio.Beat();
  ASSERT_NE(trio.leader(), 0u);
  EXPECT_EQ(trio.node(trio.leader()).engine().configuration().size(), 3u);
}

TEST(RaftNode, AChangeThatDoesNotReachTheDeadLeaderIsTheNextOnes) {
  Trio trio;
  const uint64_t asked = trio.follower(), dead = trio.leader();
  trio.TakeDown(dead, Trio::Down::kRefuses);
  trio.LoseConnectionsTo(dead);
  const uint64_t began = trio.now_ms();
  std::optional<absl::StatusOr<uint64_t>> outcome;
  trio.node(asked).Propose(Change(outcome));
  while (!outcome && trio.now_ms() < began + kHoldMs) trio.Beat();
  ASSERT_TRUE(outcome.has_value());
  EXPECT_TRUE(outcome->ok()) << outcome->status();
  EXPECT_NE(trio.leader(), dead);
}

absl::Duration LagOf(const RaftNode& node) { return node.engine().Now() - node.lag().current_at(); }

TEST(RaftNode, AFollowerThatCannotStoreStaysCurrentAndIsNotHealthy) {
  Trio trio;
  const uint64_t full = trio.follower();
  trio.disk(full).SetFreeKilobytes(0);
  // More than the leader sends beyond what is stored.
  for (int i = 0; i < 300; ++i) {
    std::optional<absl::StatusOr<uint64_t>> outcome;
    trio.node(full).Propose(Change(outcome));
    while (!outcome) trio.Beat();
    ASSERT_TRUE(outcome->ok()) << outcome->status();
    ASSERT_GE(trio.node(full).engine().last_applied(), **outcome);
  }
  EXPECT_LT(LagOf(trio.node(full)), absl::Seconds(1));
  const auto state = [&trio] { return trio.node(trio.leader()).servers().State(); };
  EXPECT_EQ(
      WhyUnhealthy(state()),
      std::vector{absl::StrCat("server server-", full, " cannot store its log: the disk is full")});
  EXPECT_EQ(state().failure_tolerance, 0);

  trio.disk(full).SetFreeKilobytes(32'768);
  for (int i = 0; i < 50; ++i) trio.Beat();
  EXPECT_TRUE(state().healthy);
  EXPECT_EQ(trio.node(full).engine().log().stored_index(),
            trio.node(trio.leader()).engine().last_index());
}

TEST(RaftNode, NoServerIsCurrentWhileAMajorityCannotStore) {
  Trio trio;
  ASSERT_EQ(trio.leader(), 1u);
  trio.disk(2).SetFreeKilobytes(0);
  trio.Beat();
  trio.disk(1).SetFreeKilobytes(0);
  for (int i = 0; i < 100; ++i) trio.Beat();
  EXPECT_NE(trio.leader(), 0u);
  for (const uint64_t id : {1, 2, 3}) EXPECT_GT(LagOf(trio.node(id)), absl::Seconds(5)) << id;
  for (const uint64_t id : {1, 2}) trio.disk(id).SetFreeKilobytes(32'768);
  for (int i = 0; i < 30; ++i) trio.Beat();
  for (const uint64_t id : {1, 2, 3}) EXPECT_LT(LagOf(trio.node(id)), absl::Seconds(1)) << id;
}

TEST(RaftNode, NothingIsPutIntoTheLogThatAServerCannotRead) {
  Trio trio;
  const uint64_t leader = trio.leader(), other = trio.follower();
  const auto propose = [&trio](uint64_t at, uint32_t log_version) {
    std::optional<absl::StatusOr<uint64_t>> outcome;
    Proposal proposal = Change(outcome);
    proposal.entry.emplace().mutable_set_autopilot();
    proposal.log_version = log_version;
    trio.node(at).Propose(std::move(proposal));
    for (int i = 0; i < 100 && !outcome; ++i) trio.Beat();
    CHECK(outcome.has_value());
    return outcome->status();
  };
  const auto upgrade = [&](uint64_t id) {
    peer::v1::Server upgraded = trio.node(id).self();
    upgraded.set_log_version(kLogVersion + 1);
    trio.node(leader).Learn(upgraded, true);
    if (id == leader) trio.node(other).Learn(upgraded, true);
  };
  EXPECT_TRUE(propose(other, kLogVersionMin).ok()) << "no server has to report this version";
  for (uint64_t id = 1; id <= 3; ++id) {
    if (id != other) upgrade(id);
  }
  for (const uint64_t at : {leader, other}) {
    const absl::Status refused = propose(at, kLogVersion + 1);
    EXPECT_TRUE(absl::IsFailedPrecondition(refused)) << refused;
    EXPECT_NE(refused.message().find(trio.node(other).self().name()), absl::string_view::npos);
  }
  upgrade(other);
  EXPECT_TRUE(propose(other, kLogVersion + 1).ok());
}

TEST(RaftNode, AnAclCheckAndSetSeesTheChangesThatAreNotAppliedYet) {
  Trio trio;
  peer::v1::Server leader = trio.node(trio.leader()).self();
  leader.set_log_version(kLogVersion);  // Otherwise the follower does not forward a `cas`.
  trio.node(trio.follower()).Learn(leader, true);
  std::map<std::string, absl::StatusOr<uint64_t>> outcomes;  // By the description that is set.
  const auto propose = [&](uint64_t at, const std::string& description,
                           std::optional<uint64_t> cas) {
    Proposal proposal;
    acl::v1::SetRole& change = *proposal.command.mutable_acl()->mutable_set_role();
    change.set_create(description == "created");
    change.mutable_role()->set_id("id");
    change.mutable_role()->set_name("role");
    change.mutable_role()->set_description(description);
    if (cas) proposal.command.set_cas(*cas);
    proposal.done = [&outcomes, description](absl::StatusOr<uint64_t> outcome) {
      outcomes.emplace(description, std::move(outcome));
    };
    trio.node(at).Propose(std::move(proposal));
  };
  const auto await = [&](const std::string& description) {
    for (int i = 0; i < 10 && !outcomes.contains(description); ++i) trio.Beat();
    CHECK(outcomes.contains(description));
    return outcomes.at(description);
  };
  for (const uint64_t at : {trio.leader(), trio.follower()}) {
    const std::string first = outcomes.empty() ? "created" : "reset";
    outcomes.clear();
    propose(at, first, std::nullopt);
    const uint64_t read = *await(first);
    propose(at, "revoked", std::nullopt);
    propose(at, "restored", read);
    EXPECT_EQ(await("restored").status(), acl::ChangedSinceRead());

    const uint64_t read_again = *await("revoked");
    for (const char* each : {"winner", "loser", "last"}) propose(at, each, read_again);
    EXPECT_TRUE(await("winner").ok());
    for (const char* each : {"loser", "last"})
      EXPECT_EQ(await(each).status(), acl::ChangedSinceRead()) << each;
    const acl::State& state = trio.node(at).state_machine().head().acl();
    EXPECT_EQ(state.FindRole("id")->definition.description(), "winner");
  }
}

TEST(RaftNode, AServerThatIsTooOldIsNamedAndNotAdded) {
  Trio trio;
  RaftNode& leader = trio.node(trio.leader());
  peer::v1::Server old;
  old.set_raft_id(4);
  old.set_name("ancient");
  old.set_version("1.8.7+pharos.0.6.0");
  leader.Learn(old, true);
  for (int i = 0; i < 30; ++i) trio.Beat();
  const AutopilotState state = leader.servers().State();
  EXPECT_EQ(state.servers.size(), 3U);
  EXPECT_TRUE(state.joining.empty());
  ASSERT_EQ(state.faults.size(), 1U);
  EXPECT_TRUE(state.faults[0].starts_with("server ancient runs Pharos 0.6.0")) << state.faults[0];
}

TEST(RaftNode, AFormerLeadersUncommittedExpiryDoesNotEndARenewedSession) {
  const std::string id = "00000000-0000-4000-8000-000000000001";
  Trio trio;
  const uint64_t first = trio.leader();
  const auto beat_until = [&trio](const std::function<bool()>& holds) {
    for (int i = 0; i < 100 && !holds(); ++i) {
      if (trio.leader() != 0) trio.node(trio.leader()).RunKeyTimers(0);
      trio.Beat();
    }
    CHECK(holds());
  };
  const auto propose = [&](const std::shared_ptr<KeyCall>& call) {
    std::optional<absl::StatusOr<uint64_t>> outcome;
    Proposal proposal = Change(outcome);
    proposal.keys = call;
    trio.node(trio.leader()).Propose(std::move(proposal));
    beat_until([&outcome] { return outcome.has_value(); });
    EXPECT_TRUE(outcome->ok()) << outcome->status();
  };
  propose(nullptr);  // Registers the node.
  const auto create = std::make_shared<KeyCall>();
  kv::v1::Session& session = *create->request.mutable_create_session();
  session.set_id(id);
  session.set_node("alpha");
  session.set_ttl_ms(500);
  propose(create);
  const uint64_t created_ms = trio.now_ms(), last_index = trio.node(first).engine().last_index();

  // The first leader is cut off, and stores the expiry in its own log only.
  trio.TakeDown(first, Trio::Down::kSwallows);
  while (trio.now_ms() <= created_ms + 1'000) trio.Beat();
  trio.node(first).RunKeyTimers(0);
  trio.node(first).Settle();
  trio.Run();
  ASSERT_EQ(trio.node(first).engine().last_index(), last_index + 1);

  beat_until([&trio] { return trio.leader() != 0; });
  const uint64_t second = trio.leader(), term = trio.node(second).engine().term();
  const auto renew = std::make_shared<KeyCall>();
  renew->request.set_renew_session(id);
  propose(renew);
  ASSERT_TRUE(renew->result.has_session());

  trio.TakeDown(second, Trio::Down::kSwallows);
  trio.TakeDown(first, Trio::Down::kNot);
  beat_until([&] {
    return trio.leader() != 0 && trio.node(trio.leader()).is_ready() &&
           trio.node(trio.leader()).engine().term() > term;
  });
  EXPECT_NE(trio.node(trio.leader()).state_machine().keys().FindSession(id), nullptr);
}

TEST(RaftNode, AnElectionDoesNotProlongTombstones) {
  Trio trio;
  const auto run_for = [&trio](absl::Duration time) {
    for (; time > absl::ZeroDuration(); time -= absl::Milliseconds(kHeartbeatMs)) {
      for (uint64_t server = 1; server <= 3; ++server) trio.node(server).RunKeyTimers(0);
      trio.Beat();
    }
  };
  const auto count = [&trio] {
    return trio.node(trio.leader()).state_machine().keys().tombstones.size();
  };
  run_for(absl::Seconds(1));
  std::optional<absl::StatusOr<uint64_t>> outcome;
  Proposal proposal = Change(outcome);
  proposal.keys = std::make_shared<KeyCall>();
  for (const auto verb : {kv::v1::Operation::VERB_SET, kv::v1::Operation::VERB_DELETE}) {
    kv::v1::Operation& operation = *proposal.keys->request.mutable_transaction()->add_operations();
    operation.set_verb(verb);
    operation.set_key("a");
  }
  trio.node(trio.leader()).Propose(std::move(proposal));

  run_for(kv::TombstoneTimer::kLife - absl::Minutes(1));
  ASSERT_EQ(count(), 1U);
  trio.TakeDown(trio.leader(), Trio::Down::kSwallows);
  run_for(absl::Seconds(30));
  ASSERT_EQ(count(), 1U);
  run_for(absl::Minutes(1));
  EXPECT_EQ(count(), 0U);
}

TEST(RaftNode, AForwardedCommandOfAnUnknownKindStaysOutOfTheLog) {
  Trio trio;
  RaftNode& leader = trio.node(trio.leader());
  const uint64_t entries = leader.engine().last_index();
  peer::v1::Message message;
  message.mutable_write()->add_commands()->set_time_unix_ms(1);
  leader.Receive(trio.follower(), message);
  trio.Beat();
  EXPECT_EQ(leader.engine().last_index(), entries);
}

TEST(RaftNode, AForwardedEntryWithoutExactlyOneOutcomeStaysOutOfTheLog) {
  Trio trio;
  RaftNode& leader = trio.node(trio.leader());
  const uint64_t entries = leader.engine().last_index();
  peer::v1::Message message;
  log::v1::Entry& entry = *message.mutable_write()->mutable_entry();
  leader.Receive(trio.follower(), message);
  entry.mutable_restore();
  entry.mutable_set_autopilot();
  leader.Receive(trio.follower(), message);
  trio.Beat();
  EXPECT_EQ(leader.engine().last_index(), entries);
}

TEST(RaftNode, AChangeThatNobodyCanBeHandedIsRefusedAfterTheHoldTimeAndNotDone) {
  Trio trio;
  const uint64_t asked = trio.follower(), dead = trio.leader();
  for (uint64_t id = 1; id <= 3; ++id) {
    if (id != asked) trio.TakeDown(id, Trio::Down::kRefuses);
  }
  trio.LoseConnectionsTo(dead);
  std::optional<absl::StatusOr<uint64_t>> outcome;
  trio.node(asked).Propose(Change(outcome));
  const uint64_t began = trio.now_ms();
  while (!outcome && trio.now_ms() < began + 2 * kHoldMs) trio.Beat();
  ASSERT_TRUE(outcome.has_value());
  EXPECT_EQ(outcome->status(), absl::UnavailableError("No cluster leader"));
}

TEST(RaftNode, WhatCannotBeSentForAMomentIsSentAfterIt) {
  Trio trio;
  const uint64_t asked = trio.follower(), leader = trio.leader();
  std::optional<absl::StatusOr<uint64_t>> outcome;
  std::optional<absl::Status> read;
  trio.CutOff(asked, true);
  trio.node(asked).Propose(Change(outcome));
  trio.node(asked).Read(ReadMode::kConsistent, [&read](const absl::Status& to) { read = to; });
  trio.Beat();
  EXPECT_FALSE(outcome.has_value());
  EXPECT_FALSE(read.has_value());
  trio.CutOff(asked, false);
  for (int i = 0; i < 3; ++i) trio.Beat();
  ASSERT_TRUE(outcome.has_value());
  EXPECT_TRUE(outcome->ok()) << outcome->status();
  ASSERT_TRUE(read.has_value());
  EXPECT_TRUE(read->ok()) << *read;
  EXPECT_EQ(trio.leader(), leader);
}

TEST(RaftNode, WhatWasForwardedToOneThatDoesNotLeadIsSentBackAndNotOn) {
  Trio trio;
  RaftNode& node = trio.node(trio.follower());
  std::optional<absl::StatusOr<uint64_t>> own, forwarded, last;
  node.Propose(Change(own));
  Proposal from_peer = Change(forwarded);
  from_peer.from_peer = true;
  node.Propose(std::move(from_peer));
  node.Propose(Change(last));
  node.Settle();
  ASSERT_TRUE(forwarded.has_value());
  EXPECT_EQ(forwarded->status(), absl::UnavailableError("No cluster leader"));
  for (int i = 0; i < 3; ++i) trio.Beat();
  ASSERT_TRUE(own.has_value());
  EXPECT_TRUE(own->ok()) << own->status();
  ASSERT_TRUE(last.has_value());
  EXPECT_TRUE(last->ok()) << last->status();
}

// Such as a machine without power: nothing says that the connection is gone.
TEST(RaftNode, WhatASilentLeaderWasAskedIsKnownToBeUnknownSoonAfterTheNextOneLeads) {
  Trio trio;
  const uint64_t asked = trio.follower(), silent = trio.leader();
  trio.TakeDown(silent, Trio::Down::kSwallows);
  const uint64_t asked_ms = trio.now_ms();
  std::optional<absl::StatusOr<uint64_t>> outcome;
  std::optional<absl::Status> read;
  trio.node(asked).Propose(Change(outcome));
  trio.node(asked).Read(ReadMode::kConsistent, [&read](const absl::Status& to) { read = to; });
  trio.node(asked).Settle();
  while (trio.leader() == 0 && trio.now_ms() < asked_ms + kHoldMs) trio.Beat();
  const uint64_t led = trio.now_ms();
  while (!outcome && trio.now_ms() < led + kHoldMs) trio.Beat();
  ASSERT_TRUE(outcome.has_value());
  EXPECT_TRUE(absl::IsUnknown(outcome->status())) << outcome->status();
  EXPECT_LE(trio.now_ms() - led, 2 * kElectionMs);
  // The read was asked of the new leader.
  ASSERT_TRUE(read.has_value());
  EXPECT_TRUE(read->ok()) << *read;
}

TEST(RaftNode, AReadThatAStoppingLeaderRefusesIsAskedAgain) {
  Trio trio;
  const uint64_t leader = trio.leader(), follower = trio.follower();
  trio.TakeDown(leader, Trio::Down::kSwallows);
  std::optional<absl::Status> read;
  trio.node(follower).Read(ReadMode::kConsistent,
                           [&](const absl::Status& status) { read = status; });
  trio.node(follower).Settle();
  peer::v1::Message refusal;
  refusal.mutable_read_index_result()->set_id(follower);  // IDs start at the seed.
  *refusal.mutable_read_index_result()->mutable_status() = ToProto(Stopping());
  trio.node(follower).Receive(leader, refusal);
  EXPECT_EQ(read, std::nullopt);
  for (int i = 0; i < 50 && !read; ++i) trio.Beat();
  EXPECT_EQ(read, absl::OkStatus());
}

TEST(RaftNode, AFollowerAcknowledgesAnEntryAndEachHeartbeatButNotTheCommit) {
  Trio trio;
  trio.Beat();
  const int before = trio.acknowledgements();
  std::optional<absl::StatusOr<uint64_t>> outcome;
  trio.node(trio.leader()).Propose(Change(outcome));
  trio.node(trio.leader()).Settle();
  trio.Run();
  ASSERT_TRUE(outcome && outcome->ok());
  EXPECT_EQ(trio.node(trio.follower()).state_machine().last_index(), **outcome);
  EXPECT_EQ(trio.acknowledgements() - before, 2);
  trio.Beat();
  EXPECT_EQ(trio.acknowledgements() - before, 4);
}

TEST(RaftNode, AFailedFollowerDelaysAConsistentReadByAtMostOneTick) {
  for (const Trio::Down how : {Trio::Down::kRefuses, Trio::Down::kSwallows}) {
    Trio trio;
    trio.Beat();
    const auto read = [&trio](int& confirmed) {
      RaftNode& leader = trio.node(trio.leader());
      leader.Read(ReadMode::kConsistent, [&](const absl::Status& got) { confirmed += got.ok(); });
      leader.Settle();
      trio.Run();
    };
    trio.TakeDown(trio.follower(), how);  // It has answered first so far.
    int confirmed = 0;
    read(confirmed);
    EXPECT_EQ(confirmed, how == Trio::Down::kRefuses ? 1 : 0);
    trio.Beat();
    read(confirmed);
    EXPECT_EQ(confirmed, 2);
  }
}

TEST(RaftNode, ARefusedReadIsAskedAgainOncePerTick) {
  Trio trio;
  const uint64_t leader = trio.leader(), follower = trio.follower();
  trio.TakeDown(leader, Trio::Down::kSwallows);
  trio.node(follower).Read(ReadMode::kConsistent, [](const absl::Status&) {});
  trio.node(follower).Settle();
  peer::v1::Message refusal;
  refusal.mutable_read_index_result()->set_id(follower);  // IDs start at the seed.
  *refusal.mutable_read_index_result()->mutable_status() = ToProto(NoLeader());
  for (int i = 0; i < 5; ++i) {
    trio.node(follower).Receive(leader, refusal);
    trio.node(follower).Settle();
  }
  EXPECT_EQ(trio.read_requests(), 1);
  trio.Beat();
  EXPECT_EQ(trio.read_requests(), 2);
}

TEST(RaftNode, AReadThatDoesNotReachTheDeadLeaderIsTheNextOnes) {
  Trio trio;
  const uint64_t asked = trio.follower(), dead = trio.leader();
  trio.TakeDown(dead, Trio::Down::kRefuses);
  const uint64_t began = trio.now_ms();
  std::optional<absl::Status> read;
  trio.node(asked).Read(ReadMode::kConsistent, [&read](const absl::Status& to) { read = to; });
  while (!read && trio.now_ms() < began + kHoldMs) trio.Beat();
  ASSERT_TRUE(read.has_value());
  EXPECT_TRUE(read->ok()) << *read;
}

TEST(RaftNode, TheFirstAcknowledgedWriteSurvivesTheLossOfAnyServer) {
  for (const uint64_t lost : {1, 2, 3}) {
    Trio trio(3);
    EXPECT_EQ(trio.node(1).announced_leader(), 0u);
    std::optional<absl::StatusOr<uint64_t>> first, second;
    Proposal proposal = Change(first);
    proposal.done = [&](const absl::StatusOr<uint64_t>& outcome) {
      first = outcome;
      trio.TakeDown(lost, Trio::Down::kSwallows);
    };
    trio.node(1).Propose(std::move(proposal));
    for (int i = 0; i < 5; ++i) trio.Beat();
    ASSERT_TRUE(first && first->ok());
    for (int i = 0; i < 50; ++i) trio.Beat();
    ASSERT_NE(trio.leader(), 0u) << lost;
    RaftNode& leader = trio.node(trio.leader());
    EXPECT_NE(Published<registry::Snapshot>::ReadGuard(leader.state_machine().published())
                  ->FindNode("alpha"),
              nullptr);
    leader.Propose(Change(second));
    while (!second) trio.Beat();
    EXPECT_TRUE(second->ok()) << second->status();
  }
}

TEST(RaftNode, ANewClusterStartsWithoutAServerThatFailsMeanwhile) {
  Trio trio(3);
  trio.TakeDown(3, Trio::Down::kRefuses);
  std::optional<absl::StatusOr<uint64_t>> outcome;
  trio.node(1).Propose(Change(outcome));
  while (!outcome) trio.Beat();
  EXPECT_TRUE(outcome->ok()) << outcome->status();
  EXPECT_TRUE(trio.node(2).is_voter());
}

TEST(RaftNode, AStoppingServerIsUnhealthyButCanCommitARemoval) {
  for (const uint64_t stopping : {1, 2}) {
    Trio trio;
    trio.node(stopping).SetStopping();
    trio.Beat();
    AutopilotState state;
    trio.node(3).AskAutopilot([&](AutopilotState answer) { state = std::move(answer); });
    trio.Run();
    EXPECT_EQ(WhyUnhealthy(state),
              std::vector{absl::StrCat("server server-", stopping, " is stopping")});
    EXPECT_FALSE(HasQuorumWhileDown(state, 3, absl::Seconds(1)));
    EXPECT_TRUE(HasQuorumWithout(state, 3, absl::Seconds(1)));
  }
}

TEST(RaftNode, ALeaderThatStepsDownLosesNoWrite) {
  Trio trio;
  ASSERT_EQ(trio.leader(), 1u);
  std::array<std::optional<absl::StatusOr<uint64_t>>, 3> outcomes;
  trio.node(1).Propose(Change(outcomes[0]));
  trio.node(1).Settle();
  std::optional<absl::Status> stepped_down;
  trio.node(1).StepDown(2, [&](const absl::Status& status) { stepped_down = status; });
  trio.node(1).Propose(Change(outcomes[1]));
  trio.node(3).Propose(Change(outcomes[2]));
  for (int i = 0; i < 3; ++i) trio.Beat();
  EXPECT_EQ(stepped_down, absl::OkStatus());
  EXPECT_EQ(trio.leader(), 2u);
  for (const auto& outcome : outcomes) EXPECT_TRUE(outcome && outcome->ok());
}

}  // namespace
}  // namespace pharos::cluster
