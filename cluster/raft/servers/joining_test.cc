#include "cluster/raft/servers/joining.h"

#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <set>

namespace pharos::cluster {
namespace {

peer::v1::Server ServerOf(uint64_t id, int expect) {
  peer::v1::Server server;
  server.set_raft_id(id);
  server.set_address("10.0.0." + std::to_string(id) + ":8300");
  server.set_bootstrap_expect(expect);
  return server;
}

TEST(Joining, SaysWhenOnlyThisServerHasNoLeader) {
  Joining joining(ServerOf(1, 3), {}, false);
  Joining::Own own;
  own.has_state = true;
  own.cluster_id = "ours";
  peer::v1::IntroduceResponse answer;
  *answer.mutable_self() = ServerOf(2, 3);
  answer.set_has_state(true);
  answer.set_leader(3);
  answer.set_cluster_id("another");
  joining.OnAnswer(1000, own, answer.self().address(), answer);
  EXPECT_EQ(joining.WhyNoElection(1000, own), "");
  EXPECT_EQ(joining.FindLed(1000), nullptr);
  answer.set_cluster_id("ours");
  joining.OnAnswer(1000, own, answer.self().address(), answer);
  EXPECT_NE(joining.FindLed(1000), nullptr);
  EXPECT_NE(joining.WhyNoElection(1000, own).find("connection to 10.0.0.1:8300"),
            std::string::npos);
}

TEST(Joining, EmptyServersThatHaveMetAClusterSayWhatTheyWaitFor) {
  peer::v1::Server self = ServerOf(1, 2);
  self.set_name("early");
  Joining early(self, {}, false), late(ServerOf(2, 2), {}, false);
  Joining::Own started;
  started.started = true;
  late.OnAnswer(1000, {}, self.address(), early.Answer(1000, started, {}));
  for (const std::string& why : {early.WhyNoElection(1000, started), late.WhyNoElection(1000, {})})
    EXPECT_NE(why.find("have met: early. Start"), std::string::npos) << why;
}

TEST(Joining, DoesNotBlameAServerThatHadNoDataBeforeTheLastLeader) {
  Joining joining(ServerOf(1, 2), {}, false);
  peer::v1::IntroduceResponse blank;
  *blank.mutable_self() = ServerOf(2, 2);
  blank.mutable_self()->set_name("s2");
  joining.OnAnswer(1000, {}, blank.self().address(), blank);
  Joining::Own own;
  own.has_state = true;
  EXPECT_NE(joining.WhyNoElection(1000, own), "");
  own.leader = 1;
  joining.Due(2000, own);
  own.leader = 0;
  EXPECT_EQ(joining.WhyNoElection(3000, own), "");
}

TEST(Joining, YieldsToALowerBootstrapExpectThatHasEnoughServers) {
  const auto bootstraps = [](int own, const std::vector<int>& others) {
    Joining joining(ServerOf(1, own), {}, false);
    uint64_t id = 1;
    for (const int expect : others) {
      peer::v1::IntroduceResponse answer;
      *answer.mutable_self() = ServerOf(++id, expect);
      answer.mutable_self()->set_storage(peer::v1::Server::STORAGE_DISK);
      answer.set_claim_granted(expect == 0 || expect == own);
      joining.OnAnswer(1000, {}, answer.self().address(), answer);
    }
    return joining.Decide(1000, {}) == Joining::Verdict::kBootstrap;
  };
  EXPECT_TRUE(bootstraps(2, {3, 0, 0, 0}));
  EXPECT_FALSE(bootstraps(3, {2, 0, 0, 0}));
  EXPECT_FALSE(bootstraps(3, {2, 2, 3, 3}));
  EXPECT_TRUE(bootstraps(3, {2, 3, 3}));
}

TEST(MergesInto, OnlyAServerInMemoryGivesUpItsCluster) {
  constexpr auto kDisk = peer::v1::Server::STORAGE_DISK, kMemory = peer::v1::Server::STORAGE_MEMORY;
  const struct {
    const char *shows, *other_cluster;
    peer::v1::Server::Storage own, other;
    int leaderless_s;
    bool other_leads, merges;
  } kRows[] = {{"an older cluster", "a", kMemory, kMemory, 0, true, true},
               {"its follower", "a", kMemory, kMemory, 0, false, false},
               {"a newer cluster during an election", "c", kMemory, kMemory, 3, true, false},
               {"a newer cluster after a lost quorum", "c", kMemory, kMemory, 11, true, true},
               {"a newer cluster with disks", "c", kMemory, kDisk, 0, true, true},
               {"a server with a disk", "a", kDisk, kDisk, 11, true, false}};
  for (const auto& row : kRows) {
    peer::v1::IntroduceResponse own, other;
    own.mutable_self()->set_storage(row.own);
    own.set_cluster_id("b");
    *other.mutable_self() = ServerOf(2, 0);
    other.mutable_self()->set_storage(row.other);
    other.set_cluster_id(row.other_cluster);
    other.set_leader(row.other_leads ? 2 : 3);
    EXPECT_EQ(MergesInto(own, absl::Seconds(row.leaderless_s), other), row.merges) << row.shows;
  }
}

TEST(MergesInto, AnEmptyClusterYieldsWhateverItsAge) {
  using Response = peer::v1::IntroduceResponse;
  constexpr auto kEmpty = Response::CONTENT_EMPTY, kData = Response::CONTENT_DATA;
  const auto leader = [](const char* cluster_id, Response::Content content) {
    Response answer;
    answer.mutable_self()->set_storage(peer::v1::Server::STORAGE_MEMORY);
    answer.mutable_self()->set_raft_id(1);
    answer.set_leader(1);
    answer.set_cluster_id(cluster_id);
    answer.set_content(content);
    return answer;
  };
  const auto merges = [](const Response& own, const Response& other) {
    return MergesInto(own, absl::ZeroDuration(), other);
  };
  for (const Response::Content older : {kEmpty, kData}) {
    for (const Response::Content newer : {kEmpty, kData}) {
      const bool older_yields = older == kEmpty && newer == kData;
      EXPECT_EQ(merges(leader("a", older), leader("b", newer)), older_yields) << older << newer;
      EXPECT_EQ(merges(leader("b", newer), leader("a", older)), !older_yields) << older << newer;
    }
    // A server that does not tell decides by age, so the other must too.
    EXPECT_FALSE(merges(leader("a", older), leader("b", Response::CONTENT_UNSPECIFIED)));
    EXPECT_TRUE(merges(leader("b", older), leader("a", Response::CONTENT_UNSPECIFIED)));
  }
}

// Servers that ask each other in turn, one second after the other.
class World {
 public:
  void Add(uint64_t id, int expect, const std::vector<uint64_t>& join) {
    std::vector<std::string> addresses;
    addresses.reserve(join.size());
    for (const uint64_t other : join) addresses.push_back(ServerOf(other, 0).address());
    servers_[id] = {std::make_unique<Joining>(ServerOf(id, expect), addresses, false), {}};
    servers_[id].own.known.push_back(ServerOf(id, expect));
  }
  void Cut(uint64_t id) { cut_.insert(id); }
  // A cluster that `id` is part of already.
  void Found(uint64_t id) {
    servers_[id].own.started = servers_[id].own.has_state = servers_[id].own.is_member = true;
    servers_[id].own.cluster_id = "c";
  }

