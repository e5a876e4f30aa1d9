#include "dns/signed_answers.h"

#include <gmock/gmock.h>
#include <array>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "base/testing/manual_clock.h"
#include "dns/dnssec/nsec.h"
#include "dns/testing/answer_test_world.h"
#include "dns/testing/validator.h"
#include "dns/wire/rdata.h"

namespace pharos::dns {
namespace {

using ::testing::Contains;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;
using ::testing::SizeIs;
using ::testing::StartsWith;
using ::testing::UnorderedElementsAre;

class SignedAnswersTest : public AnswerTest {
 protected:
  SignedAnswersTest() {
    config_.zones.push_back(*Zone::Make("sd.example.", "dc1"));
    UseKeys(MakeSigningKeys(config_.zones, clock_.Now()));
  }

  void UseKeys(std::shared_ptr<const SigningKeys> keys) {
    config_.dnssec = std::move(keys);
    answers_.SetConfig(config_);
  }

  Handled HandleSigned(const std::string& name, RrType type, uint16_t size, Transport transport) {
    request_ = MakeQuery(name, type, size);
    request_[request_.size() - 4] = kDnssecOk >> 8;
    EXPECT_EQ(ParseQuery(request_, query_), ParseResult::kQuery) << name;
    AnswerContext context{config_,  *snapshots_.back(), transport, random_,
                          scratch_, external_,          true,      client_};
    context.clock = &clock_;
    Random continue_with(0);
    return answers_.Answer(query_, nullptr, context, reply_, continue_with);
  }

  // Fails the test unless the reply validates or is SERVFAIL.
  Judged AskSigned(const std::string& name, RrType type, uint16_t size = 1232,
                   Transport transport = Transport::kUdp) {
    const Octets reply =
        Octets(reply_).first(HandleSigned(name, type, size, transport).reply_octets);
    Judged judged = Judge(reply).value_or(Judged());
    EXPECT_TRUE(transport != Transport::kUdp || reply.size() <= size) << name;
    if (judged.rcode != static_cast<int>(Rcode::kServFail)) {
      EXPECT_EQ(FindValidationError(reply, config_, clock_.Now()), "")
          << name << " type " << static_cast<int>(type) << " size " << size;
    }
    return judged;
  }

  // The RDATA of the records of a type.
  static std::vector<std::string> DataOf(const std::vector<std::string>& section,
                                         const std::string& type) {
    std::vector<std::string> data;
    for (const std::string& record : section) {
      const size_t at = record.find(" IN " + type + " ");
      if (at != std::string::npos) data.push_back(record.substr(at + type.size() + 5));
    }
    return data;
  }

  uint64_t signatures() const { return counters_.signing.signatures.value(); }

  ManualClock clock_;
  WorkerCounters counters_;
  SignedAnswers answers_{counters_, 1};
  std::vector<uint8_t> request_;
};

TEST_F(SignedAnswersTest, ASplitKeepsItsSharesAndIsNotCached) {
  config_.enable_truncate = true;
  config_.soa.minimum_s = 60;
  LoadBig("big", 200);
  LoadText(R"(commands { set_entry { splitter { name: "big"
      splits { weight: 9700 } splits { weight: 300 service: "single" } } } }
      commands { set_entry { resolver { name: "empty" redirect { service: "sick" } } } })");
  int canary = 0;
  for (int i = 0; i < 2000; ++i) {
    const size_t bytes =
        HandleSigned("big.service.consul.", RrType::kA, 600, Transport::kUdp).reply_octets;
    ASSERT_EQ(LoadU16(&reply_[2]) & kFlagTc, 0);
    canary += bytes < 250;
  }
  EXPECT_NEAR(canary, 60, 25);
  EXPECT_THAT(AskSigned("big.service.consul.", RrType::kA).answer, Not(IsEmpty()));
  EXPECT_THAT(AskSigned("big.service.consul.", RrType::kSrv, 1232, Transport::kTcp).answer,
              Contains(HasSubstr("SRV 1 65535 9000")));
  const Judged no_data = AskSigned("big.service.consul.", RrType::kAaaa);
  EXPECT_THAT(no_data.authority, ::testing::Each(HasSubstr(". 0 IN ")));
  EXPECT_THAT(no_data.authority, SizeIs(4));
  EXPECT_THAT(AskSigned("empty.service.consul.", RrType::kA).Status(), StartsWith("NOERROR"));
}

