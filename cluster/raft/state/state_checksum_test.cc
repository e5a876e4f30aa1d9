#include "cluster/raft/state/state_checksum.h"

#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include <set>
#include <vector>

#include "cluster/raft/state/state_machine.h"

namespace pharos::cluster {
namespace {

// One of each kind of record is written, changed and deleted.
constexpr const char* kChecksumEntries[] = {
    R"(commands { register { node { name: "a" address: "10.0.0.1" meta { key: "k" value: "v" } } } })",
    R"(commands { register { node { name: "a" address: "10.0.0.1" } services { name: "web" tags: "x" }
                             checks { id: "c" name: "c" service_id: "web" } } })",
    R"(commands { register { node { name: "a" address: "10.0.0.1" } services { name: "web" port: 1 } } })",
    R"(commands { acl { set_policy { create: true
                                     policy { id: "11111111-0000-4000-8000-000000000001" name: "p" } } } })",
    R"(commands { acl { set_token { create: true token { accessor_id: "11111111-0000-4000-8000-000000000002"
                                                         secret: "11111111-0000-4000-8000-000000000003" } } } })",
    R"(requests { transaction { operations { verb: VERB_SET key: "k/1" value: "1" } } })",
    R"(requests { transaction { operations { verb: VERB_SET key: "k/2" value: "2" } } })",
    R"(requests { create_session { id: "11111111-0000-4000-8000-000000000004" node: "a" } })",
    R"(requests { transaction { operations { verb: VERB_LOCK key: "l"
                                             session: "11111111-0000-4000-8000-000000000004" } } })",
    R"(requests { transaction { operations { verb: VERB_DELETE_TREE key: "k/" } } })",
    R"(commands { acl { delete_token { id: "11111111-0000-4000-8000-000000000002" } } })",
    R"(commands { deregister { node: "a" } })",
};

TEST(StateChecksum, FollowsEveryChangeAndSurvivesASnapshot) {
  StateMachine machine("dc1");
  std::set<uint64_t> seen = {machine.Checksum()};
  uint64_t index = 1;
  for (const char* text : kChecksumEntries) {
    log::v1::Entry entry;
    ASSERT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &entry)) << text;
    ASSERT_TRUE(machine.Apply(++index, entry).ok());
    EXPECT_TRUE(seen.insert(machine.Checksum()).second) << text;
    machine.PublishKeys();
    machine.Publish();
    StateMachine restored("dc1");
    ASSERT_TRUE(restored.Restore(AsOctets(ReadAll(machine.TakeImage(1, 0)).value())).ok());
    EXPECT_EQ(restored.Checksum(), machine.Checksum()) << text;
  }
  EXPECT_EQ(machine.Checksum(), 10077741765088817462u)
      << "servers of other releases compare it: raise kChecksumVersion";
}

TEST(StateChecksum, CoversEveryFieldOfAnInstance) {
  const std::vector<const char*> fields = {
      "", R"(tagged_addresses { key: "wan" value { address: "192.0.2.1" } })",
      R"(locality { region: "r" })", "connect_native: true", "enable_tag_override: true"};
  std::set<uint64_t> seen;
  for (const char* field : fields) {
    log::v1::Entry entry;
    ASSERT_TRUE(google::protobuf::TextFormat::ParseFromString(kChecksumEntries[2], &entry));
    ASSERT_TRUE(google::protobuf::TextFormat::MergeFromString(
        field, entry.mutable_commands(0)->mutable_register_()->mutable_services(0)));
    StateMachine machine("dc1");
    ASSERT_TRUE(machine.Apply(2, entry).ok());
    EXPECT_TRUE(seen.insert(machine.Checksum()).second) << field;
  }
}

}  // namespace
}  // namespace pharos::cluster