  // Who began a cluster, and who started to be taken in, within so many seconds.
  void Run(int seconds) {
    for (int i = 0; i < seconds * 4; ++i) {
      now_ms_ += 250;
      for (auto& [id, server] : servers_) Turn(id, server);
    }
  }
  std::vector<uint64_t> began, started;

 private:
  struct Server {
    std::unique_ptr<Joining> joining;
    Joining::Own own;
  };

  void Turn(uint64_t id, Server& server) {
    if (cut_.contains(id)) return;
    for (const Joining::Ask& ask : server.joining->Due(now_ms_, server.own)) {
      for (auto& [other, target] : servers_) {
        if (cut_.contains(other) || ServerOf(other, 0).address() != ask.address) continue;
        peer::v1::IntroduceRequest request;
        *request.mutable_from() = server.own.known[0];
        request.set_cluster_id(server.own.cluster_id);
        request.set_claim(ask.claim);
        server.joining->OnAnswer(now_ms_, server.own, ask.address,
                                 target.joining->Answer(now_ms_, target.own, request));
      }
    }
    const Joining::Verdict verdict = server.joining->Decide(now_ms_, server.own);
    if (verdict == Joining::Verdict::kWait) return;
    server.own.started = true;
    if (verdict == Joining::Verdict::kStart) return started.push_back(id);
    began.push_back(id);
    server.own.has_state = server.own.is_member = true;
    server.own.cluster_id = "c";
  }

