// The zone as secondaries get it: what ldns, and they, make of the messages.
#include "dns/transfer/zone_version.h"

#include <gmock/gmock.h>

#include <algorithm>
#include <map>
#include <set>

#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "base/testing/manual_clock.h"
#include "dns/testing/answer_test_world.h"
#include "dns/transfer/transfer.h"
#include "dns/transfer/zone_messages.h"
#include "dns/wire/type_names.h"
#include "registry/copies/filtered_catalog.h"
#include "registry/testing/random_change.h"

namespace pharos::dns {
namespace {

using ::testing::Contains;
using ::testing::Each;
using ::testing::HasSubstr;
using ::testing::IsSupersetOf;
using ::testing::Not;
using ::testing::StartsWith;

using Lines = std::multiset<std::string>;

class ZoneTest : public AnswerTest {
 protected:
  ZoneTest() {
    config_.transfer = transfer_;
    config_.transferred_zones = {zone_};
    config_.transfer_serial = [store = store_] { return store->serial(); };
    history_ = std::make_unique<ZoneHistory>(config_, options_);
  }

  ZoneSource Newest() const {
    ZoneSource source{{std::shared_ptr<void>(), snapshots_.back().get()}};
    source.datacenters = datacenters_;
    source.viewers = viewers_;
    if (!options_.has_filter()) return source;
    registry::FilteredCatalog filtered(
        "dc1", {.node = [](auto& /*node*/) { return true; },
                .service = [this](auto& service) { return options_.Publishes(service); },
                .steered_name = [](auto /*name*/) { return true; }});
    EXPECT_TRUE(filtered.Update({}, *source.whole).ok());
    source.published = filtered.MakeSnapshot();
    return source;
  }
  // The zone as a new start makes it.
  Lines Rebuild() {
    history_ = std::make_unique<ZoneHistory>(config_, options_);
    Advance();
    return WithoutSoa(Transfer(RrType::kAxfr));
  }
  std::shared_ptr<const ZoneVersion> Advance() {
    std::shared_ptr<const ZoneVersion> version = history_->Advance(Newest());
    if (version != nullptr) store_->Publish({version});
    return version;
  }

  // All records of the answer, in the order they came.
  std::vector<std::string> Transfer(RrType type, std::optional<uint32_t> serial = std::nullopt) {
    std::vector<uint8_t> request = MakeQuery(zone_.ToText(), type);
    if (serial) {
      request[9] = 1;
      const std::string soa = store_->Get(zone_)->SoaRdataAt(*serial);
      request.insert(request.end(),
                     {0xc0, 12, 0, 6, 0, 1, 0, 0, 0, 0, 0, static_cast<uint8_t>(soa.size())});
      request.insert(request.end(), soa.begin(), soa.end());
    }
    const Handled handled = HandleRaw(request, Transport::kTcp);
    EXPECT_EQ(handled.outcome, Outcome::kTransfer);
    TransferAnswer answer =
        AnswerTransfer(request, query_, transfer_, client_, Transport::kTcp, clock_, reply_);
    if (answer.messages == nullptr) return Read(Octets(reply_).first(answer.reply_octets));
    std::vector<std::string> records;
    std::vector<uint8_t> message;
    for (bool more = true; more;) {
      more = answer.messages->Next(message);
      EXPECT_LE(message.size(), kMessageOctetsMax);
      for (std::string& record : Read(message)) records.push_back(std::move(record));
    }
    return records;
  }

  // Judge() sorts, so each record is read in a message of its own.
  static std::vector<std::string> Read(Octets message) {
    std::vector<std::string> records;
    Name name;
    size_t offset = *ReadName(message, kHeaderOctets, name) + 4;
    for (int left = LoadU16(&message[6]); left > 0; --left) {
      const size_t begin = offset;
      ByteReader reader(message, *ReadName(message, offset, name));
      reader.Take(8);
      reader.Take(reader.U16());
      offset = reader.offset();
      // Pointers go to names before the record: those stay.
      std::vector<uint8_t> alone(message.begin(),
                                 message.begin() + static_cast<ptrdiff_t>(kHeaderOctets));
      alone[7] = 1, alone[6] = 0;
      std::vector<uint8_t> question(name.wire().begin(), name.wire().end());
      alone.insert(alone.end(), question.begin(), question.end());
      alone.insert(alone.end(), {0, 1, 0, 1, 0xc0, 12});
      const size_t fixed = *ReadName(message, begin, name);
      alone.insert(alone.end(), message.begin() + static_cast<ptrdiff_t>(fixed),
                   message.begin() + static_cast<ptrdiff_t>(offset));
      const std::optional<Judged> judged = Judge(alone);
      EXPECT_TRUE(judged && judged->answer.size() == 1);
      if (judged) records.push_back(judged->answer.front());
    }
    return records;
  }

