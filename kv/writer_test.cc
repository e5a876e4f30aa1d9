#include "kv/writer.h"

#include <gmock/gmock.h>
#include <google/protobuf/text_format.h>

#include <ctime>
#include <map>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "base/random.h"
#include "kv/image.h"

namespace pharos::kv {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

const std::string kFirst(36, 'a'), kSecond(36, 'b');

// $1 and $2 stand for the IDs of two sessions.
template <typename Message>
Message Parse(const std::string& text) {
  Message message;
  EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(
      absl::StrReplaceAll(text, {{"$1", '"' + kFirst + '"'}, {"$2", '"' + kSecond + '"'}}),
      &message))
      << text;
  return message;
}

class WriterTest : public testing::Test {
 protected:
  WriterTest() {
    Change(R"(register { node { name: "N" address: "10.0.0.1" }
                         checks { id: "c" status: HEALTH_STATUS_PASSING } })");
    Apply(R"(create_session { id: $1 node: "n" node_checks: "c" lock_delay_ns: 2000000000 })");
    Apply(R"(create_session { id: $2 node: "n" deletes_keys: true })");
  }

  void Change(const std::string& text) {
    const auto command = Parse<catalog::v1::Command>(text);
    ASSERT_TRUE(catalog_.Apply(++index_, command).ok());
    writer_.OnCatalogChanged(command, {index_, catalog_, catalog_changes_});
  }
  // Returns the errors.
  std::vector<std::string> Apply(const std::string& text) {
    const auto request = Parse<v1::Request>(text);
    EXPECT_TRUE(IsKnown(request));
    Records records(sees_, &room_);
    result_ = writer_.Apply(request, {++index_, catalog_, catalog_changes_}, &records);
    is_too_large_ = records.is_too_large();
    writer_.FinishEntry({index_, catalog_, catalog_changes_});
    std::vector<std::string> errors;
    for (const auto& error : result_.errors()) errors.push_back(error.what());
    return errors;
  }
  std::vector<std::string> Txn(std::initializer_list<std::string> operations) {
    std::string text = "transaction { returns_records: true ";
    for (const std::string& each : operations)
      absl::StrAppend(&text, "operations { verb: VERB_", each, "}");
    return Apply(text + "}");
  }
  void Put(const std::string& key, const std::string& value = "v") {
    EXPECT_THAT(Txn({absl::StrCat("SET key: '", key, "' value: '", value, "'")}), IsEmpty());
  }
  Entry::Fields Get(const std::string& key) const {
    const Entry* const entry = store().keys.Find(key);
    return entry == nullptr ? Entry::Fields{} : entry->fields();
  }
  static std::string ImageOf(const Store& store) {
    std::string all;
    WriteImage(store, "", [&all](const std::string& chunk) { all += chunk; });
    return all;
  }
  Store ThroughImage() const {
    ImageReader reader;
    WriteImage(store(), "",
               [&reader](const std::string& chunk) { ASSERT_TRUE(reader.Add(chunk).ok()); });
    return *reader.Finish();
  }
  const Store& store() const { return writer_.store(); }

  registry::Catalog catalog_{"dc1"};
  std::vector<catalog::v1::Command> catalog_changes_;
  uint64_t index_ = 0;
  Writer writer_;
  Records::Sees sees_;
  Records::Room room_;
  v1::Result result_;
  bool is_too_large_ = false;
};

