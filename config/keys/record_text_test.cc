#include "config/keys/record_text.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "config/testing/load_texts.h"
#include "dns/wire/type_names.h"

namespace pharos::agent {
namespace {

using testing::HasSubstr;

absl::StatusOr<LoadedConfig> LoadRecords(const std::vector<std::string>& records,
                                         const std::string& more = "") {
  return LoadHcl(
      {"dns_config { records = [\n\"" + absl::StrJoin(records, "\",\n\"") + "\"] }", more},
      /*dev_mode=*/true);
}

TEST(ParseRecordText, ReadsALineOfAZoneFile) {
  const struct {
    std::string_view text, want;
  } kRows[] = {
      {"nas.example A 10.0.0.2", "nas.example. 0 A 0a000002"},
      {" nas.example.\t30  in a 10.0.0.2 \r\n", "nas.example. 30 A 0a000002"},
      {"nas.example IN 1h30m A 10.0.0.2 ; the old one", "nas.example. 5400 A 0a000002"},
      {"30 3600 A 10.0.0.2", "30. 3600 A 0a000002"},
      {"*.a 2147483647 CNAME b", "*.a. 2147483647 CNAME 016200"},
      {"a SRV ( 1 2 65535 b. )", "a. 0 SRV 00010002ffff016200"},
      {"a MX 0 .", "a. 0 MX 000000"},
      {R"(a TXT "b; (c" "\"")", "a. 0 TXT 05623b2028630122"},
      {R"(a TXT "")", "a. 0 TXT 00"},
      {R"(a CAA 128 issue "b")", "a. 0 CAA 8005697373756562"},
      {"a HTTPS 1 . port=443", "a. 0 HTTPS 0001000003000201bb"},
      {R"(a TYPE65280 \# 2 abcd)", "a. 0 TYPE65280 abcd"},
  };
  for (const auto& row : kRows) {
    const absl::StatusOr<dns::Record> got = ParseRecordText(row.text);
    ASSERT_TRUE(got.ok()) << row.text << ": " << got.status();
    EXPECT_EQ(
        absl::StrFormat("%s %d %s %s", got->owner.ToText(), got->ttl_s, dns::TypeName(got->type),
                        absl::BytesToHexString(std::string(AsText(got->rdata)))),
        row.want);
  }
}

TEST(ParseRecordText, RefusesWhatLdnsWouldChangeSilently) {
  const struct {
    std::string_view text, why;
  } kRows[] = {
      {"", "expected NAME"},
      {"a 10.0.0.2", "expected NAME"},
      {"a A", "expected NAME"},
      {"a -1 A 10.0.0.2", "expected NAME"},
      {"a 1 IN 2 A 10.0.0.2", "expected NAME"},
      {"a A 10.0.0.2\nb A 10.0.0.3", "on one line"},
      {"@ A 10.0.0.2", "domain name"},
      {"a.*.b A 10.0.0.2", "first label"},
      {"bücher.example A 10.0.0.2", "ASCII"},
      {"a 30x A 10.0.0.2", "the TTL is \"30x\""},
      {"a 2147483648 A 10.0.0.2", "the TTL"},
      {"a 4294967297 A 10.0.0.2", "the TTL"},
      {"a 9999w A 10.0.0.2", "the TTL"},
      {"a CH TXT b", "the class is CH"},
      {"a AA 10.0.0.2", "\"AA\" is not a record type"},
      {"a TYPE65537 10.0.0.2", "is not a record type"},
      {"a NS b", "type NS is not supported"},
      {"a TYPE2 b", "is not supported"},
      {"a SOA b c 1 2 3 4 5", "type SOA"},
      {"a DNAME b", "type DNAME"},
      {"a DS 1 13 2 abcd", "type DS"},
      {"a TYPE255 \\# 1 00", "is not supported"},
      {"a A 10.0.0.640", "not valid for type A"},
      {"a A 10.0.0.2 10.0.0.3", "not valid"},
      {"a A \\# 5 0a00000200", "not valid"},
      {"a CNAME \\# 0", "not valid"},
      {"a TXT \"b", "not valid"},
      {"a TXT b ) c", "not valid"},
      {"a SRV 0 0 80", "not valid"},
      {"a SRV 0 0 99999 b", "99999 is out of range"},
      {"a MX -1 b", "-1 is out of range"},
      {"a CAA 256 issue \"b\"", "from 0 to 255"},
      {"a SSHFP 257 1 ab", "257 is out of range"},
      {"a HTTPS 1 . port=99999", "99999 is out of range"},
      {"a MX 1 @", "whole domain name"},
      {"a CNAME b\u00a0", "in ASCII"},
      {"a CNAME \"b\"", "without quotes"},
      {"a CNAME .", "as the target"},
      {"a CNAME 10.0.0.1", "not an address"},
      {"a CNAME http://b.example", "a URL"},
      {"10.0.0.1 PTR a", "in-addr.arpa"},
      {"a TXT v=DMARC1; p=reject", "quote text"},
  };
  for (const auto& row : kRows) {
    EXPECT_THAT(ParseRecordText(row.text).status().ToString(), HasSubstr(std::string(row.why)))
        << row.text;
  }
}

TEST(Records, AnErrorQuotesTheRecordAtItsLine) {
  std::vector<std::string> chain, large;
  for (int i = 0; i < 17; ++i) chain.push_back(absl::StrFormat("c%d CNAME c%d", i, i + 1));
  for (int i = 0; i < 250; ++i) large.push_back(absl::StrFormat("a TXT %0250d", i));
  const struct {
    std::vector<std::string> records;
    std::string error;
  } rows[] = {
      {{"a A 10.0.0.1", "b A 10.0.0.640"}, ":3:1: dns_config.records contains \"b A 10.0.0.640\""},
      {{"web.service.Consul A 10.0.0.1"}, "Redirect"},
      {{"*.alt.example A 10.0.0.1"}, "inside domain or alt_domain"},
      {{"a A 10.0.0.1", "A. CNAME b"}, "\"A. CNAME b\": a name with a CNAME"},
      {{"a CNAME b", "a CNAME c"}, "a name with a CNAME"},
      {{"a CNAME b", "b CNAME A"}, "\"a CNAME b\": it starts a loop"},
      {{"*.a CNAME x.a"}, "loop"},
      {chain, "\"c0 CNAME c1\": it starts a loop, or a chain of more than 16"},
      {large, "expected at most 57344"},
  };
  for (const auto& row : rows) {
    EXPECT_THAT(LoadRecords(row.records, "alt_domain = \"alt.example\"").status().ToString(),
                HasSubstr(row.error));
  }
  chain.pop_back();
  EXPECT_TRUE(LoadRecords(chain).ok());
  EXPECT_TRUE(LoadRecords({"* CNAME web.service.consul"}).ok()) << "the catalog ends the chain";
}

TEST(Records, TheMostSpecificNameWins) {
  // The TTL identifies the record.
  const auto loaded =
      LoadRecords({"* 1 A 10.0.0.1", "*.corp 2 A 10.0.0.1", "*.apps.corp 3 A 10.0.0.1",
                   "One.apps.corp 4 A 10.0.0.1", "db.lab.corp 5 A 10.0.0.1", "twice 9 A 10.0.0.1",
                   "twice 6 A 10.0.0.1", "twice 7 A 10.0.0.2"},
                  R"(forward_zones { "corp" = ["10.0.0.53"] "lab.corp" = ["10.0.0.53"] })");
  ASSERT_TRUE(loaded.ok()) << loaded.status();
  const struct {
    std::string_view name;
    std::vector<uint32_t> ttls_s;
  } rows[] = {
      {"example", {1}},       {"localhost", {}},      {"web.service.consul", {}},
      {"corp", {}},           {"a.corp", {2}},        {"apps.corp", {2}},
      {"a.b.apps.corp", {3}}, {"one.apps.corp", {4}}, {"x.one.apps.corp", {3}},
      {"lab.corp", {}},       {"a.lab.corp", {}},     {"db.lab.corp", {5}},
      {"x.db.lab.corp", {}},  {"twice", {6, 6}},
  };
  for (const auto& row : rows) {
    std::vector<uint32_t> ttls_s;
    for (const auto& record : loaded->config.dns.records->Find(*dns::Name::FromText(row.name))) {
      ttls_s.push_back(record.ttl_s);
    }
    EXPECT_EQ(ttls_s, row.ttls_s) << row.name;
  }
}

}  // namespace
}  // namespace pharos::agent