  // As a secondary does: RFC 1995 section 4.
  static void Patch(Lines& zone, const std::vector<std::string>& changes) {
    bool adding = true;
    for (size_t i = 1; i + 1 < changes.size(); ++i) {
      if (changes[i].find(" SOA ") != std::string::npos) {
        adding = !adding;
      } else if (adding) {
        zone.insert(changes[i]);
      } else {
        const auto found = zone.find(changes[i]);
        ASSERT_NE(found, zone.end()) << "removed, and not there: " << changes[i];
        zone.erase(found);
      }
    }
  }

  static Lines WithoutSoa(const std::vector<std::string>& records) {
    Lines lines;
    for (const std::string& record : records) {
      if (record.find(" SOA ") == std::string::npos) lines.insert(record);
    }
    return lines;
  }

  Name zone_ = *Name::FromText("consul.");
  ZoneOptions options_;
  std::set<std::string> datacenters_;
  QueryViewers viewers_;
  std::shared_ptr<ZoneStore> store_ = std::make_shared<ZoneStore>();
  std::shared_ptr<TransferConfig> transfer_ = std::make_shared<TransferConfig>(
      TransferConfig{.allow = {*Cidr::Parse("192.0.2.0/24")}, .keys = {}, .store = store_});
  std::unique_ptr<ZoneHistory> history_;
  ManualClock clock_;
};

TEST_F(ZoneTest, HasEveryNameThatIsAnswered) {
  Advance();
  const std::vector<std::string> records = Transfer(RrType::kAxfr);
  ASSERT_GT(records.size(), 2U);
  EXPECT_THAT(records.front(), StartsWith("consul. 0 IN SOA ns.consul. hostmaster.consul. 17"));
  EXPECT_EQ(records.front(), records.back());
  for (const char* expected :
       {"consul. 0 IN NS beta.node.dc1.consul.", "ns.consul. 0 IN A 10.0.0.2",
        "web.service.consul. 0 IN A 10.0.0.1", "web.service.dc1.consul. 0 IN A 10.0.0.2",
        "v1.web.service.consul. 0 IN A 10.0.0.2", "a.b.c.web.service.consul. 0 IN A 10.0.0.1",
        "_web._tcp.service.consul. 0 IN SRV 1 1 80 alpha.node.dc1.consul.",
        "_web._primary.consul. 0 IN SRV 1 1 80 alpha.node.dc1.consul.",
        "single.service.consul. 0 IN SRV 1 1 9000 0a090001.addr.dc1.consul.",
        "0a090001.addr.dc1.consul. 0 IN A 10.9.0.1", "alpha.node.consul. 0 IN TXT \"rack=r1\"",
        "dual.node.dc1.consul. 0 IN AAAA fd00::8",
        "hosted.node.consul. 0 IN CNAME ext.example.net.",
        "hostsvc.service.consul. 0 IN CNAME www.example.net.",
        "_hostsvc._tcp.service.consul. 0 IN SRV 1 1 9021 www.example.net.",
        "dc1.dc.consul. 5 IN DNAME dc1.consul."}) {
    EXPECT_THAT(records, Contains(expected));
  }
  EXPECT_THAT(records, Not(Contains(testing::HasSubstr("sick"))));
}

// RFC 1034 section 3.6.2; servers refuse a zone that has it otherwise.
TEST_F(ZoneTest, HasNothingBesideACname) {
  Advance();
  std::map<std::string, std::set<std::string>> types;
  for (const std::string& record : Transfer(RrType::kAxfr)) {
    const std::vector<std::string> words = absl::StrSplit(record, ' ');
    types[words[0]].insert(words[3]);
  }
  for (const auto& [owner, all] : types) {
    if (all.contains("CNAME")) {
      EXPECT_EQ(all.size(), 1U) << owner;
    }
  }
}

TEST_F(ZoneTest, WritesNoWildcard) {
  LoadText(R"pb(commands {
                  register {
                    node { name: "star" address: "10.0.0.99" }
                    services { name: "all" tags: "*" tags: "ok" }
                    services { name: "*" }
                  }
                })pb");
  Advance();
  const std::vector<std::string> records = Transfer(RrType::kAxfr);
  EXPECT_THAT(records, Contains("ok.all.service.consul. 0 IN A 10.0.0.99"));
  EXPECT_THAT(records, Not(Contains(testing::ContainsRegex(R"(^\*.*\.service)"))));
}

TEST_F(ZoneTest, ChangesLeadToTheSameZone) {
  Advance();
  Lines secondary = WithoutSoa(Transfer(RrType::kAxfr));
  uint32_t serial = store_->serial();
  const uint32_t first = serial;
  const Lines start = secondary;
  Random random(7);
  for (int round = 0; round < 40; ++round) {
    const uint64_t i = random.Next() % 6;
    const std::string node = absl::StrFormat("n%d", i);
    switch (random.Next() % 4) {
      case 0:
        LoadText(absl::StrFormat("commands { deregister { node: \"%s\" } }", node));
        break;
      case 1:
        LoadText(absl::StrFormat(
            "commands { register { node { name: \"%s\" address: \"10.5.0.%d\" } services { name: "
            "\"web\" port: %d tags: \"t%d\" address: \"10.6.0.%d\" } } }",
            node, i, round, random.Next() % 3, random.Next() % 4));
        break;
      default:
        LoadText(absl::StrFormat(
            "commands { register { node { name: \"%s\" address: \"10.5.0.%d\" } checks { id: \"c\" "
            "status: HEALTH_STATUS_%s } } }",
            node, i, random.Next() % 2 == 0 ? "CRITICAL" : "PASSING"));
    }
    if (Advance() == nullptr) continue;
    Patch(secondary, Transfer(RrType::kIxfr, serial));
    serial = store_->serial();
    const Lines whole = WithoutSoa(Transfer(RrType::kAxfr));
    ASSERT_EQ(secondary, whole) << "round " << round;
    ASSERT_EQ(store_->Get(zone_)->record_count, whole.size());
  }
  ASSERT_NE(serial, first);
  EXPECT_EQ(Transfer(RrType::kIxfr, serial).size(), 1U) << "nothing is newer";
  // A new start makes the same zone of the same catalog.
  ZoneHistory anew(config_, options_);
  store_->Publish({anew.Advance(Newest())});
  EXPECT_EQ(store_->serial(), serial);
  EXPECT_EQ(WithoutSoa(Transfer(RrType::kAxfr)), secondary);
  // It does not know what came before, so whoever has that gets the whole zone.
  EXPECT_EQ(WithoutSoa(Transfer(RrType::kIxfr, first)), secondary);
}

TEST_F(ZoneTest, EvictsChangesWhenMemoryIsShort) {
  MemoryBudget no_room({.left_bytes = [] { return 0; }, .bytes_min = 1024});
  ZoneHistory small(config_, options_, no_room);
  std::shared_ptr<const ZoneVersion> plenty, scarce;
  for (int i = 0; i < 12; ++i) {
    LoadBig("big" + std::to_string(i), 200);
    plenty = Advance();
    scarce = small.Advance(Newest());
  }
  EXPECT_EQ(plenty->changes.size(), 11U);
  EXPECT_LT(scarce->changes.size(), 11U);
  ASSERT_FALSE(scarce->changes.empty());
  EXPECT_EQ(scarce->changes.back()->to, scarce->serial);
}

TEST_F(ZoneTest, OfAHugeServiceItHasWhatOneReplyHolds) {
  constexpr int kInstances = 5000;  // 65,535 octets have room for 4,090 addresses.
  LoadBig("big", kInstances);
  const std::shared_ptr<const ZoneVersion> version = Advance();
  std::map<RrType, size_t> octets;
  ZonePage parts;
  for (const auto& page : version->pages) parts.insert(parts.end(), page->begin(), page->end());
  for (const auto& part : parts) {
    if (part == nullptr) continue;
    for (const OwnedRecords& name : part->names) {
      if (name.labels != std::string("\3big\7service", 12)) continue;
      for (const ZoneRecord& record : *name.records)
        octets[record.type] += 12 + record.rdata.size();
    }
  }
  for (const RrType type : {RrType::kA, RrType::kSrv}) {
    EXPECT_LE(octets[type], kZoneRrsetOctetsMax);
    EXPECT_GT(octets[type], kZoneRrsetOctetsMax - 100);
  }
  const std::vector<uint8_t> request = MakeQuery("consul.", RrType::kAxfr);
  ASSERT_EQ(HandleRaw(request, Transport::kTcp).outcome, Outcome::kTransfer);
  TransferAnswer answer =
      AnswerTransfer(request, query_, transfer_, client_, Transport::kTcp, clock_, reply_);
  std::vector<uint8_t> message;
  size_t records = 0;
  for (bool more = true; more;) {
    more = answer.messages->Next(message);
    ASSERT_LE(message.size(), ZoneMessages::kMessageOctets);
    records += LoadU16(&message[6]);
  }
  EXPECT_EQ(records, version->record_count + 2) << "and the SOA record twice";
}

TEST_F(ZoneTest, FollowsALargeServiceChangeByChange) {
  config_.panic_percent = 60;
  history_ = std::make_unique<ZoneHistory>(config_, options_);
  LoadText(R"(
      commands { set_prepared_query { create: true query { id: "1" name: "one"
          service { service: "big" tags: "t0" } } } }
      commands { set_prepared_query { create: true query { id: "2" name: "two"
          service { service: "big" tags: "!t0" only_passing: true } } } })");
  Random random(5);
  for (int i = 0; i < 500; ++i) Load(registry::RandomChange("big", 500, 0, random));
  Advance();
  Lines secondary = WithoutSoa(Transfer(RrType::kAxfr));
  for (int round = 0; round < 40; ++round) {
    const uint32_t serial = store_->serial();
    // The service shrinks below the size for buckets, and grows again.
    for (int i = 0; i < 30; ++i) {
      Load(registry::RandomChange("big", 500, round % 30 < 20 ? 85 : 0, random));
    }
    ASSERT_NE(Advance(), nullptr);
    const std::vector<std::string> changes = Transfer(RrType::kIxfr, serial);
    const Lines whole = WithoutSoa(Transfer(RrType::kAxfr));
    if (store_->Get(zone_)->ChangesSince(serial)) {
      Patch(secondary, changes);
      ASSERT_EQ(secondary, whole) << "round " << round;
    }
    secondary = whole;
    for (const std::string name : {"big.service", "t1.big.service", "one.query", "two.query"}) {
      for (const RrType type : {RrType::kA, RrType::kAaaa, RrType::kSrv}) {
        const std::string start = absl::StrFormat("%s.consul. 0 IN %s ", name, TypeName(type));
        std::vector<std::string> in_zone;
        std::ranges::copy_if(whole, std::back_inserter(in_zone),
                             [&start](const std::string& line) { return line.starts_with(start); });
        const Judged answer = Ask(name + ".consul.", type, 0, Transport::kTcp);
        const std::set<std::string> answered(answer.answer.begin(), answer.answer.end());
        ASSERT_THAT(in_zone, testing::ElementsAreArray(answered)) << start << "in round " << round;
      }
    }
  }
}

TEST_F(ZoneTest, RecordsThatWereLeftOutMoveUpWhenOthersGo) {
  Random random(6);
  for (int i = 0; i < 4000; ++i) Load(registry::RandomChange("big", 4000, 0, random));
  Advance();
  for (int i = 0; i < 200; ++i) Load(registry::RandomChange("big", 4000, 70, random));
  const std::shared_ptr<const ZoneVersion> version = Advance();
  const Lines followed = WithoutSoa(Transfer(RrType::kAxfr));
  EXPECT_LT(version->changes.back()->octets, 600'000U);
  ZoneHistory anew(config_, options_);
  store_->Publish({anew.Advance(Newest())});
  EXPECT_TRUE(WithoutSoa(Transfer(RrType::kAxfr)) == followed);
}

TEST_F(ZoneTest, RefersToTheServersForOtherDatacenters) {
  datacenters_ = {"dc2", "node"};
  const Lines zone = Rebuild();
  EXPECT_THAT(
      zone, IsSupersetOf({"dc2.consul. 5 IN NS ns.consul.", "dc2.dc.consul. 5 IN DNAME dc2.consul.",
                          "addr.consul. 5 IN DNAME addr.dc1.consul."}));
  EXPECT_THAT(zone, Not(Contains(StartsWith("node.consul."))));
  options_.is_whole_zone = false;
  EXPECT_THAT(Rebuild(), Each(Not(testing::ContainsRegex(R"(dc2|^addr|^\*)"))));
}

TEST_F(ZoneTest, AQueryWithoutInstancesLeadsToWhereItFailsOver) {
  datacenters_ = {"dc2", "dc3"};
  LoadText(R"(
      commands { set_prepared_query { create: true query { id: "1" name: "one"
          service { service: "db" tags: "Main" failover { datacenters: "DC2" datacenters: "x" } } } } }
      commands { set_prepared_query { create: true query { id: "2" name: "any"
          service { service: "db" failover { nearest_n: 1 } } } } }
      commands { set_prepared_query { create: true query { id: "3" name: "strict"
          service { service: "db" only_passing: true failover { datacenters: "dc2" } } } } }
      commands { set_prepared_query { create: true query { id: "4" name: "local"
          service { service: "db" } } } })");
  Lines zone = Rebuild();
  const Lines failed_over = zone;
  EXPECT_THAT(zone,
              IsSupersetOf({"one.query.consul. 0 IN CNAME main.db.service.dc2.consul.",
                            "_one._tcp.query.dc1.consul. 0 IN CNAME main.db.service.dc2.consul.",
                            "any.query.consul. 0 IN NS ns.consul.",
                            "strict.query.consul. 0 IN NS ns.consul."}));
  EXPECT_THAT(zone, Not(Contains(StartsWith("local."))));
  uint32_t serial = store_->serial();
  LoadText(R"(commands { register { node { name: "n" address: "10.7.0.1" }
                                    services { name: "db" port: 5 tags: "main" } } })");
  Advance();
  Patch(zone, Transfer(RrType::kIxfr, std::exchange(serial, store_->serial())));
  EXPECT_THAT(zone, IsSupersetOf({"one.query.consul. 0 IN A 10.7.0.1",
                                  "_any._tcp.query.consul. 0 IN SRV 1 1 5 n.node.dc1.consul."}));
  EXPECT_THAT(zone, Not(Contains(testing::ContainsRegex("query.* IN (NS|CNAME) (ns|main)"))));
  LoadText(R"(commands { deregister { node: "n" } })");
  Advance();
  Patch(zone, Transfer(RrType::kIxfr, serial));
  EXPECT_EQ(zone, failed_over);
}

