// The updater against a primary that is a list of records, and does as RFC 2136 says.
#include "dns/transfer/zone_updater.h"

#include <gmock/gmock.h>

#include <algorithm>
#include <map>
#include <set>
#include <tuple>

#include "base/check.h"
#include "base/testing/manual_clock.h"
#include "dns/transfer/requests.h"
#include "dns/wire/types.h"

namespace pharos::dns {
namespace {

using ::testing::Contains;
using ::testing::ElementsAre;
using ::testing::Not;

class Primary {
 public:
  using Record = std::tuple<std::string, RrType, std::string>;  // Owner, type, RDATA.

  std::vector<uint8_t> Answer(Octets request) {
    Name name;
    size_t offset = *ReadName(request, kHeaderOctets, name);
    const auto qtype = static_cast<RrType>(LoadU16(&request[offset]));
    offset += 4;
    std::vector<uint8_t> reply(request.begin(), request.begin() + static_cast<ptrdiff_t>(offset));
    reply[2] |= 0x80;
    std::fill(reply.begin() + 6, reply.begin() + 12, uint8_t{0});
    if ((request[2] >> 3) == static_cast<uint8_t>(kOpcodeUpdate)) {
      reply[3] = Update(request, offset);
      return reply;
    }
    if (name.ToText() == unreadable) {
      reply[3] = static_cast<uint8_t>(Rcode::kServFail);
      return reply;
    }
    uint16_t count = 0;
    const auto add = [&](const std::string& rdata) {
      AppendRecord(reply, {}, RrClass::kIn, {qtype, ttls[{name.ToText(), qtype}], rdata});
      ++count;
    };
    if (qtype == RrType::kSoa) {
      std::string soa(22, '\0');
      StoreU32(reinterpret_cast<uint8_t*>(&soa[2]), serial);
      add(soa);
    }
    for (auto at = records.lower_bound({name.ToText(), qtype, ""});
         at != records.end() && std::get<0>(*at) == name.ToText() && std::get<1>(*at) == qtype;
         ++at) {
      add(std::get<2>(*at));
    }
    StoreU16(&reply[6], count);
    if (count == 0) reply[3] = 3;
    return reply;
  }

  // What is there beside the markers.
  std::vector<std::string> Addresses() const {
    std::vector<std::string> owners;
    for (const auto& [owner, type, rdata] : records) {
      if (type == RrType::kA) owners.push_back(owner + " " + std::to_string(rdata.back()));
    }
    return owners;
  }

  std::set<Record> records;
  std::map<std::pair<std::string, RrType>, uint32_t> ttls;
  uint32_t serial = 1;
  int updates_received = 0;
  std::string refused;     // An owner it does not take.
  std::string unreadable;  // An owner that it answers with SERVFAIL.
  size_t largest = 0;

