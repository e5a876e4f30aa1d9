#include "agent/api/lookup_message.h"

#include <iterator>

#include "absl/strings/ascii.h"
#include "absl/strings/str_format.h"
#include "base/sockets/ip_address.h"

// Last, as it redefines bool, true and false.
#define HAVE_STDBOOL_H 1  // Or ldns defines bool as a macro.
#include <ldns/ldns.h>
#include "base/owned.h"

namespace pharos::agent {
namespace {

constexpr uint16_t kUdpOctets = 1232;
constexpr uint16_t kExtendedErrorOption = 15;

using Packet = OwnedPtr<ldns_pkt, ldns_pkt_free>;
using Rdf = OwnedPtr<ldns_rdf, ldns_rdf_deep_free>;
using Text = OwnedPtr<char, free>;

void AppendRecords(const ldns_rr_list* records, std::string& text) {
  for (size_t i = 0; i < ldns_rr_list_rr_count(records); ++i) {
    text += Text(ldns_rr2str(ldns_rr_list_rr(records, i))).get();
  }
}

void AppendSection(std::string_view title, const ldns_rr_list* records, std::string& text) {
  if (ldns_rr_list_rr_count(records) == 0) return;
  absl::StrAppendFormat(&text, "\n;; %s\n", title);
  AppendRecords(records, text);
}

std::string FlagsOf(const ldns_pkt* packet) {
  std::string flags;
  const struct {
    bool set;
    const char* name;
  } kNames[] = {{ldns_pkt_qr(packet), " qr"}, {ldns_pkt_aa(packet), " aa"},
                {ldns_pkt_tc(packet), " tc"}, {ldns_pkt_rd(packet), " rd"},
                {ldns_pkt_ra(packet), " ra"}, {ldns_pkt_ad(packet), " ad"},
                {ldns_pkt_cd(packet), " cd"}};
  for (const auto& flag : kNames) {
    if (flag.set) flags += flag.name;
  }
  return flags;
}

// "Extended DNS Error Codes" of IANA, by number.
constexpr const char* kExtendedErrors[] = {
    "Other Error",
    "Unsupported DNSKEY Algorithm",
    "Unsupported DS Digest Type",
    "Stale Answer",
    "Forged Answer",
    "DNSSEC Indeterminate",
    "DNSSEC Bogus",
    "Signature Expired",
    "Signature Not Yet Valid",
    "DNSKEY Missing",
    "RRSIGs Missing",
    "No Zone Key Bit Set",
    "NSEC Missing",
    "Cached Error",
    "Not Ready",
    "Blocked",
    "Censored",
    "Filtered",
    "Prohibited",
    "Stale NXDOMAIN Answer",
    "Not Authoritative",
    "Not Supported",
    "No Reachable Authority",
    "Network Error",
    "Invalid Data",
};

// Why the answer is as it is (RFC 8914), a line each.
void AppendExtendedErrors(ldns_pkt* packet, std::string& text) {
  const ldns_edns_option_list* options = ldns_pkt_edns_get_option_list(packet);
  const size_t count = options == nullptr ? 0 : ldns_edns_option_list_get_count(options);
  for (size_t i = 0; i < count; ++i) {
    const ldns_edns_option* option = ldns_edns_option_list_get_option(options, i);
    if (ldns_edns_get_code(option) != kExtendedErrorOption || ldns_edns_get_size(option) < 2) {
      continue;
    }
    const Octets data(ldns_edns_get_data(option), ldns_edns_get_size(option));
    const uint16_t code = LoadU16(data.data());
    absl::StrAppendFormat(&text, ";; extended error %d (%s)", code,
                          code < std::size(kExtendedErrors) ? kExtendedErrors[code] : "unknown");
    // What a stranger's server says must not steer the terminal.
    if (data.size() > 2) text += ": ";
    for (const uint8_t octet : data.subspan(2)) {
      text += absl::ascii_iscntrl(octet) ? '?' : static_cast<char>(octet);
    }
    text += "\n";
  }
}

std::string Render(ldns_pkt* packet) {
  const auto rcode = static_cast<ldns_pkt_rcode>(ldns_pkt_get_rcode(packet) |
                                                 ldns_pkt_edns_extended_rcode(packet) << 4);
  std::string text =
      absl::StrFormat(";; %s, id %d, flags:%s; %d answer, %d authority, %d additional\n",
                      Text(ldns_pkt_rcode2str(rcode)).get(), ldns_pkt_id(packet), FlagsOf(packet),
                      ldns_pkt_ancount(packet), ldns_pkt_nscount(packet),
                      ldns_rr_list_rr_count(ldns_pkt_additional(packet)));
  AppendExtendedErrors(packet, text);
  text += ";; ";
  AppendRecords(ldns_pkt_question(packet), text);
  AppendRecords(ldns_pkt_answer(packet), text);
  AppendSection("authority", ldns_pkt_authority(packet), text);
  AppendSection("additional", ldns_pkt_additional(packet), text);
  return text;
}

std::string RenderShort(const ldns_pkt* packet) {
  std::string text;
  const ldns_rr_list* answers = ldns_pkt_answer(packet);
  for (size_t i = 0; i < ldns_rr_list_rr_count(answers); ++i) {
    const ldns_rr* record = ldns_rr_list_rr(answers, i);
    for (size_t field = 0; field < ldns_rr_rd_count(record); ++field) {
      if (field > 0) text.push_back(' ');
      text += Text(ldns_rdf2str(ldns_rr_rdf(record, field))).get();
    }
    text.push_back('\n');
  }
  return text;
}

}  // namespace

absl::StatusOr<std::vector<uint8_t>> MakeLookupQuery(std::string_view name, std::string_view type,
                                                     uint16_t id) {
  Rdf owner;
  std::string type_text = absl::AsciiStrToUpper(std::string(type.empty() ? "A" : type));
  if ((type.empty() || type_text == "PTR") && IpAddress::Parse(name)) {
    const std::string text(name);
    const bool v6 = text.find(':') != std::string::npos;
    const Rdf address(
        ldns_rdf_new_frm_str(v6 ? LDNS_RDF_TYPE_AAAA : LDNS_RDF_TYPE_A, text.c_str()));
    owner.reset(ldns_rdf_address_reverse(address.get()));
    type_text = "PTR";
  } else {
    owner.reset(ldns_dname_new_frm_str(std::string(name).c_str()));
  }
  if (!owner) {
    return absl::InvalidArgumentError(absl::StrFormat(
        "\"%s\" is not a domain name; expected one such as web.service.consul", name));
  }
  const ldns_rr_type number = ldns_get_rr_type_by_name(type_text.c_str());
  if (number == 0) {
    return absl::InvalidArgumentError(absl::StrFormat(
        "unknown type \"%s\"; expected a type such as A, AAAA, SRV, TXT or TYPE65", type));
  }
  const Packet packet(ldns_pkt_query_new(owner.release(), number, LDNS_RR_CLASS_IN, LDNS_RD));
  ldns_pkt_set_id(packet.get(), id);
  ldns_pkt_set_edns_udp_size(packet.get(), kUdpOctets);
  uint8_t* wire = nullptr;
  size_t octets = 0;
  if (ldns_pkt2wire(&wire, packet.get(), &octets) != LDNS_STATUS_OK) {
    return absl::InvalidArgumentError(absl::StrFormat("cannot build a query for \"%s\"", name));
  }
  const OwnedPtr<uint8_t, free> freed(wire);
  return std::vector<uint8_t>(wire, wire + octets);
}

absl::StatusOr<LookupReply> ReadLookupReply(Octets message, uint16_t id, bool short_form) {
  ldns_pkt* raw = nullptr;
  const ldns_status status = ldns_wire2pkt(&raw, message.data(), message.size());
  const Packet packet(raw);
  if (status != LDNS_STATUS_OK) {
    return absl::DataLossError(absl::StrFormat("cannot parse the %d-byte response: %s",
                                               message.size(), ldns_get_errorstr_by_id(status)));
  }
  if (!ldns_pkt_qr(raw) || ldns_pkt_id(raw) != id) {
    return absl::DataLossError("the received message is not a response to the query");
  }
  return LookupReply{.truncated = ldns_pkt_tc(raw),
                     .no_error = ldns_pkt_get_rcode(raw) == LDNS_RCODE_NOERROR &&
                                 ldns_pkt_edns_extended_rcode(raw) == 0,
                     .no_name = ldns_pkt_get_rcode(raw) == LDNS_RCODE_NXDOMAIN,
                     .text = short_form ? RenderShort(raw) : Render(raw)};
}

}  // namespace pharos::agent