TEST_F(ZoneTest, AQueryShowsOnlyWhatItsTokenMayRead) {
  datacenters_ = {"dc2"};
  std::string text = R"(
      commands { set_prepared_query { create: true query { id: "1" name: "own" token: "t"
          service { service: "db" failover { datacenters: "dc2" } } } } }
      commands { set_prepared_query { create: true query { id: "2" name: "large" token: "t"
          service { service: "big" } } } }
      commands { set_prepared_query { create: true query { id: "3" name: "geo-" token: "t"
          template { type: "name_prefix_match" } service { service: "${name.suffix}" } } } }
      commands { register { node { name: "live" address: "10.7.0.1" }
                            services { name: "db" } services { name: "big" } } }
      commands { register { node { name: "test" address: "10.7.0.2" } services { name: "db" } } })";
  for (size_t i = 0; i < 2 * registry::kSmallServiceMax; ++i) {
    text += absl::StrFormat(
        R"(commands { register { node { name: "test-%d" address: "10.8.%d.%d" } services { name: "big" } } })",
        i, i / 256, i % 256);
  }
  LoadText(text);
  Lines zone = Rebuild();
  const Lines unrestricted = zone;
  int64_t changed_unix_s = snapshots_.back()->changed_unix_s();
  // Returns the addresses and referrals of the queries in the next version.
  const auto restrict_to = [&](QueryViewers viewers) {
    viewers_ = std::move(viewers);
    store_->Publish({history_->Advance(Newest(), ++changed_unix_s)});
    zone = WithoutSoa(Transfer(RrType::kAxfr));
    Lines found;
    for (const std::string& line : zone) {
      for (const char* name : {"own", "large", "geo-db", "geo-big"}) {
        if (line.starts_with(std::string(name) + ".query.consul.") &&
            line.find(" SRV ") == std::string::npos)
          found.insert(line);
      }
    }
    return found;
  };
  const auto live_only = std::make_shared<const acl::Authorizer>(
      std::vector<acl::Rule>{{acl::Resource::kService, true, "", acl::Level::kRead},
                             {acl::Resource::kNode, false, "live", acl::Level::kRead}},
      acl::Authorizer::Otherwise::kDeny, "");
  EXPECT_EQ(
      restrict_to({{acl::DigestOf("t"), live_only}}),
      (Lines{"own.query.consul. 0 IN A 10.7.0.1", "large.query.consul. 0 IN A 10.7.0.1",
             "geo-db.query.consul. 0 IN A 10.7.0.1", "geo-big.query.consul. 0 IN A 10.7.0.1"}));
  EXPECT_THAT(
      zone, Not(Contains(testing::ContainsRegex("(own|large|geo-db|geo-big).*query.*SRV.*test"))));
  EXPECT_EQ(restrict_to({{acl::DigestOf("t"), acl::Authorizer::Nothing()}}),
            Lines{"own.query.consul. 0 IN NS ns.consul."})
      << "an alias would show what the token may not read";
  restrict_to({});
  EXPECT_EQ(zone, unrestricted);
}