TEST_F(WriterTest, CopiesOnlyWhatTheReaderSees) {
  Put("hidden", std::string(100'000, 'x'));
  sees_ = [](acl::Resource, std::string_view name) { return name == "open"; };
  room_ = {};
  EXPECT_THAT(Txn({"SET key: 'open' value: 'v'", "GET key: 'hidden'", "GET_OR_EMPTY key: 'none'",
                   "GET_TREE", "GET target: TARGET_NODE record { node { name: 'n' } }"}),
              IsEmpty());
  ASSERT_EQ(result_.records_size(), 2);
  EXPECT_EQ(result_.records(1).entry().value(), "v");
  EXPECT_LT(room_.used_bytes, 1000U);
}

TEST_F(WriterTest, StopsCopyingWithoutRoomAndStillWrites) {
  Put("large", std::string(100'000, 'x'));
  room_ = {.used_bytes = 0, .max_bytes = 150'000};
  EXPECT_THAT(Txn({"GET_TREE", "GET_TREE", "SET key: 'new' value: 'v'"}), IsEmpty());
  EXPECT_TRUE(is_too_large_);
  EXPECT_LE(room_.used_bytes, room_.max_bytes);
  EXPECT_EQ(Get("new").value, "v");
  room_.max_bytes = 0;
  EXPECT_THAT(Txn({"GET key: 'new'"}), IsEmpty());
  EXPECT_EQ(result_.records_size(), 1) << "a small result needs no room";
}

TEST_F(WriterTest, ARaisedIndexNeverFalls) {
  Apply("raise_index: 1000");
  Put("a");
  EXPECT_EQ(Get("a").modify_index, 1001U);
  Apply("raise_index: 500");
  Put("b");
  EXPECT_EQ(Get("b").modify_index, 1003U);
}

TEST_F(WriterTest, ASessionSetsItsChecksAndTakesOtherSessionsWithIt) {
  Change(R"(register { node { name: "N" address: "10.0.0.1" }
                       checks { id: "s" type: "session" status: HEALTH_STATUS_CRITICAL
                                definition: '{"SessionName":"job"}' } })");
  const auto status = [this] { return (*catalog_.head().FindNode("n")->FindCheck("s"))->status; };
  const std::string owner(36, 'c'), dependent(36, 'd');
  const auto create = [this](const std::string& id, const char* more) {
    return Apply(
        absl::StrCat("create_session { id: '", id, "' node: 'n' node_checks: 's' ", more, "}"));
  };
  EXPECT_THAT(create(dependent, ""), ElementsAre("Check 's' is in critical state"));
  EXPECT_THAT(create(owner, "name: 'job' updates_checks: true"), IsEmpty());
  EXPECT_EQ(status(), registry::Health::kPassing);
  EXPECT_THAT(create(dependent, ""), IsEmpty());
  Apply(absl::StrCat("end_sessions { ids: '", owner, "' }"));
  EXPECT_EQ(status(), registry::Health::kCritical);
  EXPECT_EQ(store().FindSession(dependent), nullptr);
  EXPECT_EQ(catalog_changes_.size(), 2U);
}

TEST_F(WriterTest, AWriteThatChangesNothingKeepsTheIndex) {
  Put("a");
  const uint64_t written = index_;
  writer_.TakeChanges();
  Put("a");
  EXPECT_EQ(Get("a").modify_index, written);
  EXPECT_FALSE(writer_.has_changes());
  EXPECT_THAT(Txn({"CAS key: 'a'"}), ElementsAre("failed to set key \"a\", index is stale"));
  EXPECT_THAT(Txn({absl::StrCat("CAS key: 'a' flags: 3 index: ", written)}), IsEmpty());
  EXPECT_EQ(std::pair(Get("a").create_index, Get("a").modify_index), std::pair(written, index_));
}

TEST_F(WriterTest, ALockHasOneHolderAndADelayAfterItsSessionEnds) {
  EXPECT_THAT(Txn({"LOCK key: 'l' session: $1"}), IsEmpty());
  EXPECT_THAT(Txn({"LOCK key: 'l' session: $2"}),
              ElementsAre("failed to lock key \"l\", lock is already held"));
  Change(R"(register { node { name: "n" } skip_node_update: true
                       checks { id: "c" status: HEALTH_STATUS_WARNING } })");
  EXPECT_EQ(Get("l").session, kFirst);
  Change(R"(register { node { name: "n" } skip_node_update: true checks { id: "c" } })");
  EXPECT_EQ(store().FindSession(kFirst), nullptr);
  EXPECT_EQ(std::pair(Get("l").session.size(), Get("l").modify_index), std::pair(0UL, index_));
  EXPECT_THAT(writer_.TakeTimerEvents().lock_delays, ElementsAre(testing::Pair(kFirst, 2000)));
  writer_.Replace(ThroughImage());
  EXPECT_THAT(Txn({"LOCK key: 'l' session: $2"}),
              ElementsAre("failed to lock key \"l\" due to lock delay"));
  Apply("upkeep { ended_lock_delays: $1 }");
  EXPECT_THAT(Txn({"LOCK key: 'l' session: $2"}), IsEmpty());
  EXPECT_EQ(Get("l").lock_index, 2U);
  Change(R"(deregister { node: "n" })");
  EXPECT_EQ(store().keys.size() + store().locks.size() + store().session_bytes, 0U);
}

TEST_F(WriterTest, ATransactionThatFailsChangesNothing) {
  Txn({"LOCK key: 'a/l' session: $1"});
  const std::string before = ImageOf(store());
  const std::string node = "target: TARGET_NODE record { node { name: 'm' address: '10.0.0.2' } }";
  EXPECT_THAT(Txn({"DELETE_TREE key: 'a'", "SET " + node, "GET " + node, "GET key: 'a/l'",
                   "CHECK_NOT_EXISTS key: 'a/l'"}),
              ElementsAre("key \"a/l\" doesn't exist"));
  EXPECT_EQ(ImageOf(store()), before);
  EXPECT_EQ(catalog_.head().FindNode("m"), nullptr);
  EXPECT_THAT(catalog_changes_, IsEmpty());
  EXPECT_THAT(Txn({"SET " + node,
                   "DELETE target: TARGET_CHECK record { node { name: 'n' } "
                   "checks { id: 'c' } }"}),
              IsEmpty());
  EXPECT_EQ(catalog_changes_.size(), 2U);
  EXPECT_EQ(Get("a/l").session, "") << "its session depended on the check";
}

// As during a replay of the log, when nothing is published.
TEST_F(WriterTest, ATransactionDoesNotCopyUnpublishedChanges) {
  for (int i = 0; i < 2000; ++i) {
    Change(absl::StrCat("register { node { name: 'n", i,
                        "' address: '10.0.0.1' } services { name: 's", i, "' } }"));
  }
  const auto cpu_time = [this] {
    const std::clock_t start = std::clock();
    for (int i = 0; i < 100; ++i) {
      EXPECT_THAT(
          Txn({"SET target: TARGET_NODE record { node { name: 'm' address: '10.0.0.2' } }"}),
          IsEmpty());
    }
    return std::clock() - start;
  };
  const std::clock_t unpublished = cpu_time();
  catalog_.MakeSnapshot();
  catalog_.MakeSnapshot();  // Empties the list of published changes, too.
  EXPECT_LT(unpublished, 5 * cpu_time() + CLOCKS_PER_SEC / 20);
}

TEST_F(WriterTest, ADeleteWithoutAnIdLeavesTheNode) {
  EXPECT_EQ(Txn({"DELETE target: TARGET_SERVICE record { node { name: 'n' } services {} }"}).size(),
            1U);
  EXPECT_NE(catalog_.head().FindNode("n"), nullptr);
}

TEST_F(WriterTest, AnEndedSessionTakesItsQueries) {
  Change(
      R"(set_prepared_query { create: true query { id: "1" session: $2 service { service: "s" } } })");
  Apply("end_sessions { ids: $1 }");
  EXPECT_EQ(catalog_.head().query_count(), 1U);
  Apply("end_sessions { ids: $2 ids: $2 }");
  EXPECT_EQ(catalog_.head().query_count(), 0U);
  EXPECT_EQ(catalog_changes_.size(), 1U);
}

TEST_F(WriterTest, TheIndexOfAPrefixGrowsWithEveryChangeBelowIt) {
  Random random(3);
  const auto name = [&random](size_t length) {
    std::string text;
    while (text.size() < length) text += "ab/"[random.Below(3)];
    return text;
  };
  std::map<std::string, std::string> model;
  const auto below = [&model](const std::string& prefix) {
    return std::map(model.lower_bound(prefix), model.lower_bound(prefix + "~"));
  };
  for (int i = 0; i < 3000; ++i) {
    const std::string prefix = name(random.Below(4)), key = name(1 + random.Below(5));
    const auto before = below(prefix);
    const uint64_t index = store().PrefixIndex(prefix);
    if (const uint32_t choice = random.Below(40); choice == 0) {
      Txn({"DELETE_TREE key: '" + key + "'"});
      std::erase_if(model, [&key](const auto& each) { return each.first.starts_with(key); });
    } else if (choice < 10) {
      Txn({"DELETE key: '" + key + "'"});
      model.erase(key);
    } else {
      Put(key, model[key] = std::to_string(i));
    }
    ASSERT_GE(store().PrefixIndex(prefix), index + (below(prefix) == before ? 0 : 1)) << i;
    ASSERT_EQ(store().keys.WithPrefix(prefix).size(), below(prefix).size());
  }
  size_t bytes = 0;
  for (const auto& [key, value] : model) bytes += key.size() + value.size();
  EXPECT_EQ(store().keys.bytes(), bytes);
  EXPECT_EQ(ImageOf(ThroughImage()), ImageOf(store()));
  EXPECT_EQ(LargestPrefixes(store(), 1).at(0).keys,
            std::max({below("/").size(), below("a/").size(), below("b/").size()}));
  Apply(absl::StrCat("upkeep { reap_index: ", index_, "}"));
  EXPECT_EQ(store().tombstones.size() + store().tree_tombstones.size(), 0U);
  EXPECT_TRUE(writer_.FreeGarbage());
  EXPECT_FALSE(writer_.FreeGarbage());
}

TEST_F(WriterTest, IndexesGrowAfterARestoreFromALongerLog) {
  index_ = 1000;
  Put("a");
  Store backup = ThroughImage();
  writer_ = Writer();
  writer_.Restore(std::move(backup), index_ = 5);
  EXPECT_EQ(Get("a").modify_index, 1001U);
  EXPECT_EQ(store().keys_index, 1001U);
  Put("a", "new");
  EXPECT_EQ(Get("a").modify_index, 1003U);
  writer_.Restore({}, ++index_);
  EXPECT_EQ(store().restore_index, 1004U);
  Put("a");
  EXPECT_EQ(Get("a").modify_index, 1005U);
}

TEST_F(WriterTest, InternalEntriesAreApartFromKeys) {
  EXPECT_THAT(Apply("set_internal { key: 'a' value: 'secret' }"), IsEmpty());
  const uint64_t written = index_;
  EXPECT_THAT(Apply("set_internal { key: 'a' value: 'late' }"), testing::SizeIs(1));
  EXPECT_THAT(Txn({"GET_TREE key: ''", "DELETE_TREE key: ''"}), IsEmpty());
  EXPECT_THAT(result_.records(), IsEmpty());
  ASSERT_EQ(ThroughImage().internal.size(), 1);
  EXPECT_EQ(ThroughImage().internal[0].value(), "secret");
  writer_.Restore({}, ++index_);
  EXPECT_EQ(store().internal.size(), 1) << "a backup without any leaves them";
  EXPECT_THAT(Apply(absl::StrCat("set_internal { key: 'a' index: ", written, " }")), IsEmpty());
  EXPECT_EQ(store().internal.size(), 0);
}

TEST(SharedIndex, AKeyWhoseIndexWasReturnedIsNotWrittenAgain) {
  const auto set = [](const std::string& key, const std::string& more = "") {
    return Parse<v1::Request>("transaction { operations { verb: VERB_SET key: '" + key + "' } " +
                              more + "}");
  };
  SharedIndex entry;
  EXPECT_TRUE(entry.Add(set("a")));
  EXPECT_TRUE(entry.Add(set("a", "returns_records: true")));
  EXPECT_TRUE(entry.Add(set("b", "returns_records: true")));
  EXPECT_FALSE(entry.Add(set("a")));
  EXPECT_FALSE(entry.Add(Parse<v1::Request>("end_sessions { ids: $1 }")));
}

TEST_F(WriterTest, AChangedCheckConcernsOnlyItsOwnSessions) {
  Change(R"(register { node { name: "N" address: "10.0.0.1" }
                       checks { id: "other" status: HEALTH_STATUS_CRITICAL } })");
  NodeSessions sessions;
  for (const auto& session : store().sessions) sessions.Add(session->definition);
  EXPECT_THAT(sessions.FindAtRisk(catalog_.head().FindNode("n")), IsEmpty());
  EXPECT_THAT(sessions.FindAtRisk(nullptr), ElementsAre(kFirst, kSecond));
  const Store before = store();  // It keeps the sessions that are borrowed.
  Change(R"(register { node { name: "N" address: "10.0.0.1" }
                       checks { id: "C" status: HEALTH_STATUS_CRITICAL } })");
  EXPECT_THAT(sessions.FindAtRisk(catalog_.head().FindNode("n")), ElementsAre(kFirst));
  EXPECT_EQ(store().FindSession(kFirst), nullptr);
  EXPECT_NE(store().FindSession(kSecond), nullptr);
  EXPECT_EQ(before.session_checks, 1U);
  EXPECT_EQ(store().session_checks, 0U);
}

}  // namespace
}  // namespace pharos::kv