TEST_F(SignedAnswersTest, EveryFormOfNameValidates) {
  LoadBig("big", 90);
  LoadText(R"(commands { register { node { name: "n" address: "10.0.0.9" }
      services { name: "dangling" address: "gone.service.consul" }
      services { name: "tobig" address: "big.service.sd.example" }
      services { id: "m1" name: "mixed" address: "10.0.0.9" } services { id: "m2" name: "mixed" address: "fd00::9" }
      services { id: "m3" name: "mixed" address: "10.0.0.10" } services { id: "m4" name: "mixed" address: "INNER.service.consul" } } })");
  for (const int variant : {0, 1, 2}) {
    config_.standard = config_.enable_truncate = variant == 1;
    config_.compression = variant != 2;
    for (const std::string name : {"",
                                   "ns.",
                                   "service.",
                                   "dc1.",
                                   "WeB.SeRvIcE.",
                                   "v1.web.service.dc1.",
                                   "_web._tcp.service.",
                                   "_web._tcp.",
                                   "big.service.",
                                   "sick.service.",
                                   "a.b.Missing.service.",
                                   "b.c.web.service.",
                                   "svc6.service.",
                                   "mixed.service.",
                                   "inner.service.",
                                   "bynode.service.",
                                   "hostsvc.service.",
                                   "dangling.service.",
                                   "tobig.service.",
                                   "ring1.service.",
                                   "alpha.node.",
                                   "beta.node.dc1.dc.",
                                   "dual.node.",
                                   "example.node.",
                                   "hosted.node.",
                                   "0a000001.addr.",
                                   "zz.addr.",
                                   "nothing.query.",
                                   "web.service.dc9.",
                                   "*.service."}) {
      for (const uint16_t type : {1, 2, 5, 6, 15, 16, 28, 33, 43, 46, 47, 48, 65, 255}) {
        const std::string zone = type % 2 == 0 ? "sd.example." : "ConSul.";
        EXPECT_NE(AskSigned(name + zone, RrType{type}, variant == 0 ? 1232 : 512).rcode, 2);
        if (type == 1 || type == 33) {
          EXPECT_NE(AskSigned(name + zone, RrType{type}, 512, Transport::kTcp).rcode, 2);
        }
      }
    }
  }
}

TEST_F(SignedAnswersTest, UnusualMissingNamesValidate) {
  const std::string full(63, 'a');
  std::string highest;
  for (int i = 0; i < 63; ++i) highest += "\\255";
  std::string deep;
  for (int i = 0; i < 120; ++i) deep += "x.";
  for (const std::string& name :
       {std::string("\\000."), std::string("web\\000.service."), std::string("[.service."),
        full + ".service.", full.substr(1) + "@.service.", highest + ".service.", highest + ".",
        deep, absl::StrCat(full, ".", full, ".", full, ".", full.substr(17), ".service.")}) {
    EXPECT_EQ(AskSigned(name + "consul.", RrType::kA, 1232, Transport::kTcp).rcode, 3) << name;
  }
}

TEST_F(SignedAnswersTest, AMissingNameIsDeniedBelowTheClosestExistingOne) {
  config_.soa.minimum_s = 30;
  const Judged denied = AskSigned("v2.API.service.consul.", RrType::kA);
  EXPECT_EQ(denied.Status(), "NXDOMAIN QR AA RD");
  EXPECT_THAT(denied.authority, Contains("aph\\255.service.consul. 30 IN NSEC "
                                         "api\\000.service.consul. A TXT AAAA SRV RRSIG NSEC"));
  EXPECT_THAT(denied.authority,
              Contains(StartsWith("\\)\\255.service.consul. 30 IN NSEC *\\000.service.consul.")));
  const uint64_t before = signatures();
  AskSigned("other.service.consul.", RrType::kSrv);
  EXPECT_EQ(signatures(), before + 1);
}

TEST_F(SignedAnswersTest, ADenialNeverCoversANeighborOrItsTags) {
  EXPECT_THAT(AskSigned("web\\000.service.consul.", RrType::kA).authority,
              Contains(StartsWith("\\255.web.service.consul. 0 IN NSEC")));
}