TEST_F(ZoneTest, AnIncrementalTransferFollowsTheTokenOfAQuery) {
  LoadText(R"(
      commands { set_prepared_query { create: true query { id: "1" name: "own" token: "t"
          service { service: "db" } } } }
      commands { register { node { name: "one" address: "10.7.0.1" } services { name: "db" } } }
      commands { register { node { name: "two" address: "10.7.0.2" } services { name: "db" } } })");
  Lines zone = Rebuild();
  int64_t changed_unix_s = snapshots_.back()->changed_unix_s();
  const auto only = [](const std::string& node) {
    return std::make_shared<const acl::Authorizer>(
        std::vector<acl::Rule>{{acl::Resource::kService, true, "", acl::Level::kRead},
                               {acl::Resource::kNode, false, node, acl::Level::kRead}},
        acl::Authorizer::Otherwise::kDeny, "");
  };
  const struct {
    std::string_view shows;
    QueryViewers viewers;
    size_t first, second;  // Address records of each node.
  } kRows[] = {{"the token is restricted", {{acl::DigestOf("t"), only("one")}}, 1, 0},
               {"its policy changes", {{acl::DigestOf("t"), only("two")}}, 0, 1},
               {"it is deleted", {{acl::DigestOf("t"), acl::Authorizer::Nothing()}}, 0, 0},
               {"it may read everything", {}, 1, 1}};
  for (const auto& row : kRows) {
    SCOPED_TRACE(row.shows);
    viewers_ = row.viewers;
    const uint32_t serial = store_->serial();
    store_->Publish({history_->Advance(Newest(), ++changed_unix_s)});
    const std::vector<std::string> changes = Transfer(RrType::kIxfr, serial);
    ASSERT_THAT(changes.at(1), HasSubstr(" SOA ")) << "expected an incremental transfer";
    Patch(zone, changes);
    EXPECT_EQ(zone, WithoutSoa(Transfer(RrType::kAxfr)));
    EXPECT_EQ(zone.count("own.query.consul. 0 IN A 10.7.0.1"), row.first);
    EXPECT_EQ(zone.count("own.query.consul. 0 IN A 10.7.0.2"), row.second);
  }
}

