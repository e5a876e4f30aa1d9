// Answers from parts of catalogs: of other datacenters, and of the own one on demand.
#include <gmock/gmock.h>
#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "dns/answer/answer.h"
#include "dns/answer/handler.h"
#include "dns/testing/judge.h"
#include "registry/catalog.h"

namespace pharos::dns {
namespace {

using registry::Freshness;
using registry::RemoteCatalogs;
using registry::Topic;
using testing::ElementsAre;
using testing::StartsWith;
using testing::UnorderedElementsAre;

class Parts : public testing::Test {
 protected:
  Parts() {
    config_.zones = {*Zone::Make("consul.", "dc1")};
    config_.datacenter = "dc1";
  }

  // A catalog in which `web` is at the address, and the parts of it that are there; `further` is
  // done to it, too.
  static RemoteCatalogs::Datacenter Of(const std::string& datacenter, const std::string& address,
                                       const std::vector<Topic>& parts,
                                       const std::vector<catalog::v1::Command>& further = {}) {
    registry::Catalog catalog(datacenter);
    catalog::v1::Command command;
    auto& change = *command.mutable_register_();
    change.mutable_node()->set_name("alpha");
    change.mutable_node()->set_address("10.0.0.1");
    auto& service = *change.add_services();
    service.set_name(address.empty() ? "unused" : "web");
    service.set_address(address);
    uint64_t index = 1;
    EXPECT_TRUE(catalog.Apply(index, command).ok());
    for (const catalog::v1::Command& each : further) {
      EXPECT_TRUE(catalog.Apply(++index, each).ok());
    }
    auto uses = std::make_shared<registry::PartUses>();
    for (const Topic& part : parts) {
      uses->Set(part, std::make_shared<registry::PartUse>());
    }
    return {.snapshot = catalog.MakeSnapshot(), .parts = uses};
  }
  void Know(const std::string& datacenter, RemoteCatalogs::Datacenter known) {
    catalogs_.datacenters[datacenter] = std::move(known);
    if (datacenter != "dc1") catalogs_.nearest.push_back(datacenter);
  }

  Handled Handle(const std::string& name, RrType type) {
    request_ = MakeQuery(name, type, 1232);
    std::map<std::string, std::shared_ptr<const AnswerConfig>, std::less<>> configs;
    const OtherDatacenters others{catalogs_, configs};
    const AnswerContext context{.config = config_,
                                .snapshot = *own_,
                                .transport = Transport::kUdp,
                                .random = random_,
                                .scratch = scratch_,
                                .external = external_,
                                .freshness = freshness_,
                                .others = &others,
                                .unavailable = &unavailable_};
    return HandleQuery(request_, on_demand_ ? WithOwnParts(context) : context, query_, reply_);
  }
  Judged Ask(const std::string& name, RrType type = RrType::kA) {
    const Handled handled = Handle(name, type);
    EXPECT_EQ(handled.outcome, Outcome::kReply) << name;
    const std::optional<Judged> judged = Judge(Octets(reply_).first(handled.reply_octets));
    return judged.value_or(Judged());
  }
  // The part that an answer needs first.
  NeededPart Needed(const std::string& name) {
    Handled handled = Handle(name, RrType::kA);
    EXPECT_EQ(handled.outcome, Outcome::kNeedsPart) << name;
    return handled.part == nullptr ? NeededPart() : *handled.part;
  }

