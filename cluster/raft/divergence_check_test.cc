#include "cluster/raft/divergence_check.h"

#include <gtest/gtest.h>

#include <deque>
#include <set>
#include <vector>

namespace pharos::cluster {
namespace {

constexpr uint64_t kComparedIndex = 7;

// Half a second in which server 1 leads, and hears from the first `running` servers.
void Exchange(std::deque<DivergenceCheck>& servers, uint64_t start_ms, size_t running,
              const std::set<uint64_t>& voters, uint32_t added_to_version = 0) {
  for (uint64_t now_ms = start_ms; now_ms < start_ms + 500; now_ms += 100) {
    servers[0].Lead(now_ms, kComparedIndex, voters);
    peer::v1::Confirm confirm;
    servers[0].FillRequest(confirm);
    for (size_t i = 1; i < running; ++i) {
      peer::v1::ConfirmResult result;
      servers[i].OnRequest(confirm);
      servers[i].FillReport(result);
      result.mutable_checksum()->set_version(result.checksum().version() + added_to_version);
      servers[0].OnReport(now_ms, i + 1, result);
    }
    for (DivergenceCheck& server : servers) server.OnState(kComparedIndex, kComparedIndex);
  }
}

// Of the voters, those run that have a checksum.
std::deque<DivergenceCheck> CompareChecksums(const std::vector<uint64_t>& checksums,
                                             uint32_t added_to_version = 0,
                                             const std::set<uint64_t>& voters = {1, 2, 3}) {
  std::deque<DivergenceCheck> servers;
  for (const uint64_t checksum : checksums) {
    servers.emplace_back(servers.size() + 1, [checksum] { return checksum; });
  }
  Exchange(servers, 1000, servers.size(), voters, added_to_version);
  return servers;
}

TEST(DivergenceCheck, AServerThatIsDownIsNoPartOfAMajority) {
  auto servers = CompareChecksums({1, 1, 1});
  servers[1] = DivergenceCheck(2, [] { return 2; });
  Exchange(servers, 3000, 2, {1, 2, 3});
  EXPECT_EQ(servers[1].diverged_at(), 0u);
  EXPECT_TRUE(servers[0].is_undecided());
}

TEST(DivergenceCheck, OneServerRepairsAtATime) {
  auto servers = CompareChecksums({1, 1, 1, 2, 3}, 0, {1, 2, 3, 4, 5});
  EXPECT_EQ(servers[3].diverged_at(), kComparedIndex);
  servers[3] = DivergenceCheck(4, [] { return 1; });
  Exchange(servers, 2000, 5, {1, 2, 3, 5});
  EXPECT_EQ(servers[4].diverged_at(), 0u);
  Exchange(servers, 3000, 5, {1, 2, 3, 5, 6});
  EXPECT_EQ(servers[4].diverged_at(), kComparedIndex);
}

TEST(DivergenceCheck, TheMinorityHasDivergedEvenIfItLeads) {
  for (size_t odd = 0; odd < 3; ++odd) {
    std::vector<uint64_t> checksums(3, 100);
    checksums[odd] = 200;
    const auto servers = CompareChecksums(checksums);
    for (size_t i = 0; i < 3; ++i) {
      EXPECT_EQ(servers[i].diverged_at(), i == odd ? kComparedIndex : 0);
      EXPECT_EQ(servers[i].verified_at(), i == odd ? 0 : kComparedIndex);
    }
    EXPECT_FALSE(servers[0].is_undecided());
  }
}

TEST(DivergenceCheck, WithoutAMajorityNoServerDiscardsItsData) {
  for (const std::vector<uint64_t>& checksums : {std::vector<uint64_t>{1, 2}, {1, 2, 3}}) {
    const auto servers = CompareChecksums(checksums);
    EXPECT_TRUE(servers[0].is_undecided());
    for (const DivergenceCheck& server : servers) EXPECT_EQ(server.diverged_at(), 0u);
  }
}

TEST(DivergenceCheck, IgnoresChecksumsOfAnotherVersion) {
  const auto servers = CompareChecksums({1, 2, 2}, 1);
  EXPECT_FALSE(servers[0].is_undecided());
  EXPECT_EQ(servers[0].diverged_at(), 0u);
}

TEST(DivergenceCheck, TakesNoChecksumAtAnIndexThatASnapshotSkipped) {
  DivergenceCheck follower(2, [] { return 1; });
  peer::v1::Confirm confirm;
  confirm.set_checksum_index(kComparedIndex);
  follower.OnRequest(confirm);
  follower.OnState(kComparedIndex + 1, kComparedIndex + 5);
  peer::v1::ConfirmResult result;
  follower.FillReport(result);
  EXPECT_FALSE(result.has_checksum());
}

}  // namespace
}  // namespace pharos::cluster