 private:
  uint8_t Update(Octets request, size_t offset) {
    largest = std::max(largest, request.size());
    ++updates_received;
    std::set<Record> next = records;
    const int prerequisites = LoadU16(&request[6]);
    const int updates = LoadU16(&request[8]);
    for (int i = 0; i < prerequisites + updates; ++i) {
      Name owner;
      ByteReader reader(request, *ReadName(request, offset, owner));
      const auto type = static_cast<RrType>(reader.U16());
      const auto rr_class = static_cast<RrClass>(reader.U16());
      const uint32_t ttl_s = reader.U32();
      const std::string rdata(AsText(reader.Take(reader.U16())));
      CHECK(reader.ok());
      offset = reader.offset();
      const Record record{owner.ToText(), type, rdata};
      if (i < prerequisites) {
        const auto first = records.lower_bound({owner.ToText(), type, ""});
        const bool there = first != records.end() && std::get<0>(*first) == owner.ToText() &&
                           std::get<1>(*first) == type;
        if (there == (rr_class == RrClass::kNone)) return there ? 7 : 8;
      } else if (rr_class == RrClass::kNone) {
        next.erase(record);
      } else {
        if (owner.ToText() == refused) return 5;
        next.insert(record);
        ttls[{owner.ToText(), type}] = ttl_s;
      }
    }
    if (next != records) ++serial;
    records = std::move(next);
    return 0;
  }
};

class ZoneUpdaterTest : public testing::Test {
 protected:
  static std::string Labels(const std::string& name) {
    const Name whole = *Name::FromText(name);
    return std::string(AsText(whole.wire().first(whole.size() - 1)));
  }
  static std::vector<OwnedRecords> Names(
      const std::vector<std::pair<std::string, char>>& addresses) {
    std::vector<OwnedRecords> names;
    names.reserve(addresses.size());
    for (const auto& [name, last] : addresses) {
      names.push_back({Labels(name), std::make_shared<const ZoneRecords>(ZoneRecords{
                                         {RrType::kA, 0, std::string("\x0a\0\0", 3) + last}})});
    }
    return names;
  }
  static OwnedRecords Alias(const std::string& name, const std::string& target) {
    const ZoneRecords records{{RrType::kCname, 0, Labels(target) + '\0'}};
    return {Labels(name), std::make_shared<const ZoneRecords>(records)};
  }

  // One connection, answered in reverse order. False if there is nothing to send.
  bool Exchange(ZoneUpdater& updater) {
    const std::vector<std::vector<uint8_t>> messages = updater.TakeMessages(now_);
    size_t left = cut_off_ ? 0 : std::min(messages.size(), responses_max_);
    while (left > 0) updater.OnResponse(primary_.Answer(messages[--left]), now_);
    updater.OnFailure("closed", now_);
    return !messages.empty();
  }
  // Until the updater waits for the time to pass.
  void Run(ZoneUpdater& updater) {
    for (int i = 0; i < 5000; ++i) {
      if (!Exchange(updater)) return;
    }
    FAIL() << "it never ends";
  }
  int CountExchangesUntilGone(ZoneUpdater& updater, const std::string& address) {
    int count = 0;
    while (std::ranges::count(primary_.Addresses(), address) > 0 && Exchange(updater)) ++count;
    EXPECT_THAT(primary_.Addresses(), Not(Contains(address)));
    return count;
  }
  static std::vector<OwnedRecords> ManyNames(int count) {
    std::vector<std::pair<std::string, char>> many;
    many.reserve(static_cast<size_t>(count));
    for (int i = 0; i < count; ++i) many.emplace_back("n" + std::to_string(i), 1);
    return Names(many);
  }
  void Pass(ZoneUpdater& updater, absl::Duration time) {
    const MonotonicTime end = now_ + time;
    while (now_ < end) {
      now_ = std::max(std::min(updater.next_due(), end), now_ + absl::Milliseconds(1));
      Run(updater);
    }
  }

