#include "dns/testing/upstream_test_message.h"

#define HAVE_STDBOOL_H 1  // Or ldns defines bool as a macro.
#include <ldns/ldns.h>

#include "base/check.h"
#include "base/owned.h"

namespace pharos::dns {
namespace {

ldns_rr* Parse(const std::string& text) {
  ldns_rr* record = nullptr;
  CHECK(ldns_rr_new_frm_str(&record, text.c_str(), 0, nullptr, nullptr) == LDNS_STATUS_OK);
  return record;
}

}  // namespace

std::vector<uint8_t> MakeReply(Octets query, const TestReply& reply) {
  ldns_pkt* raw = nullptr;
  CHECK(ldns_wire2pkt(&raw, query.data(), query.size()) == LDNS_STATUS_OK);
  const OwnedPtr<ldns_pkt, ldns_pkt_free> packet(raw);
  raw->_edns_present = reply.edns;
  ldns_pkt_set_edns_udp_size(raw, reply.edns ? 1232 : 0);
  ldns_pkt_set_edns_extended_rcode(raw, reply.extended_rcode);
  for (const auto& text : reply.answer) ldns_pkt_push_rr(raw, LDNS_SECTION_ANSWER, Parse(text));
  for (const auto& text : reply.authority) {
    ldns_pkt_push_rr(raw, LDNS_SECTION_AUTHORITY, Parse(text));
  }
  for (const auto& text : reply.additional) {
    ldns_pkt_push_rr(raw, LDNS_SECTION_ADDITIONAL, Parse(text));
  }
  uint8_t* wire = nullptr;
  size_t octets = 0;
  CHECK(ldns_pkt2wire(&wire, raw, &octets) == LDNS_STATUS_OK);
  std::vector<uint8_t> message(wire, wire + octets);
  free(wire);
  StoreU16(&message[2], reply.flags);
  return message;
}

std::vector<uint8_t> EncodeReply(Octets query, const UpstreamAnswer& answer) {
  std::vector<uint8_t> message;
  const auto append = [&](Octets part) { message.insert(message.end(), part.begin(), part.end()); };
  const size_t past_question = kHeaderOctets + QuestionIn(query).qname.size() + 4;
  append(query.first(past_question));
  StoreU16(&message[2], kFlagQr | kFlagRd | kFlagRa | (answer.authoritative ? kFlagAa : 0) |
                            static_cast<uint16_t>(answer.rcode));
  StoreU16(&message[6], static_cast<uint16_t>(answer.answer.size()));
  StoreU16(&message[8], static_cast<uint16_t>(answer.authority.size()));
  for (const std::vector<Record>* section : {&answer.answer, &answer.authority}) {
    for (const Record& record : *section) {
      std::array<uint8_t, 10> fields;
      StoreU16(fields.data(), static_cast<uint16_t>(record.type));
      StoreU16(&fields[2], static_cast<uint16_t>(record.rr_class));
      StoreU32(&fields[4], record.ttl_s);
      StoreU16(&fields[8], static_cast<uint16_t>(record.rdata.size()));
      for (const Octets part : {record.owner.wire(), Octets(fields), Octets(record.rdata)})
        append(part);
    }
  }
  append(query.subspan(past_question));
  return message;
}

UpstreamQuestion QuestionIn(Octets query) {
  UpstreamQuestion question;
  const size_t past = *ReadName(query, kHeaderOctets, question.qname);
  question.qtype = static_cast<RrType>(LoadU16(&query[past]));
  question.qclass = static_cast<RrClass>(LoadU16(&query[past + 2]));
  question.recursion_desired = (LoadU16(&query[2]) & kFlagRd) != 0;
  return question;
}

Record MakeRecord(const std::string& text) {
  const OwnedPtr<ldns_rr, ldns_rr_free> parsed(Parse(text));
  uint8_t* wire = nullptr;
  size_t octets = 0;
  CHECK(ldns_rr2wire(&wire, parsed.get(), LDNS_SECTION_ANSWER, &octets) == LDNS_STATUS_OK);
  const Octets all(wire, octets);
  Record record;
  const std::optional<size_t> past = ReadName(all, 0, record.owner);
  CHECK(past.has_value());
  ByteReader reader(all, *past);
  record.type = static_cast<RrType>(reader.U16());
  record.rr_class = static_cast<RrClass>(reader.U16());
  record.ttl_s = reader.U32();
  const Octets rdata = reader.Take(reader.U16());
  record.rdata.assign(rdata.begin(), rdata.end());
  CHECK(reader.ok());
  free(wire);
  return record;
}

}  // namespace pharos::dns
