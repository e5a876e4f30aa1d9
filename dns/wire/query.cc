#include "dns/wire/query.h"

#include "dns/wire/client_subnet.h"

namespace pharos::dns {
namespace {

// Reads the options of an OPT record (IANA "DNS EDNS0 Option Codes"); false if they are malformed.
// Those not named here mean nothing to us (RFC 6891 section 6.1.2).
bool ReadOptions(Octets options, Edns& edns) {
  while (!options.empty()) {
    if (options.size() < 4 || options.size() - 4 < LoadU16(&options[2])) return false;
    const auto code = static_cast<EdnsOption>(LoadU16(&options[0]));
    const Octets data = options.subspan(4, LoadU16(&options[2]));
    options = options.subspan(4 + data.size());
    edns.has_options = edns.has_options || code != EdnsOption::kClientSubnet;
    switch (code) {
      case EdnsOption::kNsid:
        edns.wants_nsid = true;
        break;
      case EdnsOption::kClientSubnet:
        if (!IsClientSubnet(data)) return false;
        edns.client_subnet = data;
        break;
      case EdnsOption::kCookie:
        if (!IsCookieLength(data.size())) return false;
        // Of several the first one counts (RFC 7873 section 5.2).
        if (edns.cookie.empty()) edns.cookie = data;
        break;
      case EdnsOption::kTcpKeepalive:
        edns.wants_keepalive = true;
        break;
      case EdnsOption::kPadding:
        edns.wants_padding = true;
        break;
      default:
        break;
    }
  }
  return true;
}

// Reads one record behind the question. Only OPT means anything in a query; a second one is an
// error (RFC 6891 section 6.1.1).
bool ReadRecord(Octets message, size_t& offset, bool additional, Query& query) {
  constexpr size_t kFixedOctets = 10;  // Type, class, TTL and RDLENGTH.
  size_t after_owner = offset + 1;
  bool owner_is_root = true;
  if (offset >= message.size() || message[offset] != 0) [[unlikely]] {
    Name owner;
    const std::optional<size_t> after = ReadName(message, offset, owner);
    if (!after) return false;
    after_owner = *after;
    owner_is_root = owner.is_root();
  }
  if (message.size() - after_owner < kFixedOctets) return false;
  const uint8_t* const fixed = &message[after_owner];
  const size_t rdata_offset = after_owner + kFixedOctets, rdata_octets = LoadU16(fixed + 8);
  if (message.size() - rdata_offset < rdata_octets) return false;
  offset = rdata_offset + rdata_octets;
  if (static_cast<RrType>(LoadU16(fixed)) != RrType::kOpt) return true;
  if (!additional || query.edns || !owner_is_root) return false;
  const uint16_t rr_class = LoadU16(fixed + 2);
  const uint32_t ttl = LoadU32(fixed + 4);
  const Octets rdata = message.subspan(rdata_offset, rdata_octets);
  Edns& edns = query.edns.emplace();
  edns.udp_octets = rr_class;
  edns.version = static_cast<uint8_t>(ttl >> 16);
  edns.dnssec_ok = (ttl & 0x8000) != 0;
  // What the options of another version mean, we do not know.
  return edns.version > 0 || ReadOptions(rdata, edns);
}

// Reads the one question; false if there is none to be read.
bool ReadQuestion(Octets message, size_t& offset, Query& query) {
  // No name stands before it that it could point at: a pointer would go into the header, which is
  // another one in the reply, and so would be the name there.
  if (!query.qname.ReadUncompressed(message.subspan(offset))) return false;
  const size_t after_name = offset + query.qname.size();
  if (message.size() - after_name < 4) return false;
  const uint32_t type_and_class = LoadU32(&message[after_name]);
  query.qtype = static_cast<RrType>(type_and_class >> 16);
  query.qclass = static_cast<RrClass>(type_and_class & 0xffff);
  query.question = message.subspan(offset, after_name + 4 - offset);
  offset = after_name + 4;
  return true;
}

// Reads all that is behind the header.
ParseResult ReadSections(Octets message, Query& query) {
  const uint16_t question_count = LoadU16(&message[4]);
  // RFC 9619: a query has at most one question. What else it may carry is a record or two (an OPT,
  // a TSIG, the SOA of an IXFR); more is somebody's mistake or attack.
  if (question_count > 1) return ParseResult::kFormErr;
  size_t offset = kHeaderOctets;
  if (question_count == 1 && !ReadQuestion(message, offset, query)) return ParseResult::kFormErr;
  const uint16_t additional_count = LoadU16(&message[10]);
  if (question_count == 1 && LoadU32(&message[6]) == 0 && additional_count == 0) {
    return ParseResult::kQuery;
  }
  const uint16_t answer_count = LoadU16(&message[6]);
  const uint16_t authority_count = LoadU16(&message[8]);
  if (answer_count > 1 || authority_count > 1 || additional_count > 2) return ParseResult::kFormErr;
  const int before_additional = answer_count + authority_count;
  for (int i = 0; i < before_additional + additional_count; ++i) {
    if (!ReadRecord(message, offset, i >= before_additional, query)) return ParseResult::kFormErr;
  }
  if (question_count == 1) return ParseResult::kQuery;
  return query.edns && !query.edns->cookie.empty() ? ParseResult::kCookieOnly
                                                   : ParseResult::kFormErr;
}

}  // namespace

void Query::BorrowFrom(Octets copy) {
  const auto move = [&](Octets& part) {
    if (part.empty()) return;
    part = copy.subspan(static_cast<size_t>(part.data() - message.data()), part.size());
  };
  move(question);
  if (edns) {
    move(edns->client_subnet);
    move(edns->cookie);
  }
  message = copy;
}

ParseResult ParseQuery(Octets message, Query& query) {
  query.message = message;
  query.question = {};
  query.edns.reset();
  if (message.size() < kHeaderOctets) return ParseResult::kDrop;
  const uint16_t flags = LoadU16(&message[2]);
  if ((flags & kFlagQr) != 0) return ParseResult::kDrop;
  query.id = LoadU16(&message[0]);
  query.opcode = static_cast<uint8_t>((flags >> 11) & 0x0f);
  query.recursion_desired = (flags & kFlagRd) != 0;
  const bool is_query = query.opcode == static_cast<uint8_t>(Opcode::kQuery);
  query.checking_disabled = is_query && (flags & kFlagCd) != 0;
  query.authentic_data = is_query && (flags & kFlagAd) != 0;
  const ParseResult result = ReadSections(message, query);
  return is_query ? result : ParseResult::kNotImp;
}

}  // namespace pharos::dns