TEST_F(ZoneTest, ListsATemplateForEachService) {
  Lines zone = Rebuild();
  const auto change = [&](const std::string& text) {
    const uint32_t serial = store_->serial();
    LoadText(text);
    Advance();
    Patch(zone, Transfer(RrType::kIxfr, serial));
    EXPECT_EQ(zone, WithoutSoa(Transfer(RrType::kAxfr)));
  };
  change(R"(commands { set_prepared_query { create: true query { id: "1" name: "geo-"
      template { type: "name_prefix_match" } service { service: "${name.suffix}" } } } })");
  change(
      R"(commands { register { node { name: "n" address: "10.7.0.1" } services { name: "db" } } })");
  EXPECT_THAT(zone, IsSupersetOf({"geo-web.query.consul. 0 IN A 10.0.0.1",
                                  "geo-db.query.consul. 0 IN A 10.7.0.1"}));
  change(R"(commands { set_prepared_query { create: true query { id: "2" name: "geo-web"
      service { service: "db" } } } })");
  EXPECT_THAT(zone, Contains("geo-web.query.consul. 0 IN A 10.7.0.1"));
  change(R"(commands { delete_prepared_query { id: "2" } })");
  EXPECT_EQ(zone, Rebuild());
  change(R"(commands { delete_prepared_query { id: "1" } })");
  EXPECT_THAT(zone, Not(Contains(HasSubstr("geo-"))));
}

