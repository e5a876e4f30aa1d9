#include "dns/answer/steered_answer.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "dns/answer/choice/prepared_choice.h"
#include "dns/testing/answer_test_world.h"

namespace pharos::dns {
namespace {

using ::testing::AllOf;
using ::testing::Each;
using ::testing::ElementsAre;
using ::testing::Gt;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Lt;
using ::testing::StartsWith;

// `app` has the subsets `old`, in 10.4.0.0/16, and `new`, in 10.5.0.0/16.
class SteeredAnswerTest : public AnswerTest {
 protected:
  static constexpr char kApp[] = "app.service.consul.";

  SteeredAnswerTest() {
    scratch_.prepared_choices = &choices_;
    Add("old", 0);
    Add("old", 1);
    Add("new", 0);
    Resolve("");
  }

  void Add(const std::string& subset, int number, const std::string& status = "PASSING",
           const std::string& more = "port: 80") {
    LoadText(absl::StrFormat(
        "commands { register { node { name: '%s%d' address: '10.%d.%d.%d' } services { name: 'app' "
        "tags: '%s' %s } checks { id: 'c' service_id: 'app' status: HEALTH_STATUS_%s } } }",
        subset, number, subset == "old" ? 4 : 5, number / 256, number % 256, subset, more, status));
  }
  void Entry(const std::string& text) { LoadText("commands { set_entry { " + text + " } }"); }
  void Resolve(const std::string& fields) {
    Entry(
        "resolver { name: 'app' subsets { key: 'old' value { filter: 'old in Service.Tags' } } "
        "subsets { key: 'new' value { filter: 'new in Service.Tags' } } " +
        fields + " }");
  }
  void Split(int percent) {
    Entry(
        absl::StrFormat("splitter { name: 'app' splits { weight: %d subset: 'old' } "
                        "splits { weight: %d subset: 'new' } }",
                        100 * (100 - percent), 100 * percent));
  }
  // How many of 1,000 answers have the subset `new`. None may mix the two, or be truncated.
  int CountNew(const std::string& name = kApp) {
    int count = 0;
    for (int i = 0; i < 1000; ++i) {
      const Judged judged = Ask(name, RrType::kA);
      int old = 0, fresh = 0;
      for (const std::string& record : judged.answer) {
        old += absl::StrContains(record, " 0 IN A 10.4.");
        fresh += absl::StrContains(record, " 0 IN A 10.5.");
      }
      EXPECT_NE(old > 0, fresh > 0);
      EXPECT_EQ(judged.Status(), "NOERROR QR AA RD");
      count += fresh > 0;
    }
    return count;
  }
  // The sum of the SRV weights of each subset.
  std::map<std::string, double> SrvWeights(uint16_t edns_octets) {
    std::map<std::string, double> sums;
    for (const std::string& record : Ask(kApp, RrType::kSrv, edns_octets).answer) {
      const std::vector<std::string> words = absl::StrSplit(record, ' ');
      sums[words[7].substr(0, 3)] += std::stod(words[5]);
    }
    return sums;
  }

