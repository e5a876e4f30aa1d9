#include "cluster/gossip/serf.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <deque>

#include "absl/strings/str_format.h"
#include "cluster/gossip/wire/packet.h"

namespace pharos::gossip {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;
using testing::SizeIs;
using testing::UnorderedElementsAre;

const std::string kKeyA(32, 'a'), kKeyB(16, 'b');

// Nodes that hear one another without delay, each with what was told to its user.
class Net {
 public:
  struct Node {
    std::unique_ptr<Keyring> keyring;
    std::unique_ptr<Serf> serf;
    std::vector<std::string> said, notes;
    bool lost_name = false;
    bool saves_keys = true;
    bool is_behind_nat = false;
  };

  explicit Net(size_t nodes, bool keys = false) : keys_(keys) {
    for (size_t i = 0; i < nodes; ++i) Add();
    for (size_t i = 1; i < nodes; ++i) Join(i, 0);
    Run(absl::Seconds(3));
    for (auto& node : nodes_) node->said.clear();
  }

  size_t Add(SerfOptions options = {}) {
    const size_t index = nodes_.size();
    auto node = std::make_unique<Node>();
    if (options.name.empty()) options.name = absl::StrFormat("n%d", index);
    options.address = AddressOf(index);
    if (options.tags.empty()) options.tags = {{"number", absl::StrFormat("%d", index)}};
    if (keys_) {
      node->keyring = std::make_unique<Keyring>(std::vector<std::string>{kKeyA});
      options.keyring = node->keyring.get();
      options.save_keys = [this, raw = node.get()](const Keyring&,
                                                   const SerfOptions::KeysSaved& saved) {
        saved(raw->saves_keys ? absl::OkStatus() : absl::UnavailableError("disk full"), now);
      };
    }
    node->serf = std::make_unique<Serf>(std::move(options), index + 1, now);
    nodes_.push_back(std::move(node));
    Flush(index);
    return index;
  }

  static SocketAddress AddressOf(size_t node) {
    return {IpAddress::V4({10, 0, 0, static_cast<uint8_t>(node)}), 7946};
  }

  void Join(size_t node, size_t by) {
    nodes_[node]->serf->Join(AddressOf(by), now);
    Flush(node);
  }
  void Kill(size_t node) { nodes_[node]->serf.reset(); }
  // Kills the node, and starts another at its address.
  void Replace(size_t node, SerfOptions options) {
    options.address = AddressOf(node);
    nodes_[node]->serf = std::make_unique<Serf>(std::move(options), node + 100, now);
    Flush(node);
  }
  void Run(absl::Duration duration) {
    const MonotonicTime end = now + duration;
    for (; now < end; now += absl::Milliseconds(20)) {
      for (size_t i = 0; i < nodes_.size(); ++i) {
        if (nodes_[i]->serf == nullptr || nodes_[i]->serf->next_deadline() > now) continue;
        nodes_[i]->serf->Tick(now);
        Flush(i);
      }
    }
  }
  void Flush(size_t node) {
    SerfOutputs outputs = nodes_[node]->serf->TakeOutputs();
    for (const MemberEvent& event : outputs.members) {
      static constexpr const char* kNames[] = {"join", "update", "leave", "fail", "reap"};
      nodes_[node]->said.push_back(
          absl::StrFormat("%s %s", kNames[static_cast<int>(event.kind)], event.member.name));
    }
    for (const UserEvent& event : outputs.events) {
      nodes_[node]->said.push_back("event " + event.name + "=" + event.payload);
    }
    for (const Query& query : outputs.queries) nodes_[node]->said.push_back("query " + query.name);
    nodes_[node]->lost_name |= outputs.lost_name;
    for (const Note& note : outputs.swim.notes) nodes_[node]->notes.push_back(note.text);
    for (const SendPacket& packet : outputs.swim.packets) {
      const size_t to = packet.to.ip.octets()[3];
      if (to >= nodes_.size() || nodes_[to]->serf == nullptr) continue;
      waiting_.emplace_back(node, to, packet.message);
    }
    for (const Dial& dial : outputs.swim.dials) {
      const size_t to = dial.to.ip.octets()[3];
      absl::StatusOr<std::string> answer = absl::UnavailableError("refused");
      if (to < nodes_.size() && nodes_[to]->serf != nullptr) {
        answer = nodes_[to]->serf->ReceiveStream(AsOctets(dial.request), now);
        Flush(to);
      }
      nodes_[node]->serf->OnStreamAnswer(dial.id, answer, now);
      Flush(node);
    }
    while (!delivering_ && !waiting_.empty()) {
      delivering_ = true;
      const auto [from, to, message] = waiting_.front();
      waiting_.pop_front();
      if (nodes_[to]->serf != nullptr) {
        SocketAddress source = AddressOf(from);
        if (nodes_[from]->is_behind_nat) source.port = 40000;
        nodes_[to]->serf->Receive(source, AsOctets(message), now);
        Flush(to);
      }
      delivering_ = false;
    }
  }