  AnswerConfig config_;
  std::shared_ptr<const registry::Snapshot> own_ = Of("dc1", "10.1.0.1", {}).snapshot;
  RemoteCatalogs catalogs_;
  std::vector<NeededPart> unavailable_;
  Freshness freshness_ = Freshness::kFresh;
  bool on_demand_ = false;
  Random random_{1};
  AnswerScratch scratch_;
  std::vector<ExternalAnswer> external_;
  std::vector<uint8_t> request_;
  Query query_;
  std::vector<uint8_t> reply_ = std::vector<uint8_t>(kMessageOctetsMax);
};

TEST_F(Parts, OfAnotherDatacenterAreAskedForFirst) {
  Know("dc2", Of("dc2", "10.2.0.1", {}));
  EXPECT_EQ(Needed("web.service.dc2.consul."), (NeededPart{"dc2", Topic::Service("web")}));
  EXPECT_EQ(Needed("alpha.node.dc2.consul."), (NeededPart{"dc2", Topic::Node("alpha")}));
  EXPECT_EQ(Needed("web.connect.dc2.consul."), (NeededPart{"dc2", Topic::Connect("web")}));
  catalogs_.datacenters["dc2"] = Of("dc2", "10.2.0.1", {Topic::Service("web")});
  EXPECT_THAT(Ask("web.service.dc2.consul.").answer,
              ElementsAre("web.service.dc2.consul. 0 IN A 10.2.0.1"));
  EXPECT_THAT(Ask("web.service.dc3.consul.").Status(), StartsWith("NXDOMAIN"));
  unavailable_ = {{"dc2", Topic::Node("alpha")}};
  EXPECT_THAT(Ask("alpha.node.dc2.consul.").Status(), StartsWith("SERVFAIL"));
}

catalog::v1::Command EntryFromText(const std::string& text) {
  catalog::v1::Command command;
  EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, command.mutable_set_entry()));
  return command;
}

TEST_F(Parts, AResolverFailsOverToAnotherDatacenter) {
  own_ = Of("dc1", "", {},
            {EntryFromText("resolver { name: 'web' failover { key: '*' value { datacenters: "
                           "['dc2', 'dc3'] } } }")})
             .snapshot;
  Know("dc2", Of("dc2", "10.2.0.1", {}));
  Know("dc3", Of("dc3", "10.3.0.1", {}));
  EXPECT_EQ(Needed("web.service.consul."), (NeededPart{"dc2", Topic::Service("web")}));
  EXPECT_THAT(Handle("web.service.consul.", RrType::kA).next_parts,
              ElementsAre(NeededPart{"dc3", Topic::Service("web")}));
  unavailable_ = {{"dc2", Topic::Service("web")}, {"dc3", Topic::Service("web")}};
  EXPECT_THAT(Ask("web.service.consul.").Status(), StartsWith("SERVFAIL"));
  catalogs_.datacenters["dc3"] = Of("dc3", "10.3.0.1", {Topic::Service("web")});
  EXPECT_THAT(Ask("web.service.consul.", RrType::kSrv).answer,
              ElementsAre("web.service.consul. 0 IN SRV 1 1 0 0a030001.addr.dc3.consul."));
  for (const std::string name : {"dc2", "dc3"})
    catalogs_.datacenters[name] = Of(name, "", {Topic::Service("web")});
  EXPECT_THAT(Ask("web.service.consul.").Status(), StartsWith("NXDOMAIN"));
}

TEST_F(Parts, ANameOfAnotherDatacenterFollowsTheEntriesThere) {
  Know("dc2", Of("dc2", "10.2.0.1", {Topic::Service("shop"), Topic::Service("back")},
                 {EntryFromText("resolver { name: 'shop' redirect { service: 'web' } }"),
                  EntryFromText("resolver { name: 'back' redirect { service: 'web' datacenter: "
                                "'dc1' } }")}));
  EXPECT_EQ(Needed("shop.service.dc2.consul."), (NeededPart{"dc2", Topic::Service("web")}));
  EXPECT_THAT(Ask("back.service.dc2.consul.", RrType::kSrv).answer,
              ElementsAre("back.service.dc2.consul. 0 IN SRV 1 1 0 0a010001.addr.dc1.consul."));
}

