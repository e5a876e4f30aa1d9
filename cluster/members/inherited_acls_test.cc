#include "cluster/members/inherited_acls.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

namespace pharos::cluster {
namespace {

// "old" is a server before 0.6.0 with ACLs, and "unknown" one that has not been heard from.
peer::v1::Server ServerWithPolicy(const std::string& word) {
  peer::v1::Server server;
  server.set_name(word);
  server.set_address("ADDRESS");
  server.set_storage(word == "dev" ? peer::v1::Server::STORAGE_MEMORY
                                   : peer::v1::Server::STORAGE_DISK);
  if (word != "old" && word != "unknown") server.set_acl_policy(word == "dev" ? "off" : word);
  return server;
}

TEST(InheritedAcls, TheSettingsOfADevAgentCountOnlyWithoutServersWithDisks) {
  peer::v1::Server dev = ServerWithPolicy("dev"), other = ServerWithPolicy("off");
  const peer::v1::Server self = other;
  dev.set_acl_policy("deny");
  other.set_raft_id(2);
  EXPECT_EQ(InheritedAcls().Next(self, acl::Policy::kOff, true, {self, dev}), acl::Policy::kDeny);
  EXPECT_EQ(InheritedAcls().Next(self, acl::Policy::kOff, true, {self, dev, other}),
            acl::Policy::kOff);
}

TEST(InheritedAcls, AnOlderServerIsAskedOnceAfterEachOfItsStarts) {
  InheritedAcls acls;
  InheritedAcls::Servers servers = {ServerWithPolicy("off"), ServerWithPolicy("old")};
  MonotonicTime now;
  for (const acl::Policy policy : {acl::Policy::kDeny, acl::Policy::kAllow}) {
    servers[1].set_started_unix_ms(servers[1].started_unix_ms() + 1);
    ASSERT_EQ(acls.NextToAsk(servers, now), &servers[1]);
    acls.OnAsked(servers[1], policy);
    EXPECT_EQ(acls.NextToAsk(servers, now += absl::Minutes(1)), nullptr);
    EXPECT_EQ(acls.Next(servers[0], acl::Policy::kDeny, false, servers), policy);
  }
}

TEST(InheritedAcls, ANewServerInheritsAndAMemberKeepsItsSettings) {
  using enum acl::Policy;
  struct Row {
    const char *situation, *own;
    std::vector<std::string> others;
    bool is_joining;
    acl::Policy before, next;
  };
  const std::vector<Row> rows = {
      {"It joins without ACLs", "off", {"deny", "off"}, true, kOff, kDeny},
      {"It joins with a weaker default", "allow", {"deny"}, true, kOff, kDeny},
      {"It joins with the same settings", "deny", {"deny"}, true, kOff, kOff},
      {"It joins older servers without ACLs", "off", {"old"}, true, kOff, kDeny},
      {"It joins older servers with ACLs", "allow", {"old"}, true, kOff, kOff},
      {"It has joined", "off", {"deny", "off"}, false, kDeny, kDeny},
      {"It restarts alone", "off", {"unknown"}, false, kDeny, kDeny},
      {"It restarts, and has only gossip", "allow", {"old"}, false, kDeny, kDeny},
      {"It gets settings of its own", "deny", {"deny"}, false, kDeny, kOff},
      {"The others relax theirs", "off", {"allow", "off"}, false, kDeny, kAllow},
      {"The others turn ACLs off", "off", {"off"}, false, kDeny, kOff},
      {"The others turn ACLs on first", "off", {"deny", "deny"}, false, kOff, kOff},
      {"They do that beside a -dev agent", "dev", {"deny"}, false, kOff, kDeny},
  };
  InheritedAcls acls;
  gossip::MemberEvent event{gossip::MemberEvent::Kind::kJoin, {}};
  event.member.name = "old";
  event.member.tags = {{"server", "1"}, {"acls", "1"}};
  acls.OnMember(event);
  for (const Row& row : rows) {
    InheritedAcls::Servers servers = {ServerWithPolicy(row.own)};
    for (const std::string& word : row.others) servers.push_back(ServerWithPolicy(word));
    EXPECT_EQ(acls.Next(servers[0], row.before, row.is_joining, servers), row.next)
        << row.situation;
  }
  EXPECT_TRUE(acls.CheckAgree({ServerWithPolicy("old"), ServerWithPolicy("deny")}).ok());
  EXPECT_EQ(acls.CheckAgree({ServerWithPolicy("old"), ServerWithPolicy("dev")}).message(),
            "dev at ADDRESS lacks acl.enabled");
}

}  // namespace
}  // namespace pharos::cluster