  const Name zone_ = *Name::FromText("example.com."), domain_ = *Name::FromText("svc.example.com.");
  const Primary::Record owner_record_{"_pharos-owner.svc.example.com.", RrType::kTxt,
                                      "\016datacenter=dc1"};
  Primary primary_;
  bool cut_off_ = false;
  size_t responses_max_ = SIZE_MAX;  // On one connection.
  const ManualClock clock_;
  MonotonicTime now_ = clock_.Monotonic();
  ZoneUpdater updater_{zone_, domain_, "dc1", std::nullopt, clock_, 1};
};

TEST_F(ZoneUpdaterTest, WritesWhatIsWantedAndLeavesTheRest) {
  const Primary::Record theirs{"web.svc.example.com.", RrType::kA, std::string("\xc0\0\2\7", 4)};
  primary_.records.insert(theirs);
  updater_.Change({.removed = {}, .added = Names({{"web", 1}, {"db", 2}})});
  Run(updater_);
  EXPECT_THAT(primary_.Addresses(), ElementsAre("db.svc.example.com. 2", "web.svc.example.com. 1",
                                                "web.svc.example.com. 7"));
  updater_.Change({.removed = Names({{"web", 1}}), .added = Names({{"api", 3}})});
  Run(updater_);
  EXPECT_THAT(primary_.Addresses(), ElementsAre("api.svc.example.com. 3", "db.svc.example.com. 2",
                                                "web.svc.example.com. 7"));
  const uint32_t serial = primary_.serial;
  Pass(updater_, absl::Minutes(30));
  EXPECT_EQ(primary_.serial, serial) << "there was nothing to do";
}

TEST_F(ZoneUpdaterTest, ARecordThatSomebodyElseWroteFirstOutlivesTheInstance) {
  primary_.records.insert({"web.svc.example.com.", RrType::kA, std::string("\x0a\0\0\1", 4)});
  const std::vector<OwnedRecords> web = Names({{"web", 1}, {"web", 2}});
  updater_.Change({.removed = {}, .added = web});
  Run(updater_);
  ZoneUpdater next(zone_, domain_, "dc1", std::nullopt, clock_, 2);
  next.Change({.removed = {}, .added = web});
  Run(next);
  EXPECT_EQ(primary_.Addresses().size(), 2U);
  next.Change({.removed = web, .added = {}});
  Run(next);
  EXPECT_THAT(primary_.Addresses(), ElementsAre("web.svc.example.com. 1"));
}

TEST_F(ZoneUpdaterTest, ANameThatCannotBeReadIsNotTakenForEmpty) {
  primary_.records.insert({"web.svc.example.com.", RrType::kA, std::string("\x0a\0\0\1", 4)});
  primary_.unreadable = "web.svc.example.com.";
  const std::vector<OwnedRecords> web = Names({{"web", 1}, {"web", 2}});
  updater_.Change({.removed = {}, .added = web});
  Run(updater_);
  primary_.unreadable.clear();
  Pass(updater_, absl::Minutes(1));
  EXPECT_EQ(primary_.Addresses().size(), 2U);
  updater_.Change({.removed = web, .added = {}});
  Run(updater_);
  EXPECT_THAT(primary_.Addresses(), ElementsAre("web.svc.example.com. 1"));
}

TEST_F(ZoneUpdaterTest, LeavesTheAliasOfSomebodyElse) {
  const Primary::Record theirs{"db.svc.example.com.", RrType::kCname, Labels("theirs.test") + '\0'};
  primary_.records.insert(theirs);
  updater_.Change({.removed = {}, .added = {Alias("db", "ours.test")}});
  Run(updater_);
  EXPECT_THAT(primary_.records, ElementsAre(owner_record_, theirs));
}

TEST_F(ZoneUpdaterTest, PutsNoAliasBesideTheAddressOfSomebodyElse) {
  const Primary::Record theirs{"db.svc.example.com.", RrType::kA, "...."};
  primary_.records.insert(theirs);
  updater_.Change({.removed = {}, .added = {Alias("db", "ours.test")}});
  Run(updater_);
  EXPECT_THAT(primary_.records, ElementsAre(owner_record_, theirs));
}

TEST_F(ZoneUpdaterTest, AnotherServerGoesOnWhereOneStopped) {
  updater_.Change({.removed = {}, .added = Names({{"old", 1}, {"kept", 2}})});
  Run(updater_);
  primary_.records.insert({"mail.example.com.", RrType::kA, "...."});
  ZoneUpdater next(zone_, domain_, "dc1", std::nullopt, clock_, 2);
  next.Change({.removed = {}, .added = Names({{"kept", 2}, {"new", 3}})});
  Run(next);
  EXPECT_THAT(primary_.Addresses(), ElementsAre("kept.svc.example.com. 2", "mail.example.com. 46",
                                                "new.svc.example.com. 3"));
}

TEST_F(ZoneUpdaterTest, PutsRightWhatSomebodyHasEmptied) {
  updater_.Change({.removed = {}, .added = Names({{"web", 1}, {"db", 2}})});
  Run(updater_);
  Pass(updater_, absl::Minutes(1));
  const auto before = primary_.records;
  primary_.records.clear();
  ++primary_.serial;
  Pass(updater_, absl::Seconds(15));
  EXPECT_EQ(primary_.records, before);
  // One record alone.
  std::erase_if(primary_.records, [](const Primary::Record& record) {
    return std::get<0>(record) == "db.svc.example.com.";
  });
  ++primary_.serial;
  Pass(updater_, absl::Seconds(15));
  EXPECT_EQ(primary_.records, before);
  // And while there is always something to write, which the serial number does not tell from that.
  primary_.records.clear();
  updater_.Change({.removed = {}, .added = Names({{"api", 3}})});
  Run(updater_);
  EXPECT_EQ(primary_.Addresses().size(), 3U);
}

TEST_F(ZoneUpdaterTest, CatchesUpAfterItWasCutOff) {
  updater_.Change({.removed = {}, .added = Names({{"web", 1}, {"db", 2}})});
  Run(updater_);
  cut_off_ = true;
  Pass(updater_, absl::Minutes(5));
  updater_.Change({.removed = Names({{"web", 1}}), .added = Names({{"api", 3}})});
  Pass(updater_, absl::Minutes(5));
  EXPECT_GT(updater_.counts().failures, 5U);
  EXPECT_LT(updater_.counts().failures, 100U);
  cut_off_ = false;
  Pass(updater_, absl::Seconds(16));
  EXPECT_THAT(primary_.Addresses(), ElementsAre("api.svc.example.com. 3", "db.svc.example.com. 2"));
}

TEST_F(ZoneUpdaterTest, OneNameThatIsRefusedKeepsNoOtherOut) {
  primary_.refused = "n77.svc.example.com.";
  updater_.Change({.removed = {}, .added = ManyNames(300)});
  Run(updater_);
  EXPECT_EQ(primary_.Addresses().size(), 299U);
  EXPECT_EQ(updater_.counts().refused_records, 1U);
  EXPECT_LT(primary_.largest, 32U * 1024);
  EXPECT_EQ(updater_.backlog(), 0U);
}

TEST_F(ZoneUpdaterTest, WhatWasRefusedIsTriedAgainWhileOtherNamesChangeAllTheTime) {
  primary_.refused = "web.svc.example.com.";
  updater_.Change({.removed = {}, .added = Names({{"web", 1}})});
  Run(updater_);
  primary_.refused.clear();
  const std::vector<OwnedRecords> db = Names({{"db", 2}});
  for (const MonotonicTime end = now_ + 2 * ZoneUpdater::kAuditInterval; now_ < end;) {
    updater_.Change({.removed = {}, .added = db});
    Pass(updater_, absl::Seconds(1));
    updater_.Change({.removed = db, .added = {}});
    Pass(updater_, absl::Seconds(1));
  }
  EXPECT_THAT(primary_.Addresses(), ElementsAre("web.svc.example.com. 1"));
}

TEST_F(ZoneUpdaterTest, RetriesARefusedNameWithBackoff) {
  std::vector<std::pair<std::string, char>> instances;
  for (char i = 1; i <= 50; ++i) instances.emplace_back("my_api", i);
  primary_.refused = "my_api.svc.example.com.";
  updater_.Change({.removed = {}, .added = Names({{"web", 1}})});
  Run(updater_);
  updater_.Change({.removed = {}, .added = Names(instances)});
  while (updater_.refused_now() == 0) ASSERT_TRUE(Exchange(updater_));
  updater_.Change({.removed = Names({{"web", 1}}), .added = {}});
  EXPECT_EQ(CountExchangesUntilGone(updater_, "web.svc.example.com. 1"), 1);
  Run(updater_);
  EXPECT_EQ(updater_.refused_now(), 50U);
  primary_.updates_received = 0;
  Pass(updater_, absl::Hours(1));
  EXPECT_EQ(primary_.updates_received, 16) << "after 5, 10, ... 160 s, then every 5 minutes";
  EXPECT_EQ(updater_.counts().refused_records, 50U);
  primary_.refused.clear();
  Pass(updater_, RefusedRecords::kBackoffMax);
  EXPECT_EQ(primary_.Addresses().size(), 50U);
  EXPECT_EQ(updater_.refused_now(), 0U);
}

TEST_F(ZoneUpdaterTest, AChangeGoesBeforeTheFirstFillAndBeforeAnAudit) {
  updater_.Change({.removed = {}, .added = ManyNames(2000)});
  while (primary_.Addresses().empty()) ASSERT_TRUE(Exchange(updater_));
  updater_.Change({.removed = {}, .added = Names({{"zzzzzzzz", 1}})});
  ASSERT_TRUE(Exchange(updater_));
  EXPECT_THAT(primary_.Addresses(), Contains("zzzzzzzz.svc.example.com. 1"));
  Run(updater_);
  now_ += ZoneUpdater::kAuditInterval;
  primary_.updates_received = 0;
  for (int i = 0; i < 10; ++i) {
    ASSERT_TRUE(Exchange(updater_));
    const std::string name = "n" + std::to_string(i);
    updater_.Change({.removed = Names({{name, 1}}), .added = {}});
    EXPECT_EQ(CountExchangesUntilGone(updater_, name + ".svc.example.com. 1"), 1);
  }
  Run(updater_);
  EXPECT_EQ(primary_.updates_received, 10) << "an audit only reads";
}

TEST_F(ZoneUpdaterTest, ARestartTakesFewRoundTrips) {
  updater_.Change({.removed = {}, .added = ManyNames(2001)});
  Run(updater_);
  ZoneUpdater next(zone_, domain_, "dc1", std::nullopt, clock_, 2);
  next.Change({.removed = {}, .added = ManyNames(2000)});
  EXPECT_LE(CountExchangesUntilGone(next, "n2000.svc.example.com. 1"), 12);
}

TEST_F(ZoneUpdaterTest, WorksWithAPrimaryThatAnswersOneRequestPerConnection) {
  responses_max_ = 1;
  updater_.Change({.removed = {}, .added = ManyNames(40)});
  Run(updater_);
  ZoneUpdater next(zone_, domain_, "dc1", std::nullopt, clock_, 2);
  next.Change({.removed = {}, .added = ManyNames(30)});
  Run(next);
  EXPECT_EQ(primary_.Addresses().size(), 30U);
  EXPECT_EQ(next.counts().failures, 0U);
}

TEST_F(ZoneUpdaterTest, LeavesTheTtlOfOthersAndTheirNameServer) {
  for (const char* owner : {"web.svc.example.com.", "ns.svc.example.com."}) {
    primary_.records.insert({owner, RrType::kA, "...."});
    primary_.ttls[{owner, RrType::kA}] = 300;
  }
  updater_.Change({.removed = {}, .added = Names({{"web", 1}, {"ns", 2}})});
  Pass(updater_, 2 * ZoneUpdater::kAuditInterval);
  EXPECT_THAT(primary_.Addresses(), ElementsAre("ns.svc.example.com. 46", "web.svc.example.com. 1",
                                                "web.svc.example.com. 46"));
  EXPECT_EQ((primary_.ttls[{"web.svc.example.com.", RrType::kA}]), 300U);
}

TEST_F(ZoneUpdaterTest, AnAuditAppliesANewTtl) {
  updater_.Change({.removed = {}, .added = Names({{"web", 1}})});
  Run(updater_);
  primary_.ttls[{"web.svc.example.com.", RrType::kA}] = 300;
  Pass(updater_, 2 * ZoneUpdater::kAuditInterval);
  EXPECT_EQ((primary_.ttls[{"web.svc.example.com.", RrType::kA}]), 0U);
}

class TwoDatacentersTest : public ZoneUpdaterTest {
 protected:
  TwoDatacentersTest() {
    updater_.Change(
        {.removed = {}, .added = Names({{"consul.service", 1}, {"consul.service.dc1", 1}})});
    second_.Change(
        {.removed = {}, .added = Names({{"consul.service", 2}, {"consul.service.dc2", 2}})});
    Run(updater_);
  }
  void ExpectBoth() {
    for (int i = 0; i < 30; ++i) {
      Pass(second_, absl::Seconds(1));
      Pass(updater_, absl::Seconds(1));
    }
    EXPECT_THAT(primary_.Addresses(), ElementsAre("consul.service.dc1.svc.example.com. 1",
                                                  "consul.service.dc2.svc.example.com. 2",
                                                  "consul.service.svc.example.com. 1"));
    EXPECT_THAT(primary_.records, Contains(owner_record_));
  }

