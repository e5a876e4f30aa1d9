#include "dns/wire/reply_frame.h"

#include "dns/wire/types.h"

namespace pharos::dns {
namespace {

constexpr size_t kKeepaliveOctets = 2;
constexpr size_t kInfoCodeOctets = 2;
// What we are ready to receive ourselves: no fragments on any usual path (DNS flag day 2020).
constexpr uint16_t kOwnUdpOctets = 1232;

size_t OptionOctets(size_t data_octets) {
  return data_octets == 0 ? 0 : kEdnsOptionHeaderOctets + data_octets;
}

uint8_t* PutOptionHeader(uint8_t* at, EdnsOption code, size_t data_octets) {
  return Put16(Put16(at, static_cast<uint16_t>(code)), static_cast<uint16_t>(data_octets));
}

uint8_t* PutOption(uint8_t* at, EdnsOption code, Octets data) {
  return PutBytes(PutOptionHeader(at, code, data.size()), data);
}

}  // namespace

size_t ReplyOpt::OctetsFor(const Edns& edns) {
  return kOptBaseOctets + OptionOctets(edns.client_subnet.size()) +
         OptionOctets(edns.reply.nsid.size()) +
         OptionOctets(edns.reply.has_cookie ? kCookieOctets : 0) +
         OptionOctets(edns.reply.has_keepalive ? kKeepaliveOctets : 0);
}

uint8_t* ReplyOpt::WriteRecord(Rcode rcode, uint8_t* at, const uint8_t* end) const {
  const Edns& edns = *query_.edns;
  *at++ = 0;  // Root owner.
  at = Put16(Put16(at, static_cast<uint16_t>(RrType::kOpt)), kOwnUdpOctets);
  *at++ = static_cast<uint8_t>(static_cast<uint16_t>(rcode) >> 4);
  *at++ = 0;  // Version.
  at = Put16(at, edns.dnssec_ok ? kDnssecOk : 0);
  if (octets_ == kOptBaseOctets) return Put16(at, 0);
  uint8_t* const rdlength = at;
  at += 2;
  if (!edns.client_subnet.empty()) {
    // Family, source prefix length, scope, address.
    uint8_t* const scope = at + kEdnsOptionHeaderOctets + 3;
    at = PutOption(at, EdnsOption::kClientSubnet, edns.client_subnet);
    *scope = subnet_scope_bits_;
  }
  if (!edns.reply.nsid.empty()) at = PutOption(at, EdnsOption::kNsid, edns.reply.nsid);
  if (edns.reply.has_cookie) at = PutOption(at, EdnsOption::kCookie, edns.reply.cookie);
  if (edns.reply.has_keepalive) {
    at = PutOptionHeader(at, EdnsOption::kTcpKeepalive, kKeepaliveOctets);
    at = Put16(at, edns.reply.keepalive_100ms);
  }
  if (error_) at = WriteError(at, end);
  Put16(rdlength, static_cast<uint16_t>(at - rdlength - 2));
  return at;
}

uint8_t* ReplyOpt::WriteError(uint8_t* at, const uint8_t* end) const {
  constexpr size_t kBare = kEdnsOptionHeaderOctets + kInfoCodeOctets;
  const auto remaining = static_cast<size_t>(end - at);
  if (remaining < kBare) return at;
  const bool text_fits = remaining - kBare >= error_->text.size();
  const std::string_view text = text_fits ? error_->text : std::string_view();
  at = PutOptionHeader(at, EdnsOption::kExtendedError, kInfoCodeOctets + text.size());
  return PutBytes(Put16(at, static_cast<uint16_t>(error_->code)), AsOctets(text));
}

}  // namespace pharos::dns