TEST_F(SignedAnswersTest, NoDataListsEveryOtherType) {
  EXPECT_THAT(DataOf(AskSigned("web.service.consul.", RrType::kTxt).authority, "NSEC"),
              ElementsAre("\\000.web.service.consul. A AAAA SRV RRSIG NSEC"));
  EXPECT_THAT(DataOf(AskSigned("consul.", RrType::kA).authority, "NSEC"),
              ElementsAre("\\000.consul. NS SOA TXT AAAA SRV RRSIG NSEC DNSKEY"));
}

TEST_F(SignedAnswersTest, TheNsecRecordOfAnAliasListsItsCname) {
  EXPECT_THAT(DataOf(AskSigned("hostsvc.service.consul.", kTypeNsec).answer, "NSEC"),
              ElementsAre("\\000.hostsvc.service.consul. A CNAME TXT AAAA SRV RRSIG NSEC"));
  EXPECT_THAT(DataOf(AskSigned("\\000.hostsvc.service.consul.", RrType::kA).authority, "NSEC"),
              Contains(HasSubstr(" CNAME ")));
}

TEST_F(SignedAnswersTest, ANodesCnameAnswersForEveryType) {
  for (const RrType type : {RrType::kCname, RrType::kMx, RrType::kTxt}) {
    EXPECT_THAT(DataOf(AskSigned("hosted.node.consul.", type).answer, "CNAME"), SizeIs(1));
  }
}

TEST_F(SignedAnswersTest, NeitherRrsigNorAnyIsDeniedAtANameThatExists) {
  EXPECT_THAT(DataOf(AskSigned("consul.", kTypeRrsig).answer, "RRSIG"),
              UnorderedElementsAre(StartsWith("SOA "), StartsWith("DNSKEY "), StartsWith("NSEC ")));
  EXPECT_THAT(DataOf(AskSigned("web.service.consul.", kTypeRrsig).answer, "RRSIG"),
              ElementsAre(StartsWith("NSEC ")));
  EXPECT_THAT(DataOf(AskSigned("consul.", RrType::kAny).answer, "NSEC"), SizeIs(1));
}

TEST_F(SignedAnswersTest, NoAncestorOfANameWithRecordsIsDenied) {
  config_.zones[1] = *Zone::Make("sd.inner.consul.", "dc1");
  UseKeys(MakeSigningKeys(config_.zones, clock_.Now()));
  LoadText(R"(commands { register { node { name: "n" address: "10.0.0.9" }
      services { id: "down" name: "tagged" tags: "eu" } services { name: "_v1" }
      services { id: "up" name: "tagged" port: 1 tags: "west.eu" ports { name: "admin" port: 1 is_default: true } }
      checks { id: "a" service_id: "down" status: HEALTH_STATUS_CRITICAL }
      checks { id: "b" service_id: "_v1" status: HEALTH_STATUS_CRITICAL } } }
    commands { set_prepared_query { create: true query { id: "00000000-0000-0000-0000-000000000001"
      name: "b" service { service: "sick" } } } }
    commands { set_prepared_query { create: true query { id: "00000000-0000-0000-0000-000000000002"
      name: "a.b" service { service: "web" } } } })");
  const auto expect_ancestors = [&](const std::string& labels) {
    Name name = *Name::FromText(labels + ".consul.");
    EXPECT_THAT(DataOf(AskSigned(name.ToText(), RrType::kSrv).answer, "SRV"), Not(IsEmpty()))
        << labels;
    for (; !name.is_root(); name = name.Parent()) {
      EXPECT_EQ(AskSigned(name.ToText(), RrType::kA).rcode, 0) << name.ToText();
    }
  };
  for (const char* labels :
       {"west.eu.tagged.service", "west.eu.tagged.service.admin.port.dc1", "_web._v1.service",
        "_web._v1", "_web._tcp.dc1", "a.b.query", "_a.b._tcp.query", "web.service.sd.inner"}) {
    expect_ancestors(labels);
  }
  EXPECT_EQ(AskSigned("c.query.consul.", RrType::kA).rcode, 3);
  LoadText(R"(commands { set_prepared_query { create: true query {
      id: "00000000-0000-0000-0000-000000000003" name: "geo-"
      template { type: "name_prefix_match" } service { service: "web" } } } })");
  expect_ancestors("geo-x.y.c.query");
}

