// The fast path for services against HandleQuery: the same bytes from the same random numbers.
#include "dns/fast_path.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "base/testing/manual_clock.h"
#include "dns/testing/answer_test_world.h"
#include "dns/testing/query_shapes.h"
#include "dns/wire/reply_frame.h"

namespace pharos::dns {
namespace {

using Message = std::vector<uint8_t>;
using registry::Freshness;

constexpr char kMore[] = R"pb(
  commands {
    register {
      node { name: "six-1" address: "fd00::1" }
      services { name: "six" port: 1 }
      services { name: "mixed" port: 2 address: "fd00::2" }
      services { id: "mixed-2" name: "mixed" port: 2 address: "10.9.0.1" }
      services { id: "mixed-3" name: "mixed" port: 3 }
      services { name: "named" port: 2 address: "outside.example" }
      services { name: "sick" port: 5 }
      checks { id: "sick" service_id: "sick" status: HEALTH_STATUS_CRITICAL }
    }
  }
  commands {
    register {
      node { name: "weighed-1" address: "10.9.1.1" }
      services {
        name: "weighed"
        port: 1
        weights { passing: 9 warning: 1 }
      }
      services {
        id: "w2"
        name: "weighed"
        port: 2
        address: "10.9.1.2"
        weights { passing: 3 warning: 1 }
      }
      services {
        id: "w3"
        name: "weighed"
        port: 2
        address: "10.9.1.3"
        weights { passing: 3 warning: 2 }
      }
      checks { id: "w" service_id: "w3" status: HEALTH_STATUS_WARNING }
    }
  }
  commands {
    register {
      node {
        name: "far"
        address: "10.9.2.1"
        meta { key: "a" value: "1" }
        meta { key: "b" value: "2" }
        locality { region: "r" zone: "z" }
      }
      services { name: "web" port: 81 }
      services { id: "web-2" name: "web" port: 82 }
      services { id: "web-3" name: "web" port: 82 address: "10.9.2.2" }
      services { name: "named" port: 3 }
    }
  })pb";

class FastPathTest : public AnswerTest {
 protected:
  FastPathTest() {
    LoadText(kMore);
    LoadBig("big", 40);
    LoadBig("huge", 300);
  }

  // For each request, whether the fast path answered it. Fails the test where its reply or its use
  // of random numbers differs from HandleQuery's.
  std::vector<bool> Compare(const std::vector<Message>& requests,
                            Transport transport = Transport::kUdp) {
    FastPath fast_path(nullptr);
    fast_path.SetConfig(config_);
    CookieMaker cookies(config_.cookies);
    const auto context = [&](Random& random) {
      return AnswerContext{.config = config_,
                           .snapshot = *snapshots_.back(),
                           .transport = transport,
                           .random = random,
                           .scratch = scratch_,
                           .external = external_,
                           .client = client_,
                           .cookies = &cookies,
                           .clock = &clock_,
                           .freshness = freshness_,
                           .parts = parts_};
    };
    const std::vector<Octets> views(requests.begin(), requests.end());
    std::vector<ReadQuery> read(requests.size());
    for (size_t i = 0; i < views.size(); i += FastPath::kBatchMax) {
      const size_t count = std::min(FastPath::kBatchMax, views.size() - i);
      fast_path.LookUp(std::span(views).subspan(i, count), *snapshots_.back(), &read[i]);
    }
    std::vector<bool> answered;
    for (size_t i = 0; i < requests.size(); ++i) {
      Random fast_random(i), general_random(i);
      const Message fast = Reply(fast_path.Answer(read[i], context(fast_random), reply_));
      answered.push_back(!fast.empty());
      const auto asked = [&] { return "request " + testing::PrintToString(AsText(views[i])); };
      if (!fast.empty()) {
        const Handled general = HandleQuery(views[i], context(general_random), query_, reply_);
        EXPECT_EQ(general.outcome, Outcome::kReply) << asked();
        EXPECT_EQ(fast, Reply(general.reply_octets)) << asked();
      }
      EXPECT_EQ(fast_random.Next(), general_random.Next()) << asked();
      if (HasFailure()) break;
    }
    return answered;
  }

  // Every type in every shape for each name.
  std::vector<Message> Requests(const std::vector<std::string>& names,
                                const std::vector<RrType>& types) const {
    std::vector<Message> requests;
    for (const std::string& name : names) {
      for (const RrType type : types) {
        for (Message& shape : QueryShapes(name, type, config_.cookies, client_, clock_.Now())) {
          requests.push_back(std::move(shape));
        }
      }
    }
    return requests;
  }