TEST_F(Parts, SrvDrawsIfASplitSpansDatacenters) {
  own_ =
      Of("dc1", "10.1.0.1", {},
         {EntryFromText("resolver { name: 'far' redirect { service: 'web' datacenter: 'dc2' } }"),
          EntryFromText("splitter { name: 'web' splits { weight: 5000 } splits { weight: 5000 "
                        "service: 'far' } }")})
          .snapshot;
  Know("dc2", Of("dc2", "10.2.0.1", {Topic::Service("web")}));
  std::set<std::vector<std::string>> answers;
  for (int i = 0; i < 40; ++i) answers.insert(Ask("web.service.consul.", RrType::kSrv).answer);
  EXPECT_THAT(answers, ElementsAre(ElementsAre(testing::EndsWith("0a010001.addr.dc1.consul.")),
                                   ElementsAre(testing::EndsWith("0a020001.addr.dc2.consul."))));
}

TEST_F(Parts, HostNamesLeadFromOneDatacenterToAnother) {
  // Without a datacenter, the agent's own is meant.
  own_ = Of("dc1", "10.1.1.1", {}).snapshot;
  Know("dc2", Of("dc2", "web.service.consul", {Topic::Service("web")}));
  EXPECT_THAT(Ask("web.service.dc2.consul.").answer,
              ElementsAre("web.service.consul. 0 IN A 10.1.1.1",
                          "web.service.dc2.consul. 0 IN CNAME web.service.consul."));
  EXPECT_THAT(Ask("web.service.dc2.consul.", RrType::kSrv).additional,
              ElementsAre("web.service.consul. 0 IN A 10.1.1.1"));
  // From here to there and on.
  own_ = Of("dc1", "web.service.dc2.consul", {}).snapshot;
  catalogs_.datacenters["dc2"] = Of("dc2", "web.service.dc3.consul", {});
  Know("dc3", Of("dc3", "10.3.0.1", {}));
  EXPECT_EQ(Needed("web.service.consul."), (NeededPart{"dc2", Topic::Service("web")}));
  catalogs_.datacenters["dc2"] = Of("dc2", "web.service.dc3.consul", {Topic::Service("web")});
  EXPECT_EQ(Needed("web.service.consul."), (NeededPart{"dc3", Topic::Service("web")}));
  catalogs_.datacenters["dc3"] = Of("dc3", "10.3.0.1", {Topic::Service("web")});
  EXPECT_THAT(Ask("web.service.consul.").answer,
              ElementsAre("web.service.consul. 0 IN CNAME web.service.dc2.consul.",
                          "web.service.dc2.consul. 0 IN CNAME web.service.dc3.consul.",
                          "web.service.dc3.consul. 0 IN A 10.3.0.1"));
  // What cannot be had leaves the chain where it is, and so does a circle.
  catalogs_.datacenters["dc3"] = Of("dc3", "10.3.0.1", {});
  unavailable_ = {{"dc3", Topic::Service("web")}};
  EXPECT_THAT(Ask("web.service.consul.").answer,
              ElementsAre("web.service.consul. 0 IN CNAME web.service.dc2.consul.",
                          "web.service.dc2.consul. 0 IN CNAME web.service.dc3.consul."));
  catalogs_.datacenters["dc2"] = Of("dc2", "web.service.consul", {Topic::Service("web")});
  EXPECT_THAT(Ask("web.service.consul.").answer,
              ElementsAre("web.service.consul. 0 IN CNAME web.service.dc2.consul.",
                          "web.service.dc2.consul. 0 IN CNAME web.service.consul."));
}

TEST_F(Parts, HostNamesOfOtherServicesAreAskedForToo) {
  on_demand_ = true;
  Know("dc1", Of("dc1", "db.service.consul", {Topic::Service("web")}));
  EXPECT_EQ(Needed("web.service.consul."), (NeededPart{"dc1", Topic::Service("db")}));
  unavailable_ = {{"dc1", Topic::Service("db")}};
  EXPECT_THAT(Ask("web.service.consul.").answer,
              ElementsAre("web.service.consul. 0 IN CNAME db.service.consul."));
  // The node of an instance is there with it.
  catalogs_.datacenters["dc1"] = Of("dc1", "alpha.node.consul", {Topic::Service("web")});
  EXPECT_THAT(Ask("web.service.consul.").answer,
              ElementsAre("alpha.node.consul. 0 IN A 10.0.0.1",
                          "web.service.consul. 0 IN CNAME alpha.node.consul."));
}