TEST_F(SignedAnswersTest, TheNameServerIsThisAgent) {
  config_.node_name = "alpha";
  config_.node_ttl_s = 30;
  config_.own_address = *IpAddress::Parse("10.0.0.1");
  EXPECT_THAT(Ask("consul.", RrType::kNs).answer,
              ElementsAre("consul. 0 IN NS alpha.node.dc1.consul."));
  config_.own_address = *IpAddress::Parse("192.0.2.53");
  EXPECT_THAT(DataOf(AskSigned("sd.example.", RrType::kNs).answer, "NS"),
              ElementsAre("c0000235.addr.dc1.sd.example."));
  EXPECT_THAT(Ask("ns.consul.", RrType::kA).answer, ElementsAre("ns.consul. 0 IN A 192.0.2.53"));
}

TEST_F(SignedAnswersTest, ASetThatFitsIsSignedOnceAndShuffledInEachReply) {
  LoadBig("five", 5);
  std::set<std::string> orders;
  for (int i = 0; i < 200; ++i) {
    const size_t bytes =
        HandleSigned("five.service.consul.", RrType::kA, 1232, Transport::kUdp).reply_octets;
    orders.emplace(AsText(Octets(reply_).first(bytes)));
  }
  EXPECT_GT(orders.size(), 60u);
  EXPECT_EQ(signatures(), 1u);
}

TEST_F(SignedAnswersTest, ALargeServiceHasSixteenSubsetsAndReplacesOneEachSecond) {
  LoadBig("big", 1000);
  const auto ask_often = [&] {
    for (int i = 0; i < 400; ++i)
      HandleSigned("big.service.consul.", RrType::kA, 1232, Transport::kUdp);
  };
  ask_often();
  EXPECT_EQ(signatures(), 16u);
  clock_.Advance(absl::Seconds(1));
  ask_often();
  EXPECT_EQ(signatures(), 17u);
  const Judged subset = AskSigned("big.service.consul.", RrType::kA);
  EXPECT_EQ(subset.Status(), "NOERROR QR AA RD");
  EXPECT_GT(subset.answer.size(), 60u);
}

TEST_F(SignedAnswersTest, AnInstanceThatLeavesIsInNoSubset) {
  LoadBig("few", 3);
  config_.a_record_limit = 2;
  for (int i = 0; i < 50; ++i) AskSigned("few.service.consul.", RrType::kA);
  LoadText(R"(commands { deregister { node: "big" service_id: "few-1" } })");
  for (int i = 0; i < 50; ++i) {
    EXPECT_THAT(DataOf(AskSigned("few.service.consul.", RrType::kA).answer, "A"),
                ElementsAre("10.2.0.0", "10.2.0.2"));
  }
}

TEST_F(SignedAnswersTest, ASetThatFitsOnlyUnsignedFollowsTheProfile) {
  LoadBig("big", 72);
  EXPECT_THAT(Ask("big.service.consul.", RrType::kA, 1232).answer, SizeIs(72));
  EXPECT_THAT(DataOf(AskSigned("big.service.consul.", RrType::kA).answer, "A"), SizeIs(67));
  config_.enable_truncate = true;
  EXPECT_EQ(AskSigned("big.service.consul.", RrType::kA).Status(), "NOERROR QR AA TC RD");
  EXPECT_THAT(
      DataOf(AskSigned("big.service.consul.", RrType::kA, 1232, Transport::kTcp).answer, "A"),
      SizeIs(72));
}

TEST_F(SignedAnswersTest, OverTcpASetIsCutToWhatValidatorsCanVerifyWithoutTc) {
  LoadBig("big", 4200);
  config_.enable_truncate = true;
  for (const RrType type : {RrType::kA, RrType::kSrv}) {
    const Judged full = AskSigned("big.service.consul.", type, 1232, Transport::kTcp);
    EXPECT_EQ(full.Status(), "NOERROR QR AA RD");
    EXPECT_GT(full.answer.size(), 500u);
  }
}

TEST_F(SignedAnswersTest, AdditionalSignaturesThatDoNotFitAreLeftOut) {
  LoadBig("ten", 10);
  const Judged srv = AskSigned("ten.service.consul.", RrType::kSrv);
  EXPECT_EQ(srv.Status(), "NOERROR QR AA RD");
  EXPECT_THAT(DataOf(srv.additional, "A"), SizeIs(10));
  EXPECT_THAT(DataOf(srv.additional, "RRSIG"), SizeIs(4));
}

