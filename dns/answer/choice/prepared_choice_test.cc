#include "dns/answer/choice/prepared_choice.h"

#include <gmock/gmock.h>

#include <string>
#include <vector>

#include "absl/strings/str_format.h"
#include "dns/testing/answer_test_world.h"

namespace pharos::dns {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

class PreparedChoiceTest : public AnswerTest {
 protected:
  // Only the newest snapshot is kept, as in the agent.
  void Change(const std::string& command) {
    LoadText("commands {" + command + "}");
    snapshots_.erase(snapshots_.begin(), snapshots_.end() - 1);
  }
  // An instance of `db` with the address 10.5.0.<number> and the checks `up` and `disk`.
  void SetInstance(int number, const std::string& tag, bool up = true, bool disk = true) {
    const auto status = [](bool passing) { return passing ? "PASSING" : "CRITICAL"; };
    Change(absl::StrFormat(R"(register {
        node { name: "db-%d" address: "10.5.0.%d" }
        services { name: "db" tags: "%s" }
        checks { id: "up" service_id: "db" status: HEALTH_STATUS_%s }
        checks { id: "disk" service_id: "db" status: HEALTH_STATUS_%s } })",
                           number, number, tag, status(up), status(disk)));
  }
  void SetQuery(const std::string& fields, bool create = true) {
    Change(absl::StrFormat(R"(set_prepared_query { create: %s query { id: "1" %s } })",
                           create ? "true" : "false", fields));
  }
  // The addresses that the name has with the cache, which must be those that it has without.
  std::vector<std::string> Addresses(const std::string& name) {
    scratch_.prepared_choices = nullptr;
    const Judged uncached = Ask(name + ".query.consul.", RrType::kA);
    scratch_.prepared_choices = &cache_;
    for (int i = 0; i < 2; ++i) {
      const Judged cached = Ask(name + ".query.consul.", RrType::kA);
      EXPECT_EQ(cached.Status(), uncached.Status());
      EXPECT_EQ(cached.answer, uncached.answer);
    }
    std::vector<std::string> addresses;
    addresses.reserve(uncached.answer.size());
    for (const std::string& record : uncached.answer) {
      addresses.push_back(record.substr(record.rfind(' ') + 1));
    }
    return addresses;
  }

  Counter bytes_;
  PreparedChoiceCache cache_{bytes_, 16'384};
};

TEST_F(PreparedChoiceTest, FollowsChangesOfTheServiceAndOfTheQuery) {
  SetInstance(1, "primary");
  SetInstance(2, "replica");
  SetQuery(R"(name: "q" service { service: "db" tags: "primary" })");
  EXPECT_THAT(Addresses("q"), ElementsAre("10.5.0.1"));
  SetInstance(1, "primary", false);
  EXPECT_THAT(Addresses("q"), IsEmpty());
  SetInstance(2, "primary");
  EXPECT_THAT(Addresses("q"), ElementsAre("10.5.0.2"));
  SetInstance(3, "replica");
  SetQuery(R"(name: "q" service { service: "db" tags: "!primary" })", false);
  EXPECT_THAT(Addresses("q"), ElementsAre("10.5.0.3"));
  Change(R"(register { node { name: "db-3" address: "10.5.9.3" } })");
  EXPECT_THAT(Addresses("q"), ElementsAre("10.5.9.3"));
  Change(R"(delete_prepared_query { id: "1" })");
  EXPECT_THAT(Addresses("q"), IsEmpty());
  EXPECT_EQ(bytes_.value(), 0u);
}

TEST_F(PreparedChoiceTest, SeesACheckChangeThatLeavesTheInstanceCritical) {
  SetInstance(1, "primary", true, false);
  SetQuery(R"(name: "q" service { service: "db" ignore_check_ids: "disk" })");
  EXPECT_THAT(Addresses("q"), ElementsAre("10.5.0.1"));
  SetInstance(1, "primary", false, false);
  EXPECT_THAT(Addresses("q"), IsEmpty());
}

TEST_F(PreparedChoiceTest, DoesNotFilterAgainWhenAnotherServiceChanges) {
  SetInstance(1, "primary");
  SetQuery(R"(name: "q" service { service: "db" tags: "primary" })");
  const auto chosen = cache_.Find(*snapshots_.back(), "q")->chosen;
  ASSERT_NE(chosen, nullptr);
  Change(R"(register { node { name: "other" address: "10.6.0.1" } services { name: "other" } })");
  EXPECT_EQ(cache_.Find(*snapshots_.back(), "q")->chosen, chosen);
  EXPECT_THAT(Addresses("q"), ElementsAre("10.5.0.1"));
}

TEST_F(PreparedChoiceTest, KeepsToItsLimitWhateverNamesATemplateIsAskedFor) {
  SetInstance(1, "t7");
  SetQuery(R"(name: "db-" template { type: "name_prefix_match" }
              service { service: "db" tags: "${name.suffix}" })");
  for (int i = 0; i < 200; ++i) {
    EXPECT_EQ(Addresses(absl::StrFormat("db-t%d", i)).size(), i == 7 ? 1u : 0u);
    EXPECT_GT(bytes_.value(), 0u);
    EXPECT_LE(bytes_.value(), 16'384u);
  }
}

}  // namespace
}  // namespace pharos::dns
