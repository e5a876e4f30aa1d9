#include "dns/forward/special_names.h"

#include <algorithm>
#include <array>
#include <string>

namespace pharos::dns {
namespace {

constexpr uint32_t kTtl_s = 10800;

struct SpecialNames {
  Name localhost = *Name::FromText("localhost.");
  std::array<Name, 2> nothing = {*Name::FromText("invalid."), *Name::FromText("onion.")};
  Name resolver = *Name::FromText("resolver.arpa.");
  Name loopback = *Name::FromText("1.0.0.127.in-addr.arpa.");
  Name loopback6;

  SpecialNames() {
    std::string text = "1.";
    for (int i = 0; i < 31; ++i) text += "0.";
    loopback6 = *Name::FromText(text + "ip6.arpa.");
  }
};

const SpecialNames& Names() {
  static const SpecialNames kNames;
  return kNames;
}

UpstreamAnswer Positive(const UpstreamQuestion& question, RrType type, Octets rdata) {
  UpstreamAnswer answer;
  answer.rcode = Rcode::kNoError;
  answer.answer.push_back({.owner = question.qname,
                           .type = type,
                           .rr_class = RrClass::kIn,
                           .ttl_s = kTtl_s,
                           .rdata = {rdata.begin(), rdata.end()}});
  return answer;
}

}  // namespace

UpstreamAnswer MakeDenial(const Name& zone, bool exists, uint32_t ttl_s) {
  Record soa;
  soa.owner = zone;
  soa.type = RrType::kSoa;
  soa.ttl_s = ttl_s;
  const Name nobody = *Name::FromText("nobody.invalid.");
  for (const Name* name : {&zone, &nobody}) {
    soa.rdata.insert(soa.rdata.end(), name->wire().begin(), name->wire().end());
  }
  const size_t numbers = soa.rdata.size();
  soa.rdata.resize(numbers + 20);
  size_t at = numbers;
  for (const uint32_t number : {1U, 3600U, 1200U, 604800U, ttl_s}) {
    StoreU32(&soa.rdata[at], number);
    at += 4;
  }
  UpstreamAnswer answer;
  answer.rcode = exists ? Rcode::kNoError : Rcode::kNxDomain;
  answer.authority.push_back(std::move(soa));
  return answer;
}

bool IsSpecialName(const Name& qname) {
  // Most names are ruled out by their last two letters.
  if (qname.size() < 4) return false;
  const Octets end = qname.wire().last(3);
  const auto ends_like = [end](const char* letters) {
    return LowerOctet(end[0]) == static_cast<uint8_t>(letters[0]) &&
           LowerOctet(end[1]) == static_cast<uint8_t>(letters[1]);
  };
  // localhost, invalid, onion, arpa.
  if (!ends_like("st") && !ends_like("id") && !ends_like("on") && !ends_like("pa")) return false;
  const SpecialNames& names = Names();
  const auto is_below = [&qname](const Name& domain) { return qname.IsAtOrBelow(domain); };
  return is_below(names.localhost) || std::ranges::any_of(names.nothing, is_below) ||
         is_below(names.resolver) || qname == names.loopback || qname == names.loopback6;
}

std::optional<UpstreamAnswer> AnswerSpecialName(const UpstreamQuestion& question) {
  static constexpr std::array<uint8_t, 4> kLoopback = {127, 0, 0, 1};
  static constexpr std::array<uint8_t, 16> kLoopback6 = {0, 0, 0, 0, 0, 0, 0, 0,
                                                         0, 0, 0, 0, 0, 0, 0, 1};
  const SpecialNames& names = Names();
  if (!IsSpecialName(question.qname)) return std::nullopt;
  for (const Name& zone : names.nothing) {
    if (question.qname.IsAtOrBelow(zone)) return MakeDenial(zone, question.qname == zone, kTtl_s);
  }
  if (question.qname.IsAtOrBelow(names.resolver)) return MakeDenial(names.resolver, true, kTtl_s);
  const bool in = question.qclass == RrClass::kIn;
  const bool any = question.qtype == RrType::kAny;
  if (!question.qname.IsAtOrBelow(names.localhost)) {
    if (in && (any || question.qtype == RrType::kPtr)) {
      return Positive(question, RrType::kPtr, names.localhost.wire());
    }
    return MakeDenial(question.qname, true, kTtl_s);
  }
  if (in && (any || question.qtype == RrType::kA)) return Positive(question, RrType::kA, kLoopback);
  if (in && question.qtype == RrType::kAaaa) return Positive(question, RrType::kAaaa, kLoopback6);
  return MakeDenial(names.localhost, true, kTtl_s);
}

}  // namespace pharos::dns