  Serf& serf(size_t node) { return *nodes_[node]->serf; }
  Node& node(size_t node) { return *nodes_[node]; }
  std::vector<std::string> Said(size_t node) { return std::exchange(nodes_[node]->said, {}); }
  MemberStatus Status(size_t observer, const std::string& name) {
    const auto found = nodes_[observer]->serf->members().find(name);
    return found == nodes_[observer]->serf->members().end() ? MemberStatus::kNone
                                                            : found->second.status;
  }

  MonotonicTime now = MonotonicTime();

 private:
  bool keys_;
  std::vector<std::unique_ptr<Node>> nodes_;
  std::deque<std::tuple<size_t, size_t, std::string>> waiting_;
  bool delivering_ = false;
};

TEST(Serf, MembersKnowOneAnotherWithTheirTags) {
  Net net(4);
  for (size_t i = 0; i < 4; ++i) {
    EXPECT_EQ(net.serf(i).alive_count(), 4u);
    for (const auto& [name, member] : net.serf(i).members()) {
      EXPECT_EQ("n" + member.Tag("number"), name);
    }
  }
}

TEST(Serf, TagsChange) {
  Net net(3);
  EXPECT_TRUE(net.serf(1).SetTags({{"role", "db"}}, net.now).ok());
  net.Flush(1);
  net.Run(absl::Seconds(1));
  EXPECT_EQ(net.serf(2).members().at("n1").tags, (Tags{{"role", "db"}}));
  EXPECT_THAT(net.Said(2), ElementsAre("update n1"));
  EXPECT_EQ(net.serf(1).SetTags({{"long", std::string(510, 'x')}}, net.now).message(),
            "the tags are 520 bytes long; the limit is 512");
}

TEST(Serf, WhoLeavesIsKnownToHaveLeft) {
  for (const size_t size : {4, 60}) {
    Net net(size);
    net.serf(3).Leave(net.now);
    net.Flush(3);
    const MonotonicTime deadline = net.now + absl::Milliseconds(1500);
    while (!net.serf(3).has_left() && net.now < deadline) net.Run(absl::Milliseconds(10));
    EXPECT_TRUE(net.serf(3).has_left()) << size;
    net.Kill(3);
    net.Run(absl::Seconds(20));
    for (size_t i = 0; i < size; ++i) {
      if (i == 3) continue;
      EXPECT_EQ(net.Status(i, "n3"), MemberStatus::kLeft);
      EXPECT_THAT(net.Said(i), ElementsAre("leave n3"));
    }
  }
}

TEST(Serf, WhoIsAloneLeavesAtOnce) {
  Net net(1);
  net.serf(0).Leave(net.now);
  EXPECT_TRUE(net.serf(0).has_left());
}

TEST(Serf, WhoDiesFailsAndCanBeForcedToLeave) {
  Net net(4);
  net.Kill(3);
  net.Run(absl::Seconds(20));
  EXPECT_EQ(net.Status(0, "n3"), MemberStatus::kFailed);
  EXPECT_THAT(net.Said(0), ElementsAre("fail n3"));
  net.serf(1).ForceLeave("n3", false, net.now);
  net.Flush(1);
  net.Run(absl::Seconds(1));
  for (size_t i = 0; i < 3; ++i) EXPECT_EQ(net.Status(i, "n3"), MemberStatus::kLeft);
  EXPECT_THAT(net.Said(0), ElementsAre("leave n3"));
  net.serf(1).ForceLeave("n3", true, net.now);
  net.Flush(1);
  net.Run(absl::Seconds(1));
  for (size_t i = 0; i < 3; ++i) EXPECT_EQ(net.Status(i, "n3"), MemberStatus::kNone);
  EXPECT_THAT(net.Said(0), ElementsAre("reap n3"));
  net.serf(1).ForceLeave("nobody", false, net.now);
  EXPECT_EQ(net.serf(1).TakeOutputs().members.back().kind, MemberEvent::Kind::kReap);
}

TEST(Serf, WhoIsForcedToLeaveButIsThereSaysSo) {
  Net net(3);
  net.serf(0).ForceLeave("n2", false, net.now);
  net.Flush(0);
  EXPECT_EQ(net.Status(0, "n2"), MemberStatus::kLeaving);
  net.Run(absl::Seconds(2));
  EXPECT_EQ(net.Status(0, "n2"), MemberStatus::kAlive);
}

TEST(Serf, PrunesOnlyAMemberThatIsGone) {
  Net net(4);
  net.Kill(3);
  net.serf(0).ForceLeave("n2", true, net.now);
  net.serf(0).ForceLeave("n3", true, net.now);
  net.Flush(0);
  net.Run(absl::Seconds(30));
  EXPECT_EQ(net.Status(1, "n2"), MemberStatus::kAlive);
  EXPECT_EQ(net.Status(1, "n3"), MemberStatus::kNone);
  net.Kill(2);
  net.Run(absl::Seconds(20));
  EXPECT_EQ(net.Status(1, "n2"), MemberStatus::kFailed) << "the refutation canceled the pruning";
}

TEST(Serf, ForgetsTheFormerNameOfARenamedNode) {
  for (const absl::Duration down : {absl::ZeroDuration(), absl::Seconds(20)}) {
    Net net(2);
    net.Join(net.Add({.name = "before", .tags = {{"id", "x"}}}), 0);
    net.Run(absl::Seconds(3));
    net.Kill(2);
    net.Run(down);
    net.Join(net.Add({.name = "after", .tags = {{"id", "x"}}}), 0);
    net.Run(absl::Seconds(22) - down);
    EXPECT_EQ(net.Status(1, "before"), MemberStatus::kNone);
    EXPECT_EQ(net.Status(1, "after"), MemberStatus::kAlive);
  }
}

TEST(Serf, ReconnectsOnlyToTheNodeThatHadTheAddress) {
  for (const std::string name : {"n1", "stranger"}) {
    Net net(2);
    net.Kill(1);
    net.Run(absl::Minutes(2));
    net.node(1).serf =
        std::make_unique<Serf>(SerfOptions{.name = name, .address = Net::AddressOf(1)}, 7, net.now);
    net.Run(absl::Minutes(2));
    EXPECT_EQ(net.serf(0).alive_count(), name == "n1" ? 2u : 1u);
    EXPECT_EQ(net.serf(1).alive_count(), name == "n1" ? 2u : 1u);
  }
}

TEST(Serf, ReapsInTime) {
  Net net(3);
  net.Kill(2);
  net.Run(absl::Seconds(20));
  EXPECT_EQ(net.Status(0, "n2"), MemberStatus::kFailed);
  // Beyond the 72 hours at once; both nodes were stalled for them.
  net.now += absl::Hours(73);
  net.Run(absl::Seconds(30));
  EXPECT_EQ(net.Status(0, "n2"), MemberStatus::kNone);
}

TEST(Serf, EventsReachEverybodyOnce) {
  Net net(5);
  EXPECT_TRUE(net.serf(2).FireEvent("deploy", "v1", false, net.now).ok());
  net.Flush(2);
  net.Run(absl::Seconds(3));
  for (size_t i = 0; i < 5; ++i) EXPECT_THAT(net.Said(i), ElementsAre("event deploy=v1")) << i;
  EXPECT_TRUE(absl::IsInvalidArgument(
      net.serf(2).FireEvent("deploy", std::string(510, 'x'), false, net.now)));
}

TEST(Serf, WhoComesLaterHearsOnlyOfWhatIsNewSince) {
  Net net(3);
  const auto fire = [&](const char* payload) {
    EXPECT_TRUE(net.serf(0).FireEvent("deploy", payload, false, net.now).ok());
    net.Flush(0);
    net.Run(absl::Seconds(1));
  };
  fire("v1");
  const size_t late = net.Add();
  net.Join(late, 1);
  fire("v2");
  // Who was away has its clock of before, and hears of what it missed.
  const size_t back = net.Add({.event_clock = net.serf(late).event_clock() - 2});
  net.Join(back, 1);
  net.Run(absl::Seconds(40));
  const auto events = [&](size_t node) {
    std::vector<std::string> said = net.Said(node);
    std::erase_if(said, [](const std::string& each) { return !each.starts_with("event"); });
    return said;
  };
  EXPECT_THAT(events(late), ElementsAre("event deploy=v2"));
  EXPECT_THAT(events(back), ElementsAre("event deploy=v2"));
  fire("v3");
  EXPECT_THAT(events(late), ElementsAre("event deploy=v3"));
  EXPECT_THAT(events(back), ElementsAre("event deploy=v3"));
}

TEST(Serf, QueriesAreAckedByThoseTheyAreFor) {
  Net net(4);
  QueryOutcome outcome;
  bool done = false;
  EXPECT_TRUE(net.serf(0)
                  .StartQuery({.name = "up",
                               .payload = "x",
                               .filters = {PackNodeFilter({"n1", "n2", "n0"}),
                                           PackTagFilter({.tag = "number", .expression = "[12]"})},
                               .wants_acks = true,
                               .done =
                                   [&](const QueryOutcome& o) {
                                     outcome = o;
                                     done = true;
                                   }},
                              net.now)
                  .ok());
  net.Flush(0);
  net.Run(absl::Seconds(3));
  EXPECT_FALSE(done);
  net.Run(absl::Seconds(1));
  EXPECT_TRUE(done);
  EXPECT_THAT(outcome.acks, UnorderedElementsAre("n1", "n2"));
  EXPECT_THAT(net.Said(1), ElementsAre("query up"));
  EXPECT_THAT(net.Said(3), IsEmpty());
}

KeyOutcome RunKeys(Net& net, KeyOperation operation, const std::string& key,
                   uint8_t relay_factor = 0) {
  KeyOutcome outcome;
  bool done = false;
  net.serf(0).StartKeyOperation(
      operation, key, relay_factor,
      [&](const KeyOutcome& o) {
        outcome = o;
        done = true;
      },
      net.now);
  net.Flush(0);
  for (int i = 0; i < 100 && !done; ++i) net.Run(absl::Milliseconds(100));
  EXPECT_TRUE(done);
  return outcome;
}

TEST(Serf, KeysAreRotatedOnAllNodes) {
  Net net(3, true);
  EXPECT_TRUE(RunKeys(net, KeyOperation::kInstall, kKeyB).status().ok());
  KeyOutcome listed = RunKeys(net, KeyOperation::kList, "", 2);
  EXPECT_EQ(listed.keys,
            (std::map<std::string, size_t>{{FormatKey(kKeyA), 3}, {FormatKey(kKeyB), 3}}));
  EXPECT_EQ(listed.primary_keys, (std::map<std::string, size_t>{{FormatKey(kKeyA), 3}}));
  EXPECT_TRUE(RunKeys(net, KeyOperation::kUse, kKeyB).status().ok());
  const KeyOutcome refused = RunKeys(net, KeyOperation::kRemove, kKeyB);
  EXPECT_EQ(refused.errors.size(), 3u);
  EXPECT_TRUE(RunKeys(net, KeyOperation::kRemove, kKeyA).status().ok());
  for (size_t i = 0; i < 3; ++i) EXPECT_THAT(net.node(i).keyring->keys(), ElementsAre(kKeyB));
}

TEST(Serf, AKeyThatIsNotEverywhereIsReportedWithTheNode) {
  Net net(3, true);
  net.node(2).saves_keys = false;
  const KeyOutcome outcome = RunKeys(net, KeyOperation::kInstall, kKeyB);
  EXPECT_THAT(outcome.errors, ElementsAre("n2"));
  EXPECT_EQ(outcome.status().message(), "2/3 nodes reported success; n2: disk full");
  EXPECT_THAT(net.node(2).keyring->keys(), ElementsAre(kKeyA, kKeyB)) << "used although not stored";
  Net plain(2);
  EXPECT_EQ(RunKeys(plain, KeyOperation::kList, "").messages.at("n1"),
            "No keyring to modify (encryption not enabled)");
}

TEST(Serf, RelayedAnswersCountOnce) {
  Net net(6);
  QueryOutcome outcome;
  EXPECT_TRUE(net.serf(0)
                  .StartQuery({.name = "_serf_conflict",
                               .payload = "n3",
                               .relay_factor = 2,
                               .done = [&](const QueryOutcome& o) { outcome = o; }},
                              net.now)
                  .ok());
  net.Flush(0);
  net.Run(absl::Seconds(5));
  ASSERT_THAT(outcome.responses, SizeIs(5)) << "all but the one that is asked about";
  const std::string& payload = outcome.responses[0].second;
  const auto record = DecodeRecord<MemberRecord>(AsOctets(payload).subspan(1));
  ASSERT_TRUE(record.has_value());
  EXPECT_EQ(record->name, "n3");
  EXPECT_EQ(record->status, 1);
  uint64_t relayed = 0;
  for (size_t i = 0; i < 6; ++i) relayed += net.serf(i).counters().relayed;
  EXPECT_EQ(relayed, 2u * 4u);
}

TEST(Serf, TheLaterOfTwoWithOneNameLosesIt) {
  Net net(4);
  const size_t late = net.Add({.name = "n2", .resolve_conflicts = true});
  net.Join(late, 0);
  net.Run(absl::Seconds(6));
  EXPECT_TRUE(net.node(late).lost_name);
  EXPECT_EQ(net.serf(0).members().at("n2").address, Net::AddressOf(2));
}

TEST(Serf, APoolWithAMemberOfAnotherIsJoinedWithoutIt) {
  Net net(2);
  const size_t strict =
      net.Add({.why_of_other_pool = [](const std::string& name, uint16_t, const Tags&) {
        return name == "n1" ? "it is of the WAN pool" : "";
      }});
  net.Join(strict, 0);
  net.Run(absl::Seconds(1));
  EXPECT_TRUE(net.serf(strict).members().contains("n0"));
  EXPECT_FALSE(net.serf(strict).members().contains("n1"));
}

TEST(Serf, WhoIsNotAdmittedIsNotJoined) {
  Net net(1);
  const size_t strict = net.Add({.why_not_admitted = [](const std::string&, const Tags& tags) {
    return tags.contains("number") && tags.at("number") == "0" ? "wrong datacenter" : "";
  }});
  net.Join(strict, 0);
  net.Run(absl::Seconds(1));
  EXPECT_EQ(net.serf(strict).members().size(), 1u);
}

SerfOptions OlderPharos(const std::string& name) {
  return {.name = name, .tags = {{"role", "pharos"}, {"segment", ""}}};
}

SerfOptions CurrentPharos(const std::string& name) {
  return {.name = name,
          .tags = {{"role", "pharos"}, {"segment", "pharos"}},
          .software_of =
              [](const Tags& tags) {
                if (tags.at("role") == "pharos") return Software::kPharos;
                return tags.at("role") == "node" ? Software::kConsul : Software::kOther;
              },
          .reads_envelopes = [](const Tags& tags) { return tags.at("segment") == "pharos"; }};
}

SerfOptions ConsulAgent(const std::string& name) {
  return {.name = name,
          .tags = {{"role", "node"}, {"segment", ""}},
          .why_not_admitted = [](const std::string&, const Tags& tags) {
            return tags.at("segment").empty() ? "" : "wrong segment";
          }};
}

std::vector<std::string> MemberNames(const Serf& serf) {
  std::vector<std::string> names;
  for (const auto& [name, member] : serf.members()) names.push_back(name);
  return names;
}

TEST(Serf, AConsulAgentThatPushesFirstGetsNoState) {
  Net net(0);
  net.Add(CurrentPharos("ours"));
  SerfOptions consul = ConsulAgent("theirs");
  consul.why_not_admitted = {};
  net.Add(consul);
  SerfOptions moved = ConsulAgent("moved");
  moved.tags["role"] = "moved";
  net.Join(net.Add(moved), 1);
  net.Join(1, 0);
  net.Run(absl::Seconds(5));
  EXPECT_THAT(MemberNames(net.serf(0)), ElementsAre("ours"));
  EXPECT_THAT(MemberNames(net.serf(1)), ElementsAre("moved", "theirs"));
  EXPECT_THAT(net.node(0).notes,
              ElementsAre(testing::HasSubstr("theirs at 10.0.0.1:7946: it is a Consul agent")));
}

TEST(Serf, ANamesakeInAnotherPoolIsNotTakenForTheMember) {
  for (const auto& [from, to] :
       {std::pair(&ConsulAgent, &CurrentPharos), std::pair(&CurrentPharos, &ConsulAgent)}) {
    Net net(0);
    net.Add(from("old"));
    net.Join(net.Add(from("web")), 0);
    net.Add(to("new"));
    net.Run(absl::Seconds(3));
    net.Replace(1, to("web"));
    net.Join(1, 2);
    ASSERT_TRUE(net.serf(0).FireEvent("deploy", "", false, net.now).ok());
    ASSERT_TRUE(net.serf(0).StartQuery({.name = "load"}, net.now).ok());
    net.Run(absl::Minutes(3));
    EXPECT_EQ(net.Status(0, "web"), MemberStatus::kFailed);
    EXPECT_EQ(net.serf(0).counters().flaps, 0u);
    EXPECT_THAT(MemberNames(net.serf(0)), ElementsAre("old", "web"));
    EXPECT_THAT(net.Said(2), ElementsAre("join new", "join web"));
    EXPECT_EQ(net.serf(1).swim().counters().refuted, 0u);
    EXPECT_EQ(net.serf(1).counters().events_received + net.serf(1).counters().queries_received, 0u);
  }
}

TEST(Serf, MembersWithAndWithoutEnvelopesShareAPool) {
  Net net(0);
  net.Add(CurrentPharos("a"));
  net.Join(net.Add(OlderPharos("b")), 0);
  net.Join(net.Add(CurrentPharos("c")), 1);
  const size_t hidden = net.Add(OlderPharos("d"));
  net.node(hidden).is_behind_nat = true;
  net.Join(hidden, 1);
  // An upgrade and a downgrade.
  for (const SerfOptions& next : {CurrentPharos("b"), OlderPharos("b")}) {
    net.Run(absl::Seconds(20));
    net.Replace(1, next);
    net.Join(1, hidden);
  }
  net.Run(absl::Seconds(20));
  ASSERT_TRUE(net.serf(hidden).FireEvent("deploy", "", false, net.now).ok());
  net.Run(absl::Seconds(1));
  for (size_t i = 0; i < 4; ++i) {
    EXPECT_EQ(net.serf(i).alive_count(), 4u) << i;
    EXPECT_EQ(net.serf(i).counters().failures, 0u) << i;
    EXPECT_EQ(net.serf(i).counters().events_received, 1u) << i;
  }
}

TEST(Serf, AnEmptyNodeAtItsOldAddressRejoinsOlderMembers) {
  Net net(0);
  net.Add(OlderPharos("a"));
  net.Join(net.Add(OlderPharos("b")), 0);
  net.Run(absl::Seconds(3));
  net.Replace(1, CurrentPharos("b"));
  net.Run(absl::Seconds(20));
  EXPECT_EQ(net.Status(1, "a"), MemberStatus::kAlive);
  EXPECT_EQ(net.serf(0).counters().failures, 0u);
}

TEST(Serf, AMemberIsToldToHaveMovedByAPushPullInItsName) {
  Net net(0);
  net.Add(CurrentPharos("a"));
  net.Join(net.Add(CurrentPharos("web")), 0);
  net.Kill(1);
  const NodeState moved{.name = "web",
                        .address = PackAddress(Net::AddressOf(1).ip),
                        .port = Net::AddressOf(1).port,
                        .meta = PackTags({{"role", "moved"}, {"segment", "pharos"}}),
                        .incarnation = 2,
                        .versions = Versions().Pack()};
  ASSERT_TRUE(
      net.serf(0).ReceiveStream(AsOctets(EncodePushPull({.nodes = {moved}})), net.now).ok());
  EXPECT_EQ(net.serf(0).members().at("web").Tag("role"), "moved");
}

TEST(Serf, AnIdIsOneNode) {
  Net net(0);
  net.Add({.name = "first", .tags = {{"id", "x"}}});
  net.Add({.name = "second", .tags = {{"id", "x"}}});
  net.Join(1, 0);
  net.Run(absl::Seconds(1));
  EXPECT_EQ(net.serf(0).members().size(), 2u) << "a copied disk; both are told";
  for (const size_t node : {size_t{0}, size_t{1}}) {
    EXPECT_THAT(net.node(node).notes,
                testing::Contains(testing::AllOf(testing::HasSubstr("Two nodes have the same ID"),
                                                 testing::HasSubstr("10.0.0.0"),
                                                 testing::HasSubstr("10.0.0.1"))));
  }
  // The same node at another address replaces what is known of it.
  net.Add({.name = "third", .tags = {{"id", "y"}}});
  net.Join(2, 0);
  net.Run(absl::Seconds(1));
  net.Kill(2);
  net.Add({.name = "third", .tags = {{"id", "y"}}});
  net.Join(3, 0);
  net.Run(absl::Seconds(2));
  EXPECT_EQ(net.serf(0).members().at("third").address, Net::AddressOf(3));
}

TEST(Serf, ARebuiltNodeAtANewAddressGetsItsNameOnceTheOldOneHasFailed) {
  Net net(3);
  net.Kill(2);
  const size_t rebuilt = net.Add({.name = "n2"});
  net.Join(rebuilt, 0);
  const auto is_replaced = [&net] {
    const Member& member = net.serf(0).members().at("n2");
    return member.status == MemberStatus::kFailed || member.address != Net::AddressOf(2);
  };
  for (int i = 0; i < 300 && !is_replaced(); ++i) net.Run(absl::Milliseconds(100));
  net.Run(absl::Seconds(2));
  for (const size_t node : {size_t{0}, size_t{1}, rebuilt}) {
    EXPECT_EQ(net.serf(node).members().at("n2").address, Net::AddressOf(rebuilt));
    EXPECT_EQ(net.serf(node).members().at("n2").status, MemberStatus::kAlive);
    EXPECT_THAT(net.serf(node).NameConflicts(net.now), IsEmpty());
  }
}

TEST(Serf, KnowsBothHoldersOfANameWhileBothRun) {
  Net net(3);
  const size_t clone = net.Add({.name = "n2"});
  net.Join(clone, 0);
  for (const absl::Duration later : {absl::Seconds(3), absl::Minutes(5)}) {
    net.Run(later);
    EXPECT_THAT(net.serf(2).NameConflicts(net.now),
                ElementsAre(testing::Pair("n2", Net::AddressOf(clone))));
    EXPECT_EQ(net.serf(0).members().at("n2").address, Net::AddressOf(2));
  }
  net.Kill(clone);
  net.Run(absl::Seconds(91));
  EXPECT_THAT(net.serf(2).NameConflicts(net.now), IsEmpty());
}

TEST(Serf, AChangeOfKeysWaitsForASlowDisk) {
  Net net(1);
  Keyring keyring({kKeyA});
  SerfOptions::KeysSaved saved;
  const size_t slow = net.Add(
      {.keyring = &keyring, .save_keys = [&saved](const Keyring&, SerfOptions::KeysSaved then) {
         saved = std::move(then);
       }});
  std::optional<KeyOutcome> outcome;
  net.serf(slow).StartKeyOperation(
      KeyOperation::kInstall, kKeyB, 0, [&outcome](const KeyOutcome& keys) { outcome = keys; },
      net.now);
  net.Flush(slow);
  net.Run(absl::Seconds(5));
  EXPECT_FALSE(outcome.has_value());
  saved(absl::OkStatus(), net.now);
  net.Flush(slow);
  net.Run(absl::Seconds(1));
  EXPECT_TRUE(outcome.value_or(KeyOutcome{.nodes = 1}).status().ok());
}

TEST(Serf, ACopyOfALivingNodeTakesNothingFromIt) {
  Net net(2);
  net.Add({.name = "app", .tags = {{"id", "x"}}});
  net.Join(2, 0);
  net.Run(absl::Seconds(1));
  const size_t copy = net.Add({.name = "app", .tags = {{"id", "x"}}});
  net.Join(copy, 0);
  net.Run(absl::Seconds(90));
  EXPECT_EQ(net.serf(0).members().at("app").address, Net::AddressOf(2));
  for (const size_t node : {size_t{2}, copy}) {
    EXPECT_THAT(net.node(node).notes,
                testing::Contains(testing::AllOf(testing::HasSubstr("Two nodes have the same name"),
                                                 testing::HasSubstr("10.0.0.2"),
                                                 testing::HasSubstr("10.0.0.3"))));
  }
  // Nor when it leaves.
  net.Said(0);
  net.serf(copy).Leave(net.now);
  net.Flush(copy);
  net.Run(absl::Seconds(10));
  EXPECT_THAT(net.Said(0), IsEmpty());
  // Once that one is gone the name is its own.
  net.Kill(2);
  const size_t other = net.Add({.name = "app", .tags = {{"id", "x"}}});
  net.Join(other, 0);
  net.Run(absl::Seconds(2));
  EXPECT_EQ(net.serf(0).members().at("app").address, Net::AddressOf(other));
}

TEST(Serf, CoordinatesAreLearntFromProbes) {
  Net net(3);
  net.Run(absl::Seconds(10));
  EXPECT_THAT(net.serf(0).member_coordinates(), SizeIs(2));
  net.Kill(2);
  net.Run(absl::Seconds(20));
  net.serf(0).ForceLeave("n2", true, net.now);
  EXPECT_THAT(net.serf(0).member_coordinates(), SizeIs(1));
}

TEST(Serf, BoundsWhatIsSaidOfStrangers) {
  Net net(1);
  for (size_t i = 0; i < Serf::kIntentsMax + 5; ++i) {
    std::string message(1, static_cast<char>(MessageType::kUser));
    message += EncodeMessage(SerfType::kJoinIntent,
                             JoinIntent{.time = 1, .node = absl::StrFormat("x%d", i)});
    net.serf(0).Receive(Net::AddressOf(9), AsOctets(message), net.now);
  }
  EXPECT_EQ(net.serf(0).counters().intents_buffered_dropped, 5u);
}

TEST(LamportClock, IsNotDrivenToItsEnd) {
  LamportClock clock;
  clock.Witness(~LamportTime{0});
  EXPECT_EQ(clock.time(), 1u);
  clock.Witness(7);
  EXPECT_EQ(clock.time(), 8u);
}

TEST(EventBuffer, KnowsWhatItSaw) {
  EventBuffer buffer;
  EXPECT_TRUE(buffer.Add({.time = 5, .name = "a", .payload = "x"}, 6));
  EXPECT_FALSE(buffer.Add({.time = 5, .name = "a", .payload = "x"}, 6));
  EXPECT_TRUE(buffer.Add({.time = 5, .name = "a", .payload = "y"}, 6));
  EXPECT_FALSE(buffer.Add({.time = 5, .name = "b", .payload = ""}, 6 + kRecentTimes)) << "too old";
  EXPECT_TRUE(buffer.Add({.time = 5 + kRecentTimes, .name = "b", .payload = ""}, 6));
  EXPECT_FALSE(buffer.Add({.time = 5, .name = "c", .payload = ""}, 6)) << "its slot is taken";
  EXPECT_THAT(buffer.Slots(), SizeIs(1));
}

}  // namespace
}  // namespace pharos::gossip