TEST_F(SignedAnswersTest, AtMostSixteenAdditionalSetsAreSigned) {
  LoadBig("many", 100);
  // Later replies find more signatures in the cache.
  for (int i = 0; i < 4; ++i) {
    const Judged srv = AskSigned("many.service.consul.", RrType::kSrv, 1232, Transport::kTcp);
    EXPECT_THAT(DataOf(srv.additional, "A"), SizeIs(100));
    EXPECT_THAT(DataOf(srv.additional, "RRSIG"), SizeIs(16));
  }
}

TEST_F(SignedAnswersTest, SignaturesAreRenewedWithAgeAndAfterAClockStep) {
  const auto costs_a_signature = [&](absl::Duration step) {
    clock_.StepWallClock(step);
    const uint64_t before = signatures();
    AskSigned("single.service.consul.", RrType::kA);
    return signatures() > before;
  };
  EXPECT_TRUE(costs_a_signature(absl::ZeroDuration()));
  EXPECT_FALSE(costs_a_signature(absl::Hours(5)));
  EXPECT_TRUE(costs_a_signature(absl::Hours(2)));
  EXPECT_TRUE(costs_a_signature(-absl::Hours(2)));
  EXPECT_THAT(DataOf(AskSigned("single.service.consul.", RrType::kA).answer, "RRSIG"),
              ElementsAre(StartsWith("A 13 3 0 20231116031320 20231108031320 ")));
}

TEST_F(SignedAnswersTest, ANewKeyOrTtlGetsNewSignatures) {
  AskSigned("web.service.consul.", RrType::kA);
  config_.service_ttls = ServiceTtls({{"*", 5}});
  AskSigned("web.service.consul.", RrType::kA);
  UseKeys(MakeSigningKeys(config_.zones, clock_.Now()));
  AskSigned("web.service.consul.", RrType::kA);
  EXPECT_EQ(signatures(), 3u);
}

TEST_F(SignedAnswersTest, WithoutAUsableKeyAnswersAreUnsigned) {
  const auto ask = [this](const char* name, RrType type) {
    HandleSigned(name, type, 1232, Transport::kUdp);
    return std::pair(reply_[3] & 0x0f, int{LoadU16(&reply_[6])});  // The RCODE and ANCOUNT.
  };
  clock_.Advance(absl::Hours(30 * 24));
  EXPECT_EQ(ask("web.service.consul.", RrType::kA).first, 0);
  EXPECT_GT(ask("web.service.consul.", RrType::kA).second, 0);
  EXPECT_EQ(ask("consul.", kTypeDnskey), std::pair(2, 0));
  EXPECT_THAT(std::string(AsText(reply_)), HasSubstr("has expired"));
  auto none = std::make_shared<SigningKeys>();
  none->problem = "no server reachable";
  UseKeys(none);
  EXPECT_EQ(ask("missing.service.consul.", RrType::kA), std::pair(3, 0));
  EXPECT_EQ(ask("consul.", kTypeDnskey), std::pair(2, 0));
  EXPECT_THAT(std::string(AsText(reply_)), HasSubstr("no server reachable"));
  EXPECT_EQ(counters_.signing.without_key.value(), 5u);
  EXPECT_EQ(signatures(), 0u);
}

TEST_F(SignedAnswersTest, ReverseNamesStayUnsigned) {
  EXPECT_THAT(AskSigned("1.0.0.10.in-addr.arpa.", RrType::kPtr).answer, SizeIs(1));
}

TEST_F(SignedAnswersTest, AFloodOfMissingNamesLimitsOnlyThatClientsNewDenials) {
  AskSigned("known.service.consul.", RrType::kA);
  for (uint32_t i = 0; i < SignedAnswers::kMissingPerSecond + 100; ++i) {
    HandleSigned(absl::StrCat("r", i, ".service.consul."), RrType::kA, 1232, Transport::kUdp);
  }
  EXPECT_EQ(counters_.signing.limited.value(), 102u);
  EXPECT_EQ(AskSigned("new.service.consul.", RrType::kA).rcode, 2);
  EXPECT_EQ(AskSigned("known.service.consul.", RrType::kA).rcode, 3);
  EXPECT_EQ(AskSigned("web.service.consul.", RrType::kA).rcode, 0);
  clock_.Advance(absl::Milliseconds(1));
  EXPECT_EQ(AskSigned("new.service.consul.", RrType::kA).rcode, 3);
  client_ = *IpAddress::Parse("192.0.2.2");
  for (int i = 0; i < 10; ++i)
    EXPECT_EQ(AskSigned(absl::StrCat("s", i, ".service.consul."), RrType::kA).rcode, 3);
}