  Counter bytes_;
  PreparedChoiceCache choices_{bytes_};
};

TEST_F(SteeredAnswerTest, ADrawnAnswerHasOneTargetAndIsNotCached) {
  config_.service_ttls = ServiceTtls({{"*", 30}});
  Split(10);
  EXPECT_THAT(CountNew(), AllOf(Gt(70), Lt(130)));
  Entry("resolver { name: 'shop' redirect { service: 'app' } }");
  EXPECT_THAT(CountNew("shop.service.consul."), AllOf(Gt(70), Lt(130)));
  LoadText(
      "commands { register { node { name: 'n' address: '10.0.0.9' } "
      "services { name: 'front' address: 'app.service.consul' } } }");
  EXPECT_THAT(CountNew("front.service.consul."), AllOf(Gt(70), Lt(130)));
  EXPECT_THAT(Ask("new.shop.service.consul.", RrType::kA).answer,
              ElementsAre("new.shop.service.consul. 30 IN A 10.5.0.0"));
}

TEST_F(SteeredAnswerTest, ALargeTargetKeepsItsShareAndSetsNoTc) {
  config_.enable_truncate = true;
  Split(10);
  CountNew();
  for (int i = 2; i < 200; ++i) Add("old", i);
  EXPECT_THAT(CountNew(), AllOf(Gt(70), Lt(130)));
  Add("new", 0, "CRITICAL");
  EXPECT_THAT(Ask(kApp, RrType::kA, 4096).answer, Each(HasSubstr(" 10.4.")));
}

TEST_F(SteeredAnswerTest, AnAnswerThatIsNotDrawnHasTheLowerTtl) {
  config_.service_ttls = ServiceTtls({{"app", 30}, {"shop", 5}, {"store", 60}});
  Resolve("default_subset: 'new'");
  Entry("resolver { name: 'shop' redirect { service: 'app' } }");
  Entry("resolver { name: 'store' redirect { service: 'app' } }");
  EXPECT_THAT(Ask("shop.service.consul.", RrType::kA).answer,
              ElementsAre("shop.service.consul. 5 IN A 10.5.0.0"));
  EXPECT_THAT(Ask("_store._tcp.service.consul.", RrType::kSrv).answer,
              ElementsAre("_store._tcp.service.consul. 30 IN SRV 1 1 80 new0.node.dc1.consul."));
}

TEST_F(SteeredAnswerTest, AFamilyThatOnlyTheCanaryHasKeepsItsShare) {
  config_.soa.minimum_s = 60;
  Add("new", 0, "PASSING", "address: 'fd00::5'");
  Split(10);
  int with_address = 0;
  for (int i = 0; i < 1000; ++i) {
    const Judged judged = Ask(kApp, RrType::kAaaa);
    with_address += static_cast<int>(judged.answer.size());
    EXPECT_THAT(judged.authority, Each(StartsWith("consul. 0 IN SOA")));
  }
  EXPECT_THAT(with_address, AllOf(Gt(70), Lt(130)));
  EXPECT_EQ(CountNew(), 0);
}

TEST_F(SteeredAnswerTest, SrvWeightsCarryTheSharesAlsoIfNotAllFit) {
  Split(10);
  EXPECT_THAT(Ask(kApp, RrType::kSrv, 1232).answer,
              ElementsAre("app.service.consul. 0 IN SRV 1 14563 80 new0.node.dc1.consul.",
                          "app.service.consul. 0 IN SRV 1 65535 80 old0.node.dc1.consul.",
                          "app.service.consul. 0 IN SRV 1 65535 80 old1.node.dc1.consul."));
  for (int i = 2; i < 100; ++i) Add("old", i);
  for (const uint16_t octets : {uint16_t{0}, uint16_t{1232}, uint16_t{16'000}}) {
    std::map<std::string, double> sums = SrvWeights(octets);
    EXPECT_NEAR(sums["new"] / (sums["new"] + sums["old"]), 0.1, 0.001) << octets;
  }
}

TEST_F(SteeredAnswerTest, AnInstanceOfTwoTargetsHasOneSrvRecord) {
  config_.enable_truncate = true;
  Entry("splitter { name: 'app' splits { weight: 7500 } splits { weight: 2500 subset: 'new' } }");
  const Judged judged = Ask(kApp, RrType::kSrv);
  EXPECT_EQ(judged.Status(), "NOERROR QR AA RD");
  EXPECT_THAT(judged.answer, ElementsAre(HasSubstr("32768 80 old0"), HasSubstr("32768 80 old1"),
                                         HasSubstr("65535 80 new0")));
}

TEST_F(SteeredAnswerTest, ATargetWithoutTheNamedPortIsEmpty) {
  Add("new", 0, "PASSING",
      "port: 80 ports { name: 'http' port: 80 is_default: true } ports { name: 'admin' port: 81 }");
  Split(10);
  EXPECT_THAT(Ask("app.service.admin.port.consul.", RrType::kSrv).answer,
              ElementsAre(HasSubstr(" 81 new0.node.dc1.consul.")));
}

TEST_F(SteeredAnswerTest, PanicAppliesOnlyWithinTheChosenTarget) {
  config_.panic_percent = 60;
  Resolve("default_subset: 'old' failover { key: 'old' value { subset: 'new' } }");
  Add("old", 0, "CRITICAL");
  EXPECT_THAT(Ask(kApp, RrType::kA).answer,
              ElementsAre(HasSubstr("10.4.0.0"), HasSubstr("10.4.0.1")));
  Add("old", 1, "CRITICAL");
  EXPECT_THAT(Ask(kApp, RrType::kA).answer, ElementsAre(HasSubstr("10.5.0.0")));
  Add("new", 0, "CRITICAL");
  EXPECT_THAT(Ask(kApp, RrType::kA).answer,
              ElementsAre(HasSubstr("10.4.0.0"), HasSubstr("10.4.0.1")));
  config_.panic_percent = 0;
  EXPECT_THAT(Ask(kApp, RrType::kA).Status(), StartsWith("NXDOMAIN"));
}

TEST_F(SteeredAnswerTest, ATagNeverFailsOver) {
  Resolve("default_subset: 'old' failover { key: '*' value { service: 'web' } }");
  Add("new", 0, "CRITICAL");
  EXPECT_THAT(Ask("new.app.service.consul.", RrType::kA).Status(), StartsWith("NXDOMAIN"));
  Entry("resolver { name: 'shop' redirect { service: 'web' } }");
  const Judged above_a_tag = Ask("b.c.shop.service.consul.", RrType::kA);
  EXPECT_THAT(above_a_tag.Status(), StartsWith("NOERROR"));
  EXPECT_THAT(above_a_tag.answer, IsEmpty());
}

}  // namespace
}  // namespace pharos::dns