TEST_F(Parts, DatacentersAreNamesWithOthersBelowThem) {
  Know("dc2", Of("dc2", "10.2.0.1", {}));
  config_.any_datacenter = true;
  for (const char* name : {"dc2.consul.", "dc2.dc.consul.", "dc1.consul.", "any.consul.",
                           "service.dc2.consul.", "service.any.consul."}) {
    EXPECT_THAT(Ask(name).Status(), StartsWith("NOERROR")) << name;
  }
  for (const char* name : {"dc3.consul.", "dc3.dc.consul.", "service.dc3.consul."}) {
    EXPECT_THAT(Ask(name).Status(), StartsWith("NXDOMAIN")) << name;
  }
}

TEST_F(Parts, AReverseNameIsBelievedAsFarAsTheCatalogIs) {
  EXPECT_THAT(Ask("1.0.1.10.in-addr.arpa.", RrType::kPtr).Status(), StartsWith("NOERROR"));
  freshness_ = Freshness::kExpired;
  EXPECT_THAT(Ask("1.0.1.10.in-addr.arpa.", RrType::kPtr).Status(), StartsWith("SERVFAIL"));
}

TEST_F(Parts, ACatalogThatIsCatchingUpAnswersWhatItHasAndDeniesNothing) {
  freshness_ = Freshness::kCatchingUp;
  EXPECT_THAT(Ask("web.service.consul.").Status(), StartsWith("NOERROR"));
  EXPECT_THAT(Ask("web.service.consul.", RrType::kAaaa).Status(), StartsWith("NOERROR"));
  for (const char* name : {"new.service.consul.", "new.node.consul.", "new.query.consul."}) {
    EXPECT_THAT(Ask(name).Status(), StartsWith("SERVFAIL")) << name;
    // The last option is Extended DNS Error 14, "Not Ready".
    const size_t length = Handle(name, RrType::kA).reply_octets;
    EXPECT_THAT(Octets(reply_).first(length).last(6), testing::ElementsAre(0, 15, 0, 2, 0, 14));
  }
  EXPECT_THAT(Ask("9.9.9.10.in-addr.arpa.", RrType::kPtr).Status(), StartsWith("SERVFAIL"));
}

TEST_F(Parts, OfTheOwnDatacenterAreAskedForWhereItHasNoMore) {
  on_demand_ = true;
  EXPECT_EQ(Needed("web.service.consul."), (NeededPart{"dc1", Topic::Service("web")}));
  Know("dc1", Of("dc1", "10.1.0.9", {Topic::Service("web"), Topic::Service("none")}));
  EXPECT_THAT(Ask("web.service.consul.").answer,
              ElementsAre("web.service.consul. 0 IN A 10.1.0.9"));
  EXPECT_THAT(Ask("none.service.consul.").Status(), StartsWith("NXDOMAIN"));
  EXPECT_EQ(Needed("alpha.node.dc1.consul."), (NeededPart{"dc1", Topic::Node("alpha")}));
  EXPECT_EQ(Needed("consul."), (NeededPart{"dc1", Topic::Service("consul")}))
      << "its servers are its name servers";
  EXPECT_EQ(Needed("web.ingress.consul."), (NeededPart{"dc1", Topic::Entries()}));
  unavailable_ = {{"dc1", Topic::Service("other")}};
  EXPECT_THAT(Ask("other.service.consul.").Status(), StartsWith("SERVFAIL"));
  freshness_ = Freshness::kExpired;
  EXPECT_THAT(Ask("web.service.consul.").Status(), StartsWith("SERVFAIL"));
}