class SteeredZoneTest : public ZoneTest {
 protected:
  void Entry(const std::string& text) { LoadText("commands { set_entry { " + text + " } }"); }
  void Delete(const std::string& kind, const std::string& name) {
    LoadText(
        absl::StrFormat("commands { delete_entry { kind: 'service-%s' name: '%s' } }", kind, name));
  }
  void Add(const std::string& service, int number, const std::string& status = "PASSING") {
    LoadText(
        absl::StrFormat("commands { register { node { name: 'n%d' address: '10.7.0.%d' } services "
                        "{ name: '%s' port: 80 "
                        "tags: 't%d' } checks { id: 'c' status: HEALTH_STATUS_%s } } }",
                        number, number, service, number, status));
  }
  // The zone of a secondary that has taken each change. It must be the one that is transferred
  // whole.
  const Lines& Follow() {
    const std::optional<uint32_t> serial =
        is_following_ ? std::optional(store_->serial()) : std::nullopt;
    is_following_ = true;
    if (Advance() == nullptr) return secondary_;
    const Lines whole = WithoutSoa(Transfer(RrType::kAxfr));
    if (serial && store_->Get(zone_)->ChangesSince(*serial)) {
      Patch(secondary_, Transfer(RrType::kIxfr, serial));
      EXPECT_EQ(secondary_, whole);
    }
    return secondary_ = whole;
  }
  // Type and data of each record of NAME.service.consul.
  std::vector<std::string> Records(const std::string& name) {
    const std::string start = name + ".service.consul. 0 IN ";
    std::vector<std::string> records;
    for (const std::string& line : Follow()) {
      if (line.starts_with(start)) records.push_back(line.substr(start.size()));
    }
    return records;
  }

 private:
  Lines secondary_;
  bool is_following_ = false;
};

TEST_F(SteeredZoneTest, FollowsAnAliasASplitAndAFailover) {
  using testing::ElementsAre;
  Add("blue", 1);
  Add("green", 2);
  Add("green", 3);
  const Lines plain = Follow();
  Entry("resolver { name: 'shop' redirect { service: 'blue' } }");
  EXPECT_THAT(Records("shop"), ElementsAre("A 10.7.0.1", "SRV 1 1 80 n1.node.dc1.consul."));
  EXPECT_THAT(Records("t1.shop"), Contains("A 10.7.0.1"));
  Entry(
      "splitter { name: 'blue' splits { weight: 1000 } splits { weight: 9000 service: 'green' } }");
  EXPECT_THAT(
      Records("shop"),
      ElementsAre("A 10.7.0.2", "A 10.7.0.3", "SRV 1 14563 80 n1.node.dc1.consul.",
                  "SRV 1 65535 80 n2.node.dc1.consul.", "SRV 1 65535 80 n3.node.dc1.consul."));
  EXPECT_THAT(Records("t1.shop"), Contains("A 10.7.0.1")) << "a tag follows no split";
  Delete("splitter", "blue");
  Entry("resolver { name: 'blue' failover { key: '*' value { service: 'green' } } }");
  Add("blue", 1, "CRITICAL");
  EXPECT_THAT(Records("shop"), IsSupersetOf({"A 10.7.0.2", "A 10.7.0.3"}));
  EXPECT_THAT(Records("t1.shop"), ElementsAre());
  Add("blue", 1);
  Entry("resolver { name: 'shop' redirect { service: 'green' } }");
  EXPECT_THAT(Records("t1.shop"), ElementsAre());
  EXPECT_THAT(Records("t2.shop"), Contains("A 10.7.0.2"));
  Delete("resolver", "shop");
  Delete("resolver", "blue");
  EXPECT_EQ(Follow(), plain);
}