  ZoneUpdater second_{zone_, domain_, "dc2", std::nullopt, clock_, 2};
};

TEST_F(TwoDatacentersTest, EachWritesItsOwnNamesAlsoAfterTheZoneWasEmptied) {
  ExpectBoth();
  EXPECT_EQ(second_.owner(), "dc1");
  primary_.records.clear();
  ++primary_.serial;
  ExpectBoth();
}

TEST_F(TwoDatacentersTest, MarkersWithoutAnOwnerRecordStayWithTheirAuthor) {
  primary_.records.erase(owner_record_);
  ++primary_.serial;
  ExpectBoth();
}

TEST_F(TwoDatacentersTest, AnOperatorCanHandTheDomainOver) {
  ExpectBoth();
  primary_.records.erase(owner_record_);
  primary_.records.insert({"_pharos-owner.svc.example.com.", RrType::kTxt, "\016datacenter=dc2"});
  ++primary_.serial;
  Pass(second_, absl::Seconds(30));
  EXPECT_THAT(primary_.Addresses(), ElementsAre("consul.service.dc2.svc.example.com. 2",
                                                "consul.service.svc.example.com. 2"));
  Pass(updater_, absl::Seconds(30));
  second_.Change({.removed = Names({{"consul.service.dc2", 2}}), .added = {}});
  Pass(second_, absl::Seconds(30));
  EXPECT_THAT(primary_.Addresses(), ElementsAre("consul.service.dc1.svc.example.com. 1",
                                                "consul.service.svc.example.com. 2"));
}

TEST_F(TwoDatacentersTest, ThePreviousOwnerRestoresItsNamesIfItNoticesTheHandoverFirst) {
  // Long after the handover, only the serial number shows the deletion.
  for (const absl::Duration head_start : {absl::Seconds(15), absl::Minutes(3)}) {
    ExpectBoth();
    primary_.records.erase(owner_record_);
    primary_.records.insert({"_pharos-owner.svc.example.com.", RrType::kTxt, "\016datacenter=dc2"});
    ++primary_.serial;
    Pass(updater_, head_start);
    Pass(second_, absl::Seconds(30));
    Pass(updater_, absl::Seconds(15));
    EXPECT_THAT(primary_.Addresses(), ElementsAre("consul.service.dc1.svc.example.com. 1",
                                                  "consul.service.dc2.svc.example.com. 2",
                                                  "consul.service.svc.example.com. 2"));
    primary_.records = {owner_record_};
    ++primary_.serial;
  }
}

TEST(Marker, SaysWhatItMarks) {
  const MarkedRecord record{std::string("\3web\7service", 12), RrType::kSrv,
                            std::string("\0\1", 2)};
  EXPECT_EQ(MarkedRecord::FromMarker(record.ToMarker()), record);
  for (const char* bad : {"", "not a marker", "AAAA", "////"}) {
    EXPECT_FALSE(MarkedRecord::FromMarker(bad).has_value()) << bad;
  }
}

}  // namespace
}  // namespace pharos::dns