// Two gateways, of which one lets `web` in, and one every service.
std::vector<catalog::v1::Command> Gateways() {
  std::vector<catalog::v1::Command> commands;
  const struct {
    std::string gateway, lets_in, address;
  } kRows[] = {{"edge", "web", "10.2.0.7"}, {"all", "*", "10.2.0.8"}, {"no", "api", "10.2.0.9"}};
  for (const auto& row : kRows) {
    auto& entry = *commands.emplace_back().mutable_set_ingress_gateway();
    entry.set_name(row.gateway);
    auto& listener = *entry.add_listeners();
    listener.set_port(8443);
    listener.add_services()->set_name(row.lets_in);
    auto& change = *commands.emplace_back().mutable_register_();
    change.mutable_node()->set_name("alpha");
    change.mutable_node()->set_address("10.0.0.1");
    auto& service = *change.add_services();
    service.set_name(row.gateway);
    service.set_kind("ingress-gateway");
    service.set_address(row.address);
  }
  return commands;
}

TEST_F(Parts, IngressGatewaysTakeThePartThatSaysWhichAndThoseOfTheirServices) {
  Know("dc2", Of("dc2", "10.2.0.1", {}, Gateways()));
  EXPECT_EQ(Needed("web.ingress.dc2.consul."), (NeededPart{"dc2", Topic::Entries()}));
  catalogs_.datacenters["dc2"] = Of("dc2", "10.2.0.1", {Topic::Entries()}, Gateways());
  EXPECT_EQ(Needed("web.ingress.dc2.consul."), (NeededPart{"dc2", Topic::Service("edge")}));
  catalogs_.datacenters["dc2"] =
      Of("dc2", "10.2.0.1", {Topic::Entries(), Topic::Service("edge")}, Gateways());
  EXPECT_EQ(Needed("web.ingress.dc2.consul."), (NeededPart{"dc2", Topic::Service("all")}));
  catalogs_.datacenters["dc2"] =
      Of("dc2", "10.2.0.1", {Topic::Entries(), Topic::Service("edge"), Topic::Service("all")},
         Gateways());
  EXPECT_THAT(Ask("web.ingress.dc2.consul.").answer,
              UnorderedElementsAre("web.ingress.dc2.consul. 0 IN A 10.2.0.7",
                                   "web.ingress.dc2.consul. 0 IN A 10.2.0.8"));
  EXPECT_THAT(Ask("other.ingress.dc2.consul.").answer,
              ElementsAre("other.ingress.dc2.consul. 0 IN A 10.2.0.8"));
}

// A query for `web` that stands in the datacenter and may go on to these.
std::vector<catalog::v1::Command> QueryWithFailover(const std::vector<std::string>& datacenters,
                                                    int nearest_n) {
  std::vector<catalog::v1::Command> commands(1);
  auto& set = *commands[0].mutable_set_prepared_query();
  set.set_create(true);
  set.mutable_query()->set_id("6a4e7c3f-9f63-4f9c-8c1b-0d4d6e6b1f11");
  set.mutable_query()->set_name("web-anywhere");
  auto& service = *set.mutable_query()->mutable_service();
  service.set_service("web");
  for (const std::string& name : datacenters) service.mutable_failover()->add_datacenters(name);
  service.mutable_failover()->set_nearest_n(nearest_n);
  return commands;
}

