#include "dns/transfer/secondaries.h"

#include <gmock/gmock.h>

#include <map>

#include "base/testing/manual_clock.h"
#include "dns/transfer/requests.h"
#include "dns/wire/rdata.h"

namespace pharos::dns {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

// One secondary of an agent with two domains.
class SecondariesTest : public testing::Test {
 protected:
  struct Copy {
    uint32_t serial = 0;
    Rcode notify = Rcode::kNoError;
    bool follows = true, answers_queries = true;
    bool signs = false, transfers_from_here = true;
  };

  SecondariesTest() { store_.WatchClients({target_.address.ip}); }

  static std::string Soa(uint32_t serial) {
    std::string rdata(2 + kSoaNumbersBytes, '\0');
    StoreU32(reinterpret_cast<uint8_t*>(&rdata[2]), serial);
    return rdata;
  }

  void Publish(uint32_t serial) {
    ZoneStore::Versions versions;
    for (const Name& zone : zones_) {
      auto version = std::make_shared<ZoneVersion>();
      version->serial = serial;
      version->serial_unix_s = absl::ToUnixSeconds(clock_.Now());
      version->zone = zone;
      version->soa_rdata = Soa(serial);
      versions.push_back(std::move(version));
    }
    store_.Publish(std::move(versions));
    secondaries_.Announce(false, clock_.Monotonic());
  }

  void Transfer(const Name& zone, Copy& copy) {
    copy.serial = copy.signs ? copy.serial + 1 : store_.serial();
    if (copy.signs && copy.transfers_from_here) {
      store_.NoteRequest(target_.address.ip, zone, {store_.serial(), {}});
    }
  }

  void Answer(const std::vector<uint8_t>& request) {
    Name zone;
    ReadName(request, kHeaderOctets, zone);
    const uint16_t opcode = LoadU16(&request[2]) & kOpcodeBits;
    std::vector<uint8_t> response =
        MakeRequest(LoadU16(request.data()), opcode | kFlagQr | kFlagAa, {}, zone, RrType::kSoa);
    const auto found = copies_.find(zone.ToText());
    if (opcode != 0) ++notified_[zone.ToText()];
    if (found == copies_.end()) {
      response[3] = static_cast<uint8_t>(kRcodeNotAuth);
    } else if (Copy& copy = found->second; opcode != 0) {
      response[3] = static_cast<uint8_t>(copy.notify);
      if (copy.notify == Rcode::kNoError && copy.follows) Transfer(zone, copy);
    } else {
      if (!copy.answers_queries) return;
      AppendRecord(response, {}, RrClass::kIn, {RrType::kSoa, 0, Soa(copy.serial)});
      if (copy.signs) AppendRecord(response, {}, RrClass::kIn, {kTypeRrsig, 0, "signature"});
      response[7] = copy.signs ? 2 : 1;
    }
    secondaries_.OnMessage(target_.address, response, clock_.Monotonic());
  }

  // Returns the problems at the end, each as `KIND: TEXT`.
  std::vector<std::string> Pass(absl::Duration time) {
    for (const MonotonicTime end = clock_.Monotonic() + time; clock_.Monotonic() < end;
         clock_.Advance(absl::Milliseconds(250))) {
      for (const Notifier::Outgoing& outgoing : secondaries_.TakeDue(clock_.Monotonic())) {
        if (is_up_) Answer(outgoing.message);
      }
    }
    std::vector<std::string> problems;
    for (const ZoneProblem& problem : secondaries_.Problems(clock_.Monotonic())) {
      problems.push_back(std::string(problem.kind) + ": " + problem.text);
    }
    return problems;
  }

