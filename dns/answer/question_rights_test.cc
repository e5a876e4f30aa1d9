// Answers where questions may not see everything.
#include "dns/answer/question_rights.h"

#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "dns/answer/answer.h"
#include "dns/answer/handler.h"
#include "dns/testing/judge.h"
#include "dns/wire/type_names.h"
#include "registry/catalog.h"

namespace pharos::dns {
namespace {

// `web` on a node that tokens may see, and on one that they may not.
constexpr char kRightsCatalog[] = R"pb(
  commands {
    register {
      node { name: "seen" address: "10.0.0.1" }
      services { name: "web" }
    }
  }
  commands {
    register {
      node { name: "hidden" address: "10.0.0.2" }
      services { name: "web" }
    }
  }
  commands {
    acl {
      set_policy {
        create: true
        policy {
          id: "p"
          name: "p"
          rules { resource: "service" prefix: true level: "read" }
          rules { resource: "node" name: "seen" level: "read" }
        }
      }
    }
  }
  commands {
    acl {
      set_token {
        create: true
        token {
          accessor_id: "t"
          secret: "narrow"
          grants { policies: "p" }
        }
      }
    }
  }
  commands {
    set_prepared_query {
      create: true
      query {
        id: "1"
        name: "open"
        service { service: "web" }
      }
    }
  }
  commands {
    set_prepared_query {
      create: true
      query {
        id: "2"
        name: "own"
        token: "narrow"
        service { service: "web" }
      }
    }
  }
  commands {
    set_prepared_query {
      create: true
      query {
        id: "3"
        name: "lost"
        token: "gone"
        service { service: "web" }
      }
    }
  }
)pb";

// Lets something happen in the middle of an answer.
struct InterruptingClock : RealClock {
  WallTime Now() const override {
    if (on_read) on_read();
    return RealClock::Now();
  }
  std::function<void()> on_read;
};

class QuestionRightsTest : public testing::Test {
 protected:
  QuestionRightsTest() {
    config_.zones = {*Zone::Make("consul.", "dc1")};
    config_.datacenter = "dc1";
    catalog::v1::Command command;
    EXPECT_TRUE(
        google::protobuf::TextFormat::ParseFromString(kRightsCatalog, command.mutable_batch()));
    registry::Catalog catalog("dc1");
    EXPECT_TRUE(catalog.Apply(1, command).ok());
    whole_ = std::make_unique<Published<registry::Snapshot>>(catalog.MakeSnapshot());
  }

  // RCODE and addresses of an answer; by a token that exists, questions see everything.
  std::string Ask(const std::string& name, RrType type = RrType::kA) {
    const std::vector<uint8_t> request = MakeQuery(name, type, 1232);
    const Published<registry::Snapshot>::ReadGuard snapshot(*whole_);
    const QuestionRights rights{.access = access_,
                                .clock = clock_,
                                .has_token = has_token_,
                                .whole = *whole_,
                                .freshness = fresh_};
    Random random(1);
    AnswerScratch scratch;
    const std::vector<ExternalAnswer> external;
    const AnswerContext context{
        .config = config_,
        .snapshot = has_token_ ? *snapshot : nothing_,
        .transport = Transport::kUdp,
        .random = random,
        .scratch = scratch,
        .external = external,
        .freshness = has_token_ ? registry::Freshness::kFresh : registry::Freshness::kAbsent,
        .rights = &rights};
    Query query;
    std::vector<uint8_t> reply(kMessageOctetsMax);
    const Handled handled = HandleQuery(request, context, query, reply);
    const std::optional<Judged> judged = Judge(Octets(reply).first(handled.reply_octets));
    if (!judged) return "no reply";
    last_reply_ = AsText(Octets(reply).first(handled.reply_octets));
    std::string text = RcodeName(static_cast<Rcode>(judged->rcode));
    for (const std::string& record : judged->answer) text += record.substr(record.rfind(' '));
    return text;
  }

  static acl::AccessOptions Denying() {
    acl::AccessOptions options;
    options.enabled = true;
    options.otherwise = acl::Authorizer::Otherwise::kDeny;
    options.datacenter = "dc1";
    return options;
  }

  InterruptingClock clock_;
  acl::AccessControl access_{Denying()};
  std::string last_reply_;
  registry::SharedFreshness fresh_{registry::Freshness::kFresh};
  const registry::Snapshot nothing_;
  std::unique_ptr<Published<registry::Snapshot>> whole_;
  std::atomic<bool> has_token_{true};
  AnswerConfig config_;
};

TEST_F(QuestionRightsTest, APreparedQueryFindsWhatItsOwnTokenSees) {
  for (const bool has_token : {true, false}) {
    has_token_ = has_token;
    EXPECT_EQ(Ask("own.query.consul"), "NOERROR 10.0.0.1") << has_token;
    EXPECT_EQ(Ask("lost.query.consul"), "SERVFAIL") << has_token;
    EXPECT_EQ(Ask("nobody.query.consul"), "NXDOMAIN") << has_token;
  }
}

TEST_F(QuestionRightsTest, ASnapshotDoesNotGetTheFreshnessOfALaterOne) {
  fresh_.Set(registry::Freshness::kExpired);
  clock_.on_read = [this] { fresh_.Set(registry::Freshness::kFresh); };
  EXPECT_EQ(Ask("own.query.consul"), "SERVFAIL");
  EXPECT_EQ(Ask("own.query.consul"), "NOERROR 10.0.0.1");
}

TEST_F(QuestionRightsTest, WithoutATokenNothingIsToldButThatTheZoneIsThere) {
  has_token_ = false;
  for (const char* name :
       {"web.service.consul", "seen.node.consul", "no.service.consul", "open.query.consul"}) {
    EXPECT_EQ(Ask(name), "SERVFAIL") << name;
  }
  EXPECT_EQ(Ask("consul", RrType::kNs), "SERVFAIL");
  EXPECT_TRUE(Ask("consul", RrType::kSoa).starts_with("NOERROR"));
}

TEST_F(QuestionRightsTest, ATokenThatHasJustArrivedIsNotBlamed) {
  has_token_ = false;
  for (const std::string secret : {"narrow", "gone"}) {
    access_.SetOwnToken(acl::OwnToken::kDns, secret);
    EXPECT_EQ(Ask("web.service.consul"), "SERVFAIL");
    EXPECT_EQ(last_reply_.find("token") != std::string::npos, secret == "gone");
  }
}

TEST_F(QuestionRightsTest, TheTokenIsBlamedOnlyOnceTheCatalogIsKnown) {
  using registry::Freshness;
  has_token_ = false;
  for (const Freshness freshness :
       {Freshness::kAbsent, Freshness::kCatchingUp, Freshness::kFresh, Freshness::kStale}) {
    fresh_.Set(freshness);
    EXPECT_EQ(Ask("web.service.consul"), "SERVFAIL");
    EXPECT_EQ(last_reply_.find("token") != std::string::npos,
              freshness == Freshness::kFresh || freshness == Freshness::kStale);
  }
}

}  // namespace
}  // namespace pharos::dns