TEST_F(Parts, AQueryOfAnotherDatacenterFailsOverFromThere) {
  const std::string name = "web-anywhere.query.dc2.consul.";
  const auto query = QueryWithFailover({"dc2", "dc3", "dc1"}, 0);
  Know("dc2", Of("dc2", "10.2.0.1", {Topic::Queries(), Topic::Service("web")}, query));
  Know("dc3", Of("dc3", "10.3.0.1", {}));
  EXPECT_THAT(Ask(name).answer, ElementsAre(name + " 0 IN A 10.2.0.1"));
  catalogs_.datacenters["dc2"] = Of("dc2", "", {Topic::Queries(), Topic::Service("web")}, query);
  EXPECT_EQ(Needed(name), (NeededPart{"dc3", Topic::Service("web")}));
  catalogs_.datacenters["dc3"] = Of("dc3", "10.3.0.1", {Topic::Service("web")});
  EXPECT_THAT(Ask(name).answer, ElementsAre(name + " 0 IN A 10.3.0.1"));
  // From there, this datacenter is another one.
  catalogs_.datacenters["dc3"] = Of("dc3", "", {Topic::Service("web")});
  EXPECT_THAT(Ask(name).answer, ElementsAre(name + " 0 IN A 10.1.0.1"));
  EXPECT_THAT(Ask(name, RrType::kSrv).answer,
              ElementsAre(name + " 0 IN SRV 1 1 0 0a010001.addr.dc1.consul."));
  own_ = Of("dc1", "", {}).snapshot;
  EXPECT_THAT(Ask(name).Status(), StartsWith("NXDOMAIN"));
  // Wherever it is answered from, names without a datacenter are this one's.
  own_ = Of("dc1", "10.1.0.1", {}).snapshot;
  catalogs_.datacenters["dc3"] = Of("dc3", "web.service.consul", {Topic::Service("web")});
  EXPECT_THAT(Ask(name).answer, ElementsAre(name + " 0 IN CNAME web.service.consul.",
                                            "web.service.consul. 0 IN A 10.1.0.1"));
  catalogs_.datacenters["dc3"] = Of("dc3", "", {Topic::Service("web")});
  own_ = Of("dc1", "web.service.dc4.consul", {}).snapshot;
  Know("dc4", Of("dc4", "10.4.0.1", {Topic::Service("web")}));
  EXPECT_THAT(Ask(name).answer, ElementsAre(name + " 0 IN CNAME web.service.dc4.consul.",
                                            "web.service.dc4.consul. 0 IN A 10.4.0.1"));
}

TEST_F(Parts, TheNearestToWhoAsksForAQueryOfAnotherDatacenterIsThisOne) {
  const std::string name = "web-anywhere.query.dc2.consul.";
  Know("dc2", Of("dc2", "", {Topic::Queries(), Topic::Service("web")}, QueryWithFailover({}, 1)));
  Know("dc3", Of("dc3", "10.3.0.1", {Topic::Service("web")}));
  EXPECT_THAT(Ask(name).answer, ElementsAre(name + " 0 IN A 10.1.0.1"));
  own_ = Of("dc1", "", {}).snapshot;
  EXPECT_THAT(Ask(name).Status(), StartsWith("NXDOMAIN")) << "one is to be tried, and no more";
}

TEST_F(Parts, OfDatacentersThatAreTriedInTurnAllAreAskedForAtOnce) {
  own_ = Of("dc1", "", {}, QueryWithFailover({"dc2", "dc3", "dc9", "dc4"}, 0)).snapshot;
  Know("dc2", Of("dc2", "10.2.0.1", {}));
  Know("dc3", Of("dc3", "", {Topic::Service("web")}));
  Know("dc4", Of("dc4", "10.4.0.1", {}));
  Handled handled = Handle("web-anywhere.query.consul.", RrType::kA);
  ASSERT_EQ(handled.outcome, Outcome::kNeedsPart);
  EXPECT_EQ(*handled.part, (NeededPart{"dc2", Topic::Service("web")}));
  EXPECT_THAT(handled.next_parts, ElementsAre(NeededPart{"dc4", Topic::Service("web")}));
  config_.any_datacenter = true;
  handled = Handle("web.service.any.consul.", RrType::kA);
  ASSERT_EQ(handled.outcome, Outcome::kNeedsPart);
  EXPECT_EQ(*handled.part, (NeededPart{"dc2", Topic::Service("web")}));
  EXPECT_THAT(handled.next_parts, ElementsAre(NeededPart{"dc4", Topic::Service("web")}));
}