  const std::vector<Name> zones_ = {*Name::FromText("consul."), *Name::FromText("svc.example.")};
  const NotifyTarget target_ = *NotifyTarget::Parse("192.0.2.1", {});
  ManualClock clock_;
  ZoneStore store_;
  Secondaries secondaries_{zones_, {target_}, store_, clock_, 1};
  std::map<std::string, Copy> copies_ = {{"svc.example.", {}}};
  Copy& copy_ = copies_["svc.example."];
  std::map<std::string, int> notified_;
  bool is_up_ = true;
};

TEST_F(SecondariesTest, OneThatFollowsOneOfTheZonesHasNoProblem) {
  for (uint32_t serial = 1; serial <= 120; ++serial) {
    Publish(serial);
    ASSERT_THAT(Pass(absl::Seconds(1)), IsEmpty()) << serial;
  }
  EXPECT_EQ(notified_["svc.example."], 120);
  EXPECT_LE(notified_["consul."], 3);
}

TEST_F(SecondariesTest, OneThatAnswersTheFirstNotifyDuringAFailingTransferGetsAnother) {
  copy_.follows = false;
  Publish(1);
  Pass(absl::Milliseconds(500));
  copy_.follows = true;
  EXPECT_THAT(Pass(absl::Minutes(1)), IsEmpty());
  EXPECT_EQ(copy_.serial, 1U);
  EXPECT_EQ(notified_["svc.example."], 2);
}

TEST_F(SecondariesTest, ReportsARejectionAndItsEnd) {
  copies_["consul."];
  copy_.notify = Rcode::kRefused;
  copy_.serial = 1;
  Publish(1);
  EXPECT_THAT(Pass(absl::Seconds(5)),
              ElementsAre("zone-notify: Secondary 192.0.2.1:53 (zone svc.example.) rejects NOTIFY: "
                          "REFUSED"));
  copy_.notify = Rcode::kNoError;
  EXPECT_THAT(Pass(absl::Seconds(11)), IsEmpty());
}

TEST_F(SecondariesTest, ReportsLagWithItsCause) {
  Publish(1);
  EXPECT_THAT(Pass(absl::Minutes(1)), IsEmpty());
  copy_.follows = false;
  Publish(2);
  EXPECT_THAT(Pass(absl::Seconds(9)), IsEmpty());
  EXPECT_THAT(
      Pass(absl::Seconds(5)),
      ElementsAre("zone-lag: Secondary 192.0.2.1:53 (zone svc.example.) lags by 12 s, with "
                  "serial 1 instead of 2: it has not requested a transfer from this agent"));
  store_.NoteRequest(target_.address.ip, zones_[1], {std::nullopt, "no key"});
  EXPECT_THAT(Pass(absl::Seconds(1)), ElementsAre(HasSubstr("its transfer was refused (no key)")));
  store_.NoteRequest(target_.address.ip, zones_[1], {2, {}});
  EXPECT_THAT(Pass(absl::Seconds(1)), ElementsAre(HasSubstr("has not loaded it")));
  copy_.serial = 2;
  EXPECT_THAT(Pass(absl::Seconds(4)), IsEmpty());
}

TEST_F(SecondariesTest, AHigherSerialMattersIfTheNextChangeWouldNotPassIt) {
  copy_ = {.serial = 1300, .follows = false};
  Publish(1000);
  EXPECT_THAT(Pass(absl::Seconds(5)),
              ElementsAre(HasSubstr("zone-serial: Secondary 192.0.2.1:53 (zone svc.example.) has "
                                    "serial 1300, which is higher than this agent's 1000")));
  EXPECT_THAT(Pass(absl::Minutes(5)), IsEmpty());
}

TEST_F(SecondariesTest, OneThatSignsMayCountItsOwnSerials) {
  uint32_t serial = 1000;
  for (const uint32_t own : {1U, 2'026'010'100U}) {
    copy_ = {.serial = own, .signs = true};
    Publish(serial += 5);
    EXPECT_THAT(Pass(absl::Minutes(1)), IsEmpty()) << own;
  }
}

TEST_F(SecondariesTest, OneThatSignsMayFollowAnotherPrimary) {
  copy_.signs = true;
  uint32_t serial = 1000;
  for (const bool from_here : {true, false, true, false}) {
    copy_.transfers_from_here = from_here;
    Publish(serial += 5);
    EXPECT_THAT(Pass(absl::Seconds(40)), IsEmpty()) << serial;
  }
  copy_.follows = false;
  Publish(serial + 5);
  EXPECT_THAT(Pass(absl::Seconds(15)), ElementsAre(HasSubstr("zone-lag")));
}

TEST_F(SecondariesTest, OneThatSignsLagsUntilItHasLoadedATransfer) {
  copy_.signs = true;
  Publish(1000);
  EXPECT_THAT(Pass(absl::Seconds(5)), IsEmpty());
  Publish(1005);
  EXPECT_THAT(Pass(absl::Seconds(1)), IsEmpty());
  copy_.follows = false;
  Publish(1010);
  EXPECT_THAT(Pass(absl::Seconds(20)), ElementsAre(HasSubstr("s: it has not requested")));
  ++copy_.serial;  // It renews its signatures.
  EXPECT_THAT(Pass(absl::Seconds(5)), ElementsAre(HasSubstr("zone-lag")));
  store_.NoteRequest(target_.address.ip, zones_[1], {1010, {}});
  EXPECT_THAT(Pass(absl::Seconds(5)), ElementsAre(HasSubstr("has not loaded it")));
  ++copy_.serial;
  EXPECT_THAT(Pass(absl::Seconds(5)), IsEmpty());
}

TEST_F(SecondariesTest, WithoutAnswersToQueriesOnlyATransferShowsThatItIsCurrent) {
  copy_.answers_queries = false;
  Publish(1);
  EXPECT_THAT(Pass(absl::Seconds(20)), ElementsAre(HasSubstr("zone-unknown")));
  store_.NoteRequest(target_.address.ip, zones_[1], {1, {}});
  EXPECT_THAT(Pass(absl::Minutes(2)), IsEmpty());
}

TEST_F(SecondariesTest, ReportsOneThatStopsWhileNothingChanges) {
  Publish(1);
  EXPECT_THAT(Pass(absl::Seconds(10)), IsEmpty());
  is_up_ = false;
  EXPECT_THAT(Pass(absl::Minutes(1)), ElementsAre(HasSubstr("does not answer SOA queries")));
  Publish(2);
  EXPECT_THAT(Pass(absl::Seconds(11)),
              ElementsAre(HasSubstr("does not answer NOTIFY"), HasSubstr("zone-unknown")));
}

}  // namespace
}  // namespace pharos::dns
