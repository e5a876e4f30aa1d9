#include "cluster/raft/state_limit.h"

#include <gmock/gmock.h>
#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include "cluster/catalog/state_limit_watch.h"
#include "cluster/raft/state/state_full.h"

namespace pharos::cluster {
namespace {

class StateLimitTest : public testing::Test {
 protected:
  static constexpr char kWeb[] = R"(commands { register {
      node { name: "a" address: "10.0.0.1" meta { key: "k" value: "v" } }
      services { name: "web" tags: "x" meta { key: "k" value: "v" } }
      checks { id: "c" name: "c" service_id: "web" } } })";
  static constexpr char kNewKey[] =
      R"(requests { transaction { operations { verb: VERB_SET key: "new" } } })";

  static log::v1::Entry Parse(const std::string& text) {
    log::v1::Entry entry;
    EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &entry)) << text;
    return entry;
  }
  // Returns the size afterwards.
  uint64_t Apply(const std::string& text) {
    EXPECT_TRUE(machine_.Apply(++index_, Parse(text)).ok());
    machine_.Publish();
    limit_.Measure(index_, index_);
    return limit_.bytes();
  }
  absl::Status Admit(const std::string& text) {
    log::v1::Entry entry = Parse(text);
    catalog::v1::Command none;
    return entry.requests().empty()
               ? limit_.Admit(*entry.mutable_commands(0), nullptr, index_, index_)
               : limit_.Admit(none, entry.mutable_requests(0), index_, index_);
  }

  StateMachine machine_{"dc1"};
  StateLimit limit_{machine_};
  uint64_t index_ = 1;
};

TEST_F(StateLimitTest, RefusesOnlyGrowthWhenFull) {
  Apply(kWeb);
  Apply(R"(requests { transaction { operations { verb: VERB_SET key: "k" value: "12" } } })");
  limit_.SetOwn({1});
  const std::string large(2 * kFreeUpdateBytes, 'x');
  const auto on_node = [](const std::string& text) {
    return R"(commands { register { node { name: "A" } )" + text + " } }";
  };
  const auto operation = [](const std::string& text) {
    return "requests { transaction { operations { " + text + " } } }";
  };
  const struct {
    const char* shows;
    std::string entry;
    bool is_admitted;
  } kRows[] = {
      {"the same registration", kWeb, true},
      {"a health change", on_node(R"(checks { id: "c" output: "a longer output" })"), true},
      {"maintenance", on_node(R"(checks { id: "_service_maintenance:web" })"), true},
      {"maintenance of no service", on_node(R"(checks { id: "_service_maintenance:x" })"), false},
      {"a failed node", on_node(R"(checks { id: "serfHealth" })"), true},
      {"a new address", on_node(R"(services { name: "web" address: "10.100.100.100" })"), true},
      {"a deregistration", R"(commands { deregister { node: "a" } })", true},
      {"a far larger check", on_node(R"(checks { id: "c" notes: ")" + large + "\" }"), false},
      {"a health change with a large output",
       on_node(R"(checks { id: "c" status: HEALTH_STATUS_WARNING output: ")" + large + "\" }"),
       true},
      {"a far larger node",
       R"(commands { register { node { name: "a" meta { key: "k" value: ")" + large + "\" } } } }",
       false},
      {"a new node", R"(commands { register { node { name: "b" } } })", false},
      {"a new service", on_node(R"(services { name: "db" })"), false},
      {"a new check", on_node(R"(checks { id: "d" })"), false},
      {"a batch", "commands { batch { " + on_node(R"(checks { id: "d" })") + " } }", false},
      {"a new token", "commands { acl { set_token { create: true } } }", false},
      {"a changed policy", "commands { acl { set_policy { } } }", true},
      {"a new query", "commands { set_prepared_query { create: true } }", false},
      {"a new key", kNewKey, false},
      {"a longer value", operation(R"(verb: VERB_SET key: "k" value: "123")"), false},
      {"a lock", operation(R"(verb: VERB_LOCK key: "k" value: "34" session: "s")"), true},
      {"a delete", operation(R"(verb: VERB_DELETE_TREE key: "")"), true},
      {"a node in a transaction",
       operation(R"(verb: VERB_SET target: TARGET_NODE record { node { name: "b" } })"), false},
      {"a new session", "requests { create_session { } }", false},
      {"the end of a session", R"(requests { end_sessions { ids: "s" } })", true},
  };
  for (const auto& row : kRows) {
    EXPECT_EQ(Admit(row.entry).code(),
              row.is_admitted ? absl::StatusCode::kOk : absl::StatusCode::kResourceExhausted)
        << row.shows;
  }
}