TEST_F(Parts, AQueryIsDeniedOnlyIfEveryDatacenterWasAsked) {
  const std::string name = "web-anywhere.query.consul.";
  const Topic web = Topic::Service("web");
  const auto status = [&] { return Ask(name).Status(); };
  for (const int nearest_n : {0, 3}) {
    SCOPED_TRACE(nearest_n);
    const auto listed =
        nearest_n == 0 ? std::vector<std::string>{"dc1", "dc2", "dc9"} : std::vector<std::string>();
    own_ = Of("dc1", "", {}, QueryWithFailover(listed, nearest_n)).snapshot;
    catalogs_ = {};
    Know("dc2", Of("dc2", "", {web}));
    if (nearest_n == 0) {
      EXPECT_EQ(Needed(name), (NeededPart{"dc9", web})) << "it may just have joined";
      unavailable_ = {{"dc9", web}};
    }
    EXPECT_THAT(status(), StartsWith("NXDOMAIN"));
    catalogs_.complete = false;
    EXPECT_THAT(status(), StartsWith("SERVFAIL")) << "there may be more datacenters";
    catalogs_.complete = true;
    freshness_ = Freshness::kStale;
    EXPECT_THAT(status(), StartsWith("SERVFAIL")) << "no server lists them";
    freshness_ = Freshness::kFresh;
    RemoteCatalogs::Datacenter& other = catalogs_.datacenters["dc2"];
    for (const Freshness freshness : {Freshness::kStale, Freshness::kExpired}) {
      other = Of("dc2", "", {web});
      (*other.parts->Find(web))->freshness = freshness;
      EXPECT_THAT(status(), StartsWith("SERVFAIL"));
      other = Of("dc2", "", {web});
      other.freshness = freshness;
      EXPECT_THAT(status(), StartsWith("SERVFAIL"));
    }
    other = {};
    unavailable_ = {{"dc2", web}};
    EXPECT_THAT(status(), StartsWith("SERVFAIL"));
    unavailable_.clear();
  }
}

TEST_F(Parts, StaleDataOfAnotherDatacenterIsServedButDeniesNothing) {
  config_.any_datacenter = true;
  own_ = Of("dc1", "", {}).snapshot;
  Know("dc2", Of("dc2", "10.2.0.1", {Topic::Service("web"), Topic::Service("none")}));
  catalogs_.datacenters["dc2"].parts->ForEach(
      [](const Topic&, const auto& use) { use->freshness = Freshness::kStale; });
  for (const std::string suffix : {".service.dc2.consul.", ".service.any.consul."}) {
    EXPECT_EQ(Ask("web" + suffix).answer.size(), 1u) << suffix;
    EXPECT_THAT(Ask("none" + suffix).Status(), StartsWith("SERVFAIL")) << suffix;
  }
}

TEST_F(Parts, ADatacenterIsNotDeniedWhileTheListIsIncomplete) {
  catalogs_.complete = false;
  for (const char* name : {"dc3.consul.", "dc3.dc.consul.", "service.dc3.consul."}) {
    EXPECT_THAT(Ask(name, RrType::kNs).Status(), StartsWith("SERVFAIL")) << name;
  }
  EXPECT_THAT(Ask("service.dc3.consul.").Status(), StartsWith("SERVFAIL"));
  EXPECT_THAT(Ask("wiki.consul.").Status(), StartsWith("NXDOMAIN")) << "from a search list";
}

TEST_F(Parts, AnAliasIntoAnUnreachableDatacenterFails) {
  const std::string name = "web.service.consul.";
  Know("dc2", {});
  own_ = Of("dc1", "web.service.dc2.consul", {}).snapshot;
  unavailable_ = {{"dc2", Topic::Service("web")}};
  for (const bool standard : {false, true}) {
    config_.standard = standard;
    EXPECT_THAT(Ask(name).Status(), StartsWith("SERVFAIL"));
    EXPECT_THAT(Ask(name, RrType::kSrv).Status(), StartsWith("NOERROR"));
  }
}