  Message Reply(size_t octets) const {
    return {reply_.begin(), reply_.begin() + static_cast<ptrdiff_t>(octets)};
  }
  static size_t Count(const std::vector<bool>& answered) {
    return static_cast<size_t>(std::count(answered.begin(), answered.end(), true));
  }

  ManualClock clock_;
  Freshness freshness_ = Freshness::kFresh;
  const registry::PartUses* parts_ = nullptr;

  const std::vector<RrType> usual_types_ = {RrType::kA, RrType::kAaaa, RrType::kSrv, RrType::kTxt,
                                            RrType{65}};
  // The fast path answers each of these for all usual types.
  const std::vector<std::string> fast_names_ = {
      "web.service.consul.",       "WEB.Service.CONSUL.",
      "web.service.dc1.consul.",   "web.service.dc1.dc.consul.",
      "v1.web.service.consul.",    "Primary.web.service.consul.",
      "c.web.service.consul.",     "none.web.service.consul.",
      "_web._tcp.service.consul.", "_web._v1.service.consul.",
      "_v1.service.consul.",       "_tcp.service.consul.",
      "service.consul.",           "service.dc1.consul.",
      "nothing.service.consul.",   "service.service.consul.",
      "web.node.service.consul.",  "sub.service.consul.",
      "big.service.consul.",       "huge.service.consul.",
      "six.service.consul.",       "ondual.service.consul.",
      "mixed.service.consul.",     "sick.service.consul.",
      "warned.service.consul.",    "weighed.service.consul.",
      "label70.service.consul.",
  };
  const std::vector<std::string> other_names_ = {
      "a.b.c.web.service.consul.", "_web._tcp.consul.",
      "_._tcp.service.consul.",    "web.service.dc2.consul.",
      "named.service.consul.",     "hostsvc.service.consul.",
      "selfname.service.consul.",  "web.service.test.",
      "web.service.sub.consul.",   "consul.",
      "web.service.example.",      "alpha.node.consul.",
      "web\\007service.consul.",   "x.web\\007service.consul.",
  };
};

TEST_F(FastPathTest, TakesEveryUsualQueryForAService) {
  const std::vector<Message> requests = Requests(fast_names_, usual_types_);
  for (const bool near_first : {false, true}) {
    config_.locality = near_first ? LocalityPreference::kPrefer : LocalityPreference::kOff;
    for (const Transport transport : {Transport::kUdp, Transport::kTcp}) {
      EXPECT_EQ(Count(Compare(requests, transport)), requests.size());
    }
  }
}

TEST_F(FastPathTest, WritesWhatHandleQueryWritesUnderEverySetting) {
  std::vector<std::string> names = fast_names_;
  names.insert(names.end(), other_names_.begin(), other_names_.end());
  const std::vector<Message> requests =
      Requests(names, {RrType::kA, RrType::kAaaa, RrType::kSrv, RrType::kCname, RrType::kSoa,
                       RrType::kAny, RrType::kAxfr});
  const struct {
    const char* shows;
    void (*change)(AnswerConfig&);
    bool takes_any;
  } kRows[] = {
      {"as it comes", [](AnswerConfig&) {}, true},
      {"TTLs",
       [](AnswerConfig& c) {
         c.service_ttls = ServiceTtls({{"web", 70000}, {"*", 5}});
       },
       true},
      {"only the passing", [](AnswerConfig& c) { c.only_passing = true; }, true},
      {"panic", [](AnswerConfig& c) { c.panic_percent = 100; }, true},
      {"the standard",
       [](AnswerConfig& c) {
         c.standard = true;
         c.enable_truncate = true;
       },
       true},
      {"truncation", [](AnswerConfig& c) { c.enable_truncate = true; }, true},
      {"recursion", [](AnswerConfig& c) { c.recursion_available = true; }, true},
      {"few answers", [](AnswerConfig& c) { c.a_record_limit = 2; }, true},
      {"one answer over plain UDP", [](AnswerConfig& c) { c.udp_answer_limit = 1; }, true},
      {"no limit over plain UDP", [](AnswerConfig& c) { c.udp_answer_limit = 0; }, true},
      {"without metadata", [](AnswerConfig& c) { c.node_meta_txt = false; }, true},
      {"a second domain", [](AnswerConfig& c) { c.zones.push_back(*Zone::Make("test.", "dc1")); },
       true},
      {"a domain within ours",
       [](AnswerConfig& c) { c.zones.push_back(*Zone::Make("sub.consul.", "dc1")); }, true},
      {"a domain that begins like our names",
       [](AnswerConfig& c) { c.zones.push_back(*Zone::Make("service.consul.", "dc1")); }, true},
      {"a domain below our names",
       [](AnswerConfig& c) { c.zones.push_back(*Zone::Make("sub.service.consul.", "dc1")); }, true},
      {"near ones first",
       [](AnswerConfig& c) {
         c.locality = LocalityPreference::kPrefer;
         c.region = "r";
         c.zone_in_region = "z";
       },
       true},
      {"a negative TTL", [](AnswerConfig& c) { c.soa.minimum_s = 30; }, true},
      {"NSID", [](AnswerConfig& c) { c.nsid = std::string(kNsidOctetsMax, 'n'); }, true},
      {"cookies required", [](AnswerConfig& c) { c.cookies.required = true; }, true},
      {"cookies off", [](AnswerConfig& c) { c.cookies.enabled = false; }, true},
      {"without compression", [](AnswerConfig& c) { c.compression = false; }, false},
  };
  const AnswerConfig usual = config_;
  for (const auto& row : kRows) {
    SCOPED_TRACE(row.shows);
    config_ = usual;
    row.change(config_);
    for (const Transport transport : {Transport::kUdp, Transport::kTcp}) {
      EXPECT_EQ(Count(Compare(requests, transport)) > 0, row.takes_any);
    }
  }
}

TEST_F(FastPathTest, DeclinesOnlySteeredNames) {
  LoadText(R"(commands { set_entry { resolver { name: "single" redirect { service: "web" } } } }
              commands { set_entry { resolver { name: "alias" redirect { service: "web" } } } })");
  const auto takes = [this](const std::string& name) {
    return Count(Compare({MakeQuery(name + ".service.consul.", RrType::kA)})) == 1;
  };
  for (const std::string name : {"single", "tcp.single", "alias"})
    EXPECT_FALSE(takes(name)) << name;
  EXPECT_TRUE(takes("web"));
  LoadText(R"(commands { delete_entry { kind: "service-resolver" name: "single" } })");
  EXPECT_TRUE(takes("single"));
}

TEST_F(FastPathTest, AnswersFromAStaleCatalogButNotFromAMissingOne) {
  const std::vector<Message> requests = Requests(fast_names_, usual_types_);
  freshness_ = Freshness::kStale;
  EXPECT_EQ(Count(Compare(requests)), requests.size());
  for (const Freshness unusable :
       {Freshness::kAbsent, Freshness::kCatchingUp, Freshness::kExpired}) {
    freshness_ = unusable;
    EXPECT_EQ(Count(Compare(requests)), 0u);
  }
  freshness_ = Freshness::kFresh;
  snapshots_.push_back(registry::Catalog("dc1").MakeSnapshot());
  EXPECT_EQ(Count(Compare(requests)), 0u);
}

TEST_F(FastPathTest, AnOnDemandAgentAnswersOnlyForServicesThatItHasFetched) {
  const auto web = std::make_shared<registry::PartUse>();
  registry::PartUses parts;
  parts.Set(registry::Topic::Service("web"), web);
  parts_ = &parts;
  const std::vector<Message> fetched = Requests({"v1.web.service.consul."}, usual_types_);
  EXPECT_EQ(Count(Compare(Requests({"big.service.consul."}, usual_types_))), 0u);
  for (const Freshness usable : {Freshness::kFresh, Freshness::kStale}) {
    web->freshness = usable;
    EXPECT_EQ(Count(Compare(fetched)), fetched.size());
  }
  freshness_ = Freshness::kAbsent;
  EXPECT_EQ(Count(Compare(fetched)), 0u);
  freshness_ = Freshness::kFresh;
  web->freshness = Freshness::kExpired;
  EXPECT_EQ(Count(Compare(fetched)), 0u);
}

TEST_F(FastPathTest, AgreesOnDamagedMessages) {
  std::vector<Message> requests;
  for (const Message& whole : Requests({"v1.web.service.consul."}, {RrType::kA})) {
    for (size_t at = 0; at < whole.size(); ++at) {
      requests.emplace_back(whole.begin(), whole.begin() + static_cast<ptrdiff_t>(at));
      for (const uint8_t value : {0x00, 0x01, 0x02, 0x28, 0x80, 0xc0}) {
        requests.push_back(whole);
        requests.back()[at] = value;
      }
    }
  }
  const size_t answered = Count(Compare(requests));
  EXPECT_GT(answered, 0u);
  EXPECT_LT(answered, requests.size());
}

}  // namespace
}  // namespace pharos::dns
