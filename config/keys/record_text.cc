#include "config/keys/record_text.h"

#include <re2/re2.h>

#include <algorithm>
#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "base/owned.h"
#include "base/sockets/ip_address.h"
#include "base/status_macros.h"

#define HAVE_STDBOOL_H 1  // Or ldns defines bool as a macro.
#include <ldns/ldns.h>

namespace pharos::agent {
namespace {

constexpr uint64_t kRecordTtlMax_s = INT32_MAX;  // RFC 2181 section 8.

// Those that make or sign a zone, and WKS, for which ldns would read the system's databases.
constexpr std::array kRefusedRecordTypes = {
    LDNS_RR_TYPE_SOA,   LDNS_RR_TYPE_NS,         LDNS_RR_TYPE_DNAME, LDNS_RR_TYPE_DS,
    LDNS_RR_TYPE_RRSIG, LDNS_RR_TYPE_DNSKEY,     LDNS_RR_TYPE_NSEC,  LDNS_RR_TYPE_NSEC3,
    LDNS_RR_TYPE_CDS,   LDNS_RR_TYPE_NSEC3PARAM, LDNS_RR_TYPE_SIG,   LDNS_RR_TYPE_CDNSKEY,
    LDNS_RR_TYPE_KEY,   LDNS_RR_TYPE_NXT,        LDNS_RR_TYPE_DLV,   LDNS_RR_TYPE_TA,
    LDNS_RR_TYPE_OPT,   LDNS_RR_TYPE_WKS};

// The parts of a record. ldns reads only the last two: it would replace a missing TTL by 3600,
// accept `30x` as one, and take `@` for the root.
struct RecordWords {
  std::string owner, ttl, rr_class, type, data;
};

absl::StatusOr<RecordWords> SplitRecord(std::string_view text) {
  static const RE2& form =
      *new RE2(R"((?i)\s*(\S+)[ \t]+(?:(\d\S*)[ \t]+)?(?:(IN|CH|HS|CS|NONE|ANY|CLASS\d+)[ \t]+)?)"
               R"((?:(\d\S*)[ \t]+)?([a-z]\S*)[ \t]+([^\x00-\x20][^\x00-\x08\x0a-\x1f]*?)\s*)",
               RE2::Latin1);
  RecordWords words;
  std::string late_ttl;
  if (!RE2::FullMatch(std::string(text), form, &words.owner, &words.ttl, &words.rr_class, &late_ttl,
                      &words.type, &words.data) ||
      (!words.ttl.empty() && !late_ttl.empty())) {
    return absl::InvalidArgumentError(
        "expected NAME [TTL] TYPE DATA on one line, such as \"nas.corp.example A 10.0.0.2\"");
  }
  words.ttl += late_ttl;
  words.rr_class = absl::AsciiStrToUpper(words.rr_class);
  words.type = absl::AsciiStrToUpper(words.type);
  return words;
}

absl::StatusOr<dns::Name> ParseRecordOwner(const std::string& text) {
  static const RE2& form = *new RE2(R"(\*|(\*\.)?([\w./-]|\\.)*)", RE2::Latin1);
  const std::optional<dns::Name> name = dns::Name::FromText(text);
  if (name && !name->is_root() && RE2::FullMatch(text, form)) return *name;
  return absl::InvalidArgumentError(
      "expected a domain name in ASCII, in which only the first label can be \"*\"");
}

// Seconds, or a sum with units such as `1h30m`.
absl::StatusOr<uint32_t> ParseRecordTtl(const std::string& text) {
  static const RE2& part = *new RE2(R"((\d+)([smhdw]|$))");
  constexpr std::string_view kUnits = "smhdw";
  constexpr std::array<uint64_t, 5> kUnit_s = {1, 60, 3600, 86400, 604800};
  const std::string lower = absl::AsciiStrToLower(text);
  re2::StringPiece rest(lower);
  uint64_t ttl_s = 0;
  uint32_t count = 0;
  std::string unit;
  while (ttl_s <= kRecordTtlMax_s && RE2::Consume(&rest, part, &count, &unit)) {
    ttl_s += count * kUnit_s[kUnits.find(unit)];
  }
  if (rest.empty() && ttl_s <= kRecordTtlMax_s) return static_cast<uint32_t>(ttl_s);
  return absl::InvalidArgumentError(absl::StrFormat(
      "the TTL is \"%s\"; expected a number of seconds up to %d", text, kRecordTtlMax_s));
}

absl::StatusOr<dns::RrType> ParseRecordType(const std::string& text) {
  uint32_t number = 0;
  if (!text.starts_with("TYPE")) {
    number = ldns_get_rr_type_by_name(text.c_str());
  } else if (!absl::SimpleAtoi(text.substr(4), &number)) {
    number = 0;
  }
  if (number == 0 || number > UINT16_MAX) {
    return absl::InvalidArgumentError(absl::StrFormat(
        "\"%s\" is not a record type; expected one such as A, AAAA or CNAME", text));
  }
  const bool is_for_queries = number >= 128 && number <= 255;  // RFC 6895 section 3.1.
  if (is_for_queries || std::ranges::count(kRefusedRecordTypes, number) > 0) {
    return absl::InvalidArgumentError(
        absl::StrFormat("type %s is not supported; to delegate a zone, use forward_zones", text));
  }
  return static_cast<dns::RrType>(number);
}

absl::Status CheckRecordNumber(const std::string& text, uint64_t max) {
  uint64_t number = 0;
  if (absl::SimpleAtoi(text, &number) && number <= max) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrFormat("%s is out of range; expected a number from 0 to %d", text, max));
}

// ldns wraps a number that is out of range, reads `@` as the root, and takes any other character
// for a part of a name. In all types, the numbers come before any field that can have spaces.
absl::Status CheckRecordFields(const ldns_rr& record, const std::vector<std::string>& words) {
  constexpr std::array kNumbers = {LDNS_RDF_TYPE_INT8,          LDNS_RDF_TYPE_INT16,
                                   LDNS_RDF_TYPE_INT32,         LDNS_RDF_TYPE_ALG,
                                   LDNS_RDF_TYPE_CERT_ALG,      LDNS_RDF_TYPE_SELECTOR,
                                   LDNS_RDF_TYPE_MATCHING_TYPE, LDNS_RDF_TYPE_CERTIFICATE_USAGE};
  for (size_t i = 0; i < std::min(ldns_rr_rd_count(&record), words.size()); ++i) {
    const ldns_rdf* const field = ldns_rr_rdf(&record, i);
    if (ldns_rdf_get_type(field) == LDNS_RDF_TYPE_DNAME &&
        (words[i].starts_with('@') || words[i].starts_with('"') ||
         !std::ranges::all_of(words[i], absl::ascii_isascii))) {
      return absl::InvalidArgumentError(
          "expected a whole domain name in ASCII as the target, without quotes");
    }
    // The names of DNS-SD instances, which PTR records lead to, may have any characters.
    if (ldns_rdf_get_type(field) == LDNS_RDF_TYPE_DNAME &&
        ldns_rr_get_type(&record) != LDNS_RR_TYPE_PTR &&
        (IpAddress::Parse(words[i]) || words[i].find(':') != std::string::npos)) {
      return absl::InvalidArgumentError(
          "expected a domain name as the target, not an address, a URL or a port");
    }
    if (std::ranges::count(kNumbers, ldns_rdf_get_type(field)) == 0 ||
        absl::ascii_isalpha(static_cast<unsigned char>(words[i][0]))) {
      continue;
    }
    RETURN_IF_ERROR(CheckRecordNumber(words[i], (uint64_t{1} << (8 * ldns_rdf_size(field))) - 1));
  }
  const ldns_rr_type type = ldns_rr_get_type(&record);
  if (type != LDNS_RR_TYPE_SVCB && type != LDNS_RR_TYPE_HTTPS) return absl::OkStatus();
  for (const std::string& word : words) {
    if (!word.starts_with("port=")) continue;
    std::string port = word.substr(5);
    std::erase(port, '"');
    RETURN_IF_ERROR(CheckRecordNumber(port, UINT16_MAX));
  }
  return absl::OkStatus();
}

absl::StatusOr<std::vector<uint8_t>> ParseRecordData(const RecordWords& text) {
  // ldns would close a quotation at the end of the text, and drop what follows a stray parenthesis.
  static const RE2& balanced = *new RE2(
      R"((?:[^"\\();]|\\.|"(?:[^"\\]|\\.)*"|\((?:[^"\\();]|\\.|"(?:[^"\\]|\\.)*")*\))*(?:\s;.*)?)",
      RE2::Latin1);
  const auto invalid = [&text] {
    return absl::InvalidArgumentError(absl::StrFormat(
        "the data is not valid for type %s%s", text.type,
        text.data.find(';') == std::string::npos ? "" : "; quote text that has a semicolon"));
  };
  ldns_rr* parsed = nullptr;
  if (!RE2::FullMatch(text.data, balanced) ||
      ldns_rr_new_frm_str(&parsed, absl::StrCat(". 0 IN ", text.type, " ", text.data).c_str(), 0,
                          nullptr, nullptr) != LDNS_STATUS_OK) {
    return invalid();
  }
  const OwnedPtr<ldns_rr, ldns_rr_free> record(parsed);
  std::vector<uint8_t> rdata;
  for (size_t i = 0; i < ldns_rr_rd_count(parsed); ++i) {
    const ldns_rdf* const field = ldns_rr_rdf(parsed, i);
    rdata.insert(rdata.end(), ldns_rdf_data(field), ldns_rdf_data(field) + ldns_rdf_size(field));
  }
  if (rdata.empty() || ldns_rr_rd_count(parsed) <
                           ldns_rr_descriptor_minimum(ldns_rr_descript(ldns_rr_get_type(parsed)))) {
    return invalid();
  }
  const std::vector<std::string> words =
      absl::StrSplit(text.data, absl::ByAnyChar(" \t()"), absl::SkipEmpty());
  if (words.size() > 1 && words[0] == "\\#") {  // RFC 3597 section 5.
    if (words[1] != std::to_string(rdata.size())) return invalid();
  } else {
    RETURN_IF_ERROR(CheckRecordFields(*parsed, words));
  }
  return rdata;
}

}  // namespace

absl::StatusOr<dns::Record> ParseRecordText(std::string_view text) {
  ASSIGN_OR_RETURN(const RecordWords words, SplitRecord(text));
  if (!words.rr_class.empty() && words.rr_class != "IN") {
    return absl::InvalidArgumentError(
        absl::StrFormat("the class is %s; expected IN", words.rr_class));
  }
  if (IpAddress::Parse(words.owner)) {
    return absl::InvalidArgumentError(
        "expected a domain name first; that of a PTR record is like 1.0.0.10.in-addr.arpa");
  }
  dns::Record record;
  ASSIGN_OR_RETURN(record.owner, ParseRecordOwner(words.owner));
  ASSIGN_OR_RETURN(record.ttl_s, ParseRecordTtl(words.ttl));
  ASSIGN_OR_RETURN(record.type, ParseRecordType(words.type));
  ASSIGN_OR_RETURN(record.rdata, ParseRecordData(words));
  if (record.type == dns::RrType::kCname &&
      dns::Name::FromWire(record.rdata).value_or(dns::Name()).is_root()) {
    return absl::InvalidArgumentError("expected a domain name as the target");
  }
  return record;
}

}  // namespace pharos::agent