class SignedAliasTest : public SignedAnswersTest {
 protected:
  static Record Make(const char* owner, RrType type, Octets rdata) {
    return {.owner = *Name::FromText(owner),
            .type = type,
            .ttl_s = 60,
            .rdata = {rdata.begin(), rdata.end()}};
  }
  static Record RrsigOf(const Record& record) {
    const Rrset rrset{record.owner, record.type, record.ttl_s, {AsText(record.rdata)}};
    const std::string rdata =
        *DnssecKey::Generate(KeyRole::kZone)->Sign(rrset, *Name::FromText("example.net"), {}, {});
    return Make(record.owner.ToText().c_str(), kTypeRrsig, AsOctets(rdata));
  }

  // Asks for a service whose address is www.example.net, of which the recursor says `answer`.
  Judged AskAlias(const UpstreamAnswer& answer) {
    config_.recursion_available = true;
    const Handled waits =
        HandleSigned("hostsvc.service.consul.", RrType::kA, 1232, Transport::kUdp);
    EXPECT_TRUE(waits.needed.at(0).dnssec_ok);
    external_.push_back({waits.needed.at(0), answer});
    return AskSigned("hostsvc.service.consul.", RrType::kA);
  }

  static constexpr std::array<uint8_t, 4> kAddress = {192, 0, 2, 7};
  UpstreamAnswer upstream_;
};

TEST_F(SignedAliasTest, TheTargetKeepsItsOwnSignatures) {
  upstream_.rcode = Rcode::kNoError;
  upstream_.answer = {Make("www.example.net", RrType::kA, kAddress)};
  upstream_.answer.push_back(RrsigOf(upstream_.answer[0]));
  EXPECT_THAT(DataOf(AskAlias(upstream_).answer, "RRSIG"),
              ElementsAre(HasSubstr(" consul. "), HasSubstr(" example.net. ")));
}

TEST_F(SignedAliasTest, TheTargetKeepsItsDenial) {
  const Nsec nsec =
      Nsec::Covering(*Name::FromText("www.example.net"), *Name::FromText("example.net"));
  upstream_.rcode = Rcode::kNxDomain;
  upstream_.authority = {Make(nsec.owner().ToText().c_str(), kTypeNsec, nsec.rdata())};
  upstream_.authority.push_back(RrsigOf(upstream_.authority[0]));
  const Judged denied = AskAlias(upstream_);
  EXPECT_EQ(denied.rcode, 3);
  EXPECT_THAT(denied.authority, SizeIs(2));
}

TEST_F(SignedAliasTest, AChainThatReturnsToAMissingNameEndsWithItsDenial) {
  upstream_.rcode = Rcode::kNxDomain;
  upstream_.answer = {
      Make("www.example.net", RrType::kCname, Name::FromText("gone.service.consul")->wire())};
  upstream_.answer.push_back(RrsigOf(upstream_.answer[0]));
  EXPECT_EQ(AskAlias(upstream_).rcode, 3);
}

TEST_F(SignedAliasTest, WhatARecursorSaysOfOurNamesIsNeverSigned) {
  const Nsec nsec = Nsec::Covering(*Name::FromText("web.service.consul"), config_.zones[0].name);
  upstream_.rcode = Rcode::kNxDomain;
  upstream_.answer = {Make("web.service.consul", RrType::kA, kAddress)};
  upstream_.authority = {Make(nsec.owner().ToText().c_str(), kTypeNsec, nsec.rdata())};
  const Judged reply = AskAlias(upstream_);
  EXPECT_THAT(reply.answer, Not(Contains(StartsWith("web."))));
  EXPECT_THAT(reply.authority, IsEmpty());
}

}  // namespace
}  // namespace pharos::dns
