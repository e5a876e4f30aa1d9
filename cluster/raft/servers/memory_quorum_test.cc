#include "cluster/raft/servers/memory_quorum.h"

#include <gtest/gtest.h>

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

namespace pharos::cluster {
namespace {

// A letter for each member, of which the first decides and the last `voters` vote. `a`: it answers,
// `m`: with more entries, `l`: with a leader, `d`: with a disk. `s`: it is silent. `r`: it has
// restarted, `n`: at a new address. `f`: it was forced to leave.
bool RecoversAmong(std::string_view states, size_t voters) {
  MemoryQuorum quorum;
  std::vector<AutopilotServer> members;
  peer::v1::IntroduceResponse own;
  for (size_t i = 0; i < states.size(); ++i) {
    const char state = states[i];
    AutopilotServer& member = members.emplace_back();
    member.role = i + voters >= states.size() ? RaftRole::kVoter : RaftRole::kStandby;
    member.id = 10 - i;
    member.server.set_raft_id(member.id);
    member.server.set_name(std::to_string(i));
    member.server.set_node_id(std::to_string(i));
    member.server.set_address(std::to_string(i));
    member.server.set_storage(state == 'd' ? peer::v1::Server::STORAGE_DISK
                                           : peer::v1::Server::STORAGE_MEMORY);
    peer::v1::IntroduceResponse answer;
    *answer.mutable_self() = member.server;
    answer.set_has_state(true);
    answer.set_last_index(state == 'm' ? 6 : 5);
    answer.set_leader(state == 'l' ? 99 : 0);
    if (state == 'r' || state == 'n') {
      answer.mutable_self()->set_raft_id(100 + i);
      answer.set_cluster_id("its own");
      answer.set_leader(100 + i);
    }
    if (state == 'r') answer.mutable_self()->set_name("another");
    if (state == 'n') answer.mutable_self()->set_address("another");
    if (state == 'f') quorum.SetDeparted({member.server.node_id()});
    if (state != 's' && state != 'f') quorum.OnAnswer(answer, MonotonicTime());
    if (i == 0) own = answer;
  }
  return quorum.ShouldRecover(own, members, MonotonicTime());
}

TEST(MemoryQuorum, RecoversOnlyIfTheQuorumIsKnownToBeGone) {
  for (const char* states : {"arr", "arn", "arf"}) EXPECT_TRUE(RecoversAmong(states, 3)) << states;
  for (const char* states : {"ass", "ars", "aar"}) EXPECT_FALSE(RecoversAmong(states, 3)) << states;
  EXPECT_TRUE(RecoversAmong("ar", 1));
  EXPECT_FALSE(RecoversAmong("as", 1));
}

TEST(MemoryQuorum, OnlyOneOfSeveralSurvivorsRecovers) {
  EXPECT_TRUE(RecoversAmong("aarrr", 5));
  for (const char* states : {"amrrr", "asrrr", "alrrr", "adrrr"})
    EXPECT_FALSE(RecoversAmong(states, 5)) << states;
  EXPECT_FALSE(RecoversAmong("marr", 3)) << "a voter comes first";
  EXPECT_FALSE(RecoversAmong("asr", 1));
}

}  // namespace
}  // namespace pharos::cluster