TEST_F(Parts, AnAliasToAQueryFailsOverWithIt) {
  auto query = QueryWithFailover({"dc2"}, 0);
  query[0].mutable_set_prepared_query()->mutable_query()->mutable_service()->set_service("unused");
  own_ = Of("dc1", "web-anywhere.query.consul", {}, query).snapshot;
  Know("dc2", Of("dc2", "", {Topic::Service("unused")}));
  EXPECT_THAT(Ask("web.service.consul.").answer,
              ElementsAre("web-anywhere.query.consul. 0 IN A 10.0.0.1",
                          "web.service.consul. 0 IN CNAME web-anywhere.query.consul."));
  catalogs_.datacenters["dc2"] = {};
  unavailable_ = {{"dc2", Topic::Service("unused")}};
  EXPECT_THAT(Ask("web.service.consul.").Status(), StartsWith("SERVFAIL"));
}

TEST_F(Parts, AnyDatacenterIsTheNearestThatHasInstances) {
  EXPECT_THAT(Ask("web.service.any.consul.").Status(), StartsWith("NXDOMAIN"))
      << "it is off unless it is turned on";
  config_.any_datacenter = true;
  EXPECT_THAT(Ask("web.service.any.consul.").answer,
              ElementsAre("web.service.any.consul. 0 IN A 10.1.0.1"));
  own_ = Of("dc1", "", {}).snapshot;
  Know("dc2", Of("dc2", "", {Topic::Service("web")}));
  Know("dc3", Of("dc3", "10.3.0.1", {}));
  Know("dc4", Of("dc4", "10.4.0.1", {Topic::Service("web")}));
  EXPECT_EQ(Needed("web.service.any.consul."), (NeededPart{"dc3", Topic::Service("web")}))
      << "the next that may have some, and none beyond";
  catalogs_.datacenters["dc3"] = Of("dc3", "10.3.0.1", {Topic::Service("web")});
  EXPECT_THAT(Ask("web.service.any.consul.").answer,
              ElementsAre("web.service.any.consul. 0 IN A 10.3.0.1"));
  EXPECT_THAT(Ask("web.service.any.consul.", RrType::kSrv).answer,
              ElementsAre("web.service.any.consul. 0 IN SRV 1 1 0 0a030001.addr.dc3.consul."));
  // One that is cut off is passed over as long as another has some.
  catalogs_.datacenters["dc3"] = {};
  unavailable_ = {{"dc3", Topic::Service("web")}};
  EXPECT_THAT(Ask("web.service.any.consul.").answer,
              ElementsAre("web.service.any.consul. 0 IN A 10.4.0.1"));
  catalogs_.datacenters["dc4"] = Of("dc4", "", {Topic::Service("web")});
  EXPECT_THAT(Ask("web.service.any.consul.").Status(), StartsWith("SERVFAIL"))
      << "the one cut off may have some";
  catalogs_.datacenters["dc3"] = Of("dc3", "", {Topic::Service("web")});
  EXPECT_THAT(Ask("web.service.any.consul.").Status(), StartsWith("NXDOMAIN"));
  // Who may not know of all datacenters cannot say that none has any.
  catalogs_.complete = false;
  EXPECT_THAT(Ask("web.service.any.consul.").Status(), StartsWith("SERVFAIL"));
  catalogs_.complete = true;
  // A datacenter of that name is that datacenter.
  Know("any", Of("any", "10.7.0.1", {Topic::Service("web")}));
  EXPECT_THAT(Ask("web.service.any.consul.").answer,
              ElementsAre("web.service.any.consul. 0 IN A 10.7.0.1"));
}

}  // namespace
}  // namespace pharos::dns