TEST_F(StateLimitTest, HealthChangesAddABoundedSizeWhenFull) {
  Apply(kWeb);
  // Returns the size of the output that is stored, or 0 if the change is refused.
  const auto change = [&](catalog::v1::HealthStatus status, size_t output_bytes) -> size_t {
    log::v1::Entry entry = Parse(
        R"(commands { register { node { name: "a" address: "10.0.0.1" } checks { id: "c" name: "c" } } })");
    catalog::v1::Command& command = *entry.mutable_commands(0);
    command.mutable_register_()->mutable_checks(0)->set_status(status);
    command.mutable_register_()->mutable_checks(0)->set_output(std::string(output_bytes, 'x'));
    if (!limit_.Admit(command, nullptr, index_, index_).ok()) return 0;
    Apply(entry.DebugString());
    return command.register_().checks(0).output().size();
  };
  limit_.SetOwn({1});
  EXPECT_EQ(change(catalog::v1::HEALTH_STATUS_WARNING, 100'000), kFreeUpdateBytes);
  EXPECT_EQ(change(catalog::v1::HEALTH_STATUS_PASSING, 100'000), kFreeUpdateBytes);
  EXPECT_EQ(change(catalog::v1::HEALTH_STATUS_PASSING, kFreeUpdateBytes + 100), 0U);
  EXPECT_EQ(change(catalog::v1::HEALTH_STATUS_PASSING, 100), 100U);
  EXPECT_EQ(limit_.refused(), 1U);
  limit_.SetOwn({1 << 20});
  EXPECT_EQ(change(catalog::v1::HEALTH_STATUS_WARNING, 100'000), 100'000U);
}

TEST_F(StateLimitTest, DeletingEverythingReturnsToTheEmptySize) {
  const uint64_t empty = Apply("");
  const uint64_t with_service = Apply(kWeb);
  EXPECT_GT(with_service, empty);
  EXPECT_GT(Apply(kNewKey), with_service);
  Apply(R"(requests { transaction { operations { verb: VERB_DELETE key: "new" } } })");
  Apply("requests { upkeep { reap_index: 100 } }");
  EXPECT_EQ(Apply(R"(commands { deregister { node: "a" } })"), empty);
}

TEST_F(StateLimitTest, CountsWritesInFlightUntilTheyAreApplied) {
  limit_.SetOwn({Apply("") + 150});
  EXPECT_TRUE(Admit(kNewKey).ok());
  EXPECT_THAT(std::string(Admit(kNewKey).message()), testing::HasSubstr("limits.state_max_bytes"));
  limit_.Measure(index_, index_);  // The first write never got into the log.
  EXPECT_TRUE(Admit(kNewKey).ok());
  EXPECT_EQ(limit_.refused(), 1U);
}

TEST_F(StateLimitTest, TheSmallestServerCountsUntilItIsRemoved) {
  std::vector<RaftServer> servers(3);
  for (size_t i = 0; i < servers.size(); ++i) servers[i].id = i + 1;
  limit_.SetOwn({300});
  limit_.OnLeaderLimit({100});
  limit_.OnFollowerLimit(2, {0});
  limit_.SetServers(servers, 1);
  EXPECT_EQ(limit_.bytes_max(), 100U) << "server 3 has not reported to this leader";
  limit_.OnFollowerLimit(3, {200});
  limit_.SetServers(servers, 1);
  EXPECT_EQ(limit_.bytes_max(), 200U);
  servers.pop_back();
  limit_.SetServers(servers, 1);
  EXPECT_EQ(limit_.bytes_max(), 300U);
}

TEST_F(StateLimitTest, ARestoreMustFitTheServerWithTheLeastMemory) {
  limit_.SetOwn({100, peer::v1::LIMIT_CAUSE_DISK, 900});
  limit_.OnFollowerLimit(2, {200, peer::v1::LIMIT_CAUSE_SETTING, 700});
  EXPECT_EQ(limit_.restore_room().bytes_max, 700U);
  limit_.OnFollowerLimit(3, {200, peer::v1::LIMIT_CAUSE_DISK, 0});
  EXPECT_EQ(limit_.restore_room().bytes_max, 700U) << "its memory is not known";
  limit_.OnFollowerLimit(3, {200, peer::v1::LIMIT_CAUSE_MEMORY, 0});
  EXPECT_EQ(limit_.restore_room().bytes_max, 300U);
}

TEST_F(StateLimitTest, OnlyLargeWritesPauseWhileAServerIsShortOfMemory) {
  const std::string large =
      R"(requests { transaction { operations { verb: VERB_SET key: "k" value: ")" +
      std::string(StateLimit::kSmallWriteBytes + 1, 'v') + "\" } } }";
  limit_.OnFollowerShortOfMemory();
  EXPECT_TRUE(absl::IsResourceExhausted(Admit(large)));
  EXPECT_FALSE(IsStateFull(Admit(large)));
  EXPECT_TRUE(Admit(kNewKey).ok());
  for (int i = 0; i < 10; ++i) limit_.Measure(index_, index_);
  EXPECT_TRUE(Admit(large).ok()) << "the follower has stopped reporting";
  limit_.SetShortOfMemory(true);
  EXPECT_FALSE(Admit(large).ok());
}

TEST_F(StateLimitTest, ADeleteMakesRoomButTombstonesCannotFillTheMemory) {
  limit_.SetOwn({Apply("") + 8'000});
  const auto change = [](const std::string& verb, int number) {
    return "requests { transaction { operations { verb: " + verb + " key: \"" +
           std::to_string(1'000 + number) + "\" } } }";
  };
  int count = 0;
  for (; Admit(change("VERB_SET", count)).ok(); ++count) Apply(change("VERB_SET", count));
  int replaced = 0;
  for (; replaced < count; ++replaced) {
    Apply(change("VERB_DELETE", replaced));
    if (!Admit(change("VERB_SET", count + replaced)).ok()) break;
    Apply(change("VERB_SET", count + replaced));
  }
  EXPECT_EQ(replaced, count / 8);
}

TEST(DefaultStateLimit, IncludesFilteredCopiesOfTheCatalog) {
  EXPECT_EQ(DefaultStateLimit(uint64_t{700} << 20, UINT64_MAX, uint64_t{100} << 20).bytes >> 20,
            281U);
}

TEST(DefaultStateLimit, FitsTheDisk) {
  EXPECT_EQ(DefaultStateLimit(uint64_t{8} << 30, uint64_t{628} << 20).bytes >> 20, 240U);
  EXPECT_EQ(DefaultStateLimit(uint64_t{8} << 30, uint64_t{628} << 20).HowToRaise(),
            "give the servers larger disks");
}

TEST(DefaultStateLimit, LeavesRoomForTheProgram) {
  EXPECT_EQ(DefaultStateLimit(uint64_t{700} << 20).bytes >> 20, 381U);
  EXPECT_EQ(DefaultStateLimit(uint64_t{32} << 20).bytes >> 20, 8U);
}

}  // namespace
}  // namespace pharos::cluster