  uint64_t now_ms_ = 1'000'000;
  std::map<uint64_t, Server> servers_;
  std::set<uint64_t> cut_;
};

TEST(Joining, ThreeThatExpectThreeBeginOneCluster) {
  World world;
  world.Add(5, 3, {1, 5, 9});
  world.Add(1, 3, {1, 5, 9});
  world.Add(9, 3, {1, 5, 9});
  world.Run(10);
  EXPECT_EQ(world.began, std::vector<uint64_t>{1});
  EXPECT_EQ(world.started, (std::vector<uint64_t>{5, 9}));
}

TEST(Joining, ServersWithoutAnExpectationCount) {
  World world;
  world.Add(1, 0, {5});
  world.Add(5, 3, {1, 9});
  world.Run(10);
  EXPECT_TRUE(world.began.empty());
  world.Add(9, 0, {5});
  world.Run(10);
  EXPECT_EQ(world.began, std::vector<uint64_t>{5});
}

TEST(Joining, ServersWithoutAnExpectationCountForOneClusterOnly) {
  World world;
  world.Add(1, 0, {});
  world.Add(2, 0, {});
  world.Add(3, 3, {1, 2});
  world.Add(4, 3, {1, 2});
  world.Run(20);
  EXPECT_EQ(world.began.size(), 1U);
}

TEST(Joining, TwoOfThreeBeginNothing) {
  World world;
  world.Add(1, 3, {1, 2, 3});
  world.Add(2, 3, {1, 2, 3});
  world.Add(3, 3, {1, 2, 3});
  world.Cut(3);
  world.Run(60);
  EXPECT_TRUE(world.began.empty());
}

TEST(Joining, WhoExpectsAnotherNumberDoesNotCount) {
  World world;
  world.Add(1, 3, {1, 2, 3});
  world.Add(2, 3, {1, 2, 3});
  world.Add(3, 5, {1, 2, 3});
  world.Run(20);
  EXPECT_TRUE(world.began.empty());
}

// Two groups of three that overlap: 1 knows 3 and 4, and 2 knows 3 and 4, but 1 and 2 do not know
// each other.
TEST(Joining, OverlappingGroupsBeginOneCluster) {
  World world;
  world.Add(1, 3, {3, 4});
  world.Add(2, 3, {3, 4});
  world.Add(3, 3, {});
  world.Add(4, 3, {});
  world.Run(20);
  EXPECT_EQ(world.began.size(), 1u);
}

TEST(Joining, WithAClusterThereNoneIsBegun) {
  World world;
  world.Add(1, 3, {7});
  world.Add(2, 3, {7});
  world.Add(3, 3, {7});
  world.Add(7, 3, {});
  world.Found(7);
  world.Run(10);
  EXPECT_TRUE(world.began.empty());
  EXPECT_EQ(world.started, (std::vector<uint64_t>{1, 2, 3}));
}

}  // namespace
}  // namespace pharos::cluster