TEST_F(SteeredZoneTest, FollowsLargeTargetsChangeByChange) {
  const std::string subsets = "subsets { key: 'one' value { filter: 't1 in Service.Tags' } } ";
  const std::string entries[] = {
      "resolver { name: 'big' " + subsets + "}",
      "resolver { name: 'alias' redirect { service: 'big' } }",
      "resolver { name: 'alias' redirect { service: 'big' subset: 'one' } }",
      "resolver { name: 'big' " + subsets + "default_subset: 'one' }",
      R"(splitter { name: 'big' splits { weight: 9000 subset: 'one' }
                                splits { weight: 1000 service: 'web' } })",
      "resolver { name: 'alias' redirect { service: 'web' } }"};
  Random random(5);
  for (int i = 0; i < 400; ++i) Load(registry::RandomChange("big", 400, 0, random));
  Advance();
  for (const std::string& entry : entries) {
    Entry(entry);
    Advance();
    for (int i = 0; i < 10; ++i) Load(registry::RandomChange("big", 400, 30, random));
    Advance();
    ZoneContent anew(config_, options_);
    anew.Update(Newest());
    const auto records_of = [](const ZonePages& pages) {
      std::multiset<std::pair<std::string, ZoneRecord>> records;
      for (const auto& page : pages) {
        for (const auto& part : *page) {
          if (part == nullptr) continue;
          for (const OwnedRecords& name : part->names) {
            for (const ZoneRecord& record : *name.records) records.emplace(name.labels, record);
          }
        }
      }
      return records;
    };
    ASSERT_TRUE(records_of(store_->Get(zone_)->pages) == records_of(anew.pages())) << entry;
  }
}

TEST_F(SteeredZoneTest, ASplitThatDoesNotFitKeepsEveryTarget) {
  LoadBig("big", 1600);
  Add("small", 1);
  Entry(
      "splitter { name: 'shop' splits { weight: 1000 service: 'big' } splits { weight: 9000 "
      "service: 'small' } }");
  ZoneContent content(config_, options_);
  uint64_t sum = 0;
  for (const OwnedRecords& name : content.Update(Newest()).added) {
    if (name.labels != "\4shop\7service") continue;
    for (const ZoneRecord& record : *name.records) {
      if (record.type == RrType::kSrv) sum += LoadU16(AsOctets(record.rdata).data() + 2);
    }
  }
  EXPECT_NEAR(65535.0 / static_cast<double>(sum), 0.9, 0.01);
}

TEST_F(SteeredZoneTest, ARemoteTargetIsAnAliasOrAReferral) {
  using testing::ElementsAre;
  Add("db", 1);
  Entry("resolver { name: 'db' failover { key: '*' value { datacenters: ['dc2', 'dc3'] } } }");
  Entry("resolver { name: 'far' redirect { service: 'db' datacenter: 'dc2' } }");
  datacenters_ = {"dc2"};
  EXPECT_THAT(Records("db"), Contains("A 10.7.0.1"));
  EXPECT_THAT(Records("far"), ElementsAre("NS ns.consul."));
  Add("db", 1, "CRITICAL");
  EXPECT_THAT(Records("db"), ElementsAre("CNAME db.service.dc2.consul."));
  datacenters_ = {"dc2", "dc3"};
  Add("other", 2);  // A version needs a new serial.
  EXPECT_THAT(Records("db"), ElementsAre("NS ns.consul."));
  Add("db", 1);
  EXPECT_THAT(Records("db"), ElementsAre("A 10.7.0.1", "SRV 1 1 80 n1.node.dc1.consul."));
}

TEST_F(SteeredZoneTest, ListsOnlyPublishedNamesAndInstances) {
  options_.services = {"shop", "leak"};
  options_.tags = {"t1", "t2"};
  Rebuild();
  Add("blue", 1);
  Add("green", 2);
  Add("secret", 3);
  Entry("resolver { name: 'blue' redirect { service: 'green' } }");
  Entry("resolver { name: 'hidden' redirect { service: 'blue' } }");
  Entry("resolver { name: 'shop' redirect { service: 'hidden' } }");
  Entry("resolver { name: 'leak' redirect { service: 'secret' } }");
  EXPECT_THAT(Records("shop"), Contains("A 10.7.0.2"));
  EXPECT_THAT(Records("blue"), Contains("A 10.7.0.2"));
  EXPECT_THAT(Follow(), Each(Not(testing::ContainsRegex("hidden|leak|secret|10.7.0.3"))));
}

TEST_F(ZoneTest, PublishesOnlyWhatIsChosen) {
  options_.services = {"sing*"};
  options_.tags = {"v1"};
  options_.node_meta = false;
  Lines zone = Rebuild();
  EXPECT_THAT(zone, IsSupersetOf({"consul. 0 IN NS ns.consul.", "ns.consul. 0 IN A 10.0.0.2",
                                  "single.service.consul. 0 IN A 10.9.0.1",
                                  "web.service.consul. 0 IN A 10.0.0.2",
                                  "beta.node.consul. 0 IN A 10.0.0.2"}));
  EXPECT_THAT(zone, Each(Not(testing::ContainsRegex(R"(hosted|dual|^consul\.service|rack=)"))));
  options_.nodes = false;
  options_.name_servers = {*Name::FromText("dns1.example.net")};
  options_.ttls = {30, 60};
  options_.services.emplace_back("big");
  LoadBig("big", 200);
  zone = Rebuild();
  EXPECT_THAT(zone,
              IsSupersetOf({"consul. 3600 IN NS dns1.example.net.",
                            "web.service.consul. 30 IN SRV 1 1 8080 0a000002.addr.dc1.consul.",
                            "0a000002.addr.dc1.consul. 30 IN A 10.0.0.2"}));
  EXPECT_THAT(zone, Each(Not(testing::ContainsRegex(R"(\.node\.|^ns\.| [0-9] IN )"))));
}

TEST_F(ZoneTest, TheDatacenterIsAZoneOfItsOwnIfOffered) {
  const Lines whole = Rebuild();
  zone_ = *Name::FromText("DC1.consul.");
  EXPECT_THAT(Ask("dc1.consul.", RrType::kSoa).answer,
              testing::ElementsAre(StartsWith("consul. 0 IN SOA")));
  config_.transferred_zones.push_back(zone_);
  zone_ = zone_.Lower();
  EXPECT_THAT(Ask("dc1.consul.", RrType::kSoa).answer,
              testing::ElementsAre(StartsWith("dc1.consul. 0 IN SOA ns.consul.")));
  Lines expected = {"dc1.consul. 0 IN NS beta.node.dc1.consul."};
  for (const std::string& line : whole) {
    if (line.substr(0, line.find(' ')).ends_with(".dc1.consul.")) expected.insert(line);
  }
  Lines zone = WithoutSoa(Transfer(RrType::kAxfr));
  EXPECT_EQ(zone, expected);
  const uint32_t serial = store_->serial();
  LoadBig("more", 3);
  Advance();
  Patch(zone, Transfer(RrType::kIxfr, serial));
  EXPECT_EQ(zone, WithoutSoa(Transfer(RrType::kAxfr)));
}

TEST_F(ZoneTest, IsForThoseWhoMayHaveIt) {
  Advance();
  const auto ask = [this](std::vector<uint8_t> request, const char* client,
                          Transport transport = Transport::kTcp) {
    EXPECT_EQ(HandleRaw(request, transport).outcome, Outcome::kTransfer);
    TransferAnswer answer = AnswerTransfer(request, query_, transfer_, *IpAddress::Parse(client),
                                           transport, clock_, reply_);
    if (answer.messages != nullptr) return std::string("zone");
    return absl::StrFormat("rcode %d", reply_[3] & 0x0f);
  };
  const std::vector<uint8_t> plain = MakeQuery("consul.", RrType::kAxfr);
  EXPECT_EQ(ask(plain, "192.0.2.9"), "zone");
  EXPECT_EQ(ask(plain, "198.51.100.1"), "rcode 5");
  EXPECT_EQ(ask(plain, "192.0.2.9", Transport::kUdp), "rcode 5") << "it would not fit";
  const TsigKey key = *TsigKey::Parse("xfr:c2VjcmV0");
  const TsigKey other = *TsigKey::Parse("xfr:b3RoZXI=");
  transfer_->keys = {key};
  std::vector<uint8_t> good = plain, bad = plain;
  TsigContext(key).Sign(good, clock_.Now());
  TsigContext(other).Sign(bad, clock_.Now());
  EXPECT_EQ(ask(plain, "192.0.2.9"), "rcode 5");
  EXPECT_EQ(ask(bad, "192.0.2.9"), "rcode 9");
  EXPECT_EQ(ask(good, "192.0.2.9"), "zone");
  EXPECT_EQ(ask(good, "198.51.100.1"), "rcode 5") << "the key does not open the network";
  transfer_->allow.clear();
  EXPECT_EQ(ask(good, "198.51.100.1"), "zone") << "unless only keys are asked for";
  clock_.Advance(absl::Hours(1));
  EXPECT_EQ(ask(good, "192.0.2.9"), "rcode 9") << "replayed";
}

TEST_F(ZoneTest, OnlyTheZoneItselfIsTransferred) {
  for (const char* name : {"web.service.consul.", "example.com."}) {
    EXPECT_EQ(HandleRaw(MakeQuery(name, RrType::kAxfr), Transport::kTcp).outcome, Outcome::kReply);
  }
  config_.transfer = nullptr;
  EXPECT_EQ(HandleRaw(MakeQuery("consul.", RrType::kAxfr), Transport::kTcp).outcome,
            Outcome::kReply);
}

}  // namespace
}  // namespace pharos::dns
