#include "dns/forward/loop_detection.h"

#include <algorithm>
#include <array>

#include "absl/strings/escaping.h"
#include "absl/strings/string_view.h"

namespace pharos::dns {
namespace {

constexpr int kLettersMin = 20;
// Labels above a name that are looked at, one after the other.
constexpr size_t kDomainsMax = 3;
// Labels of the names of IPv6 networks: of 64, 48 and 8 bits, with ip6.arpa.
constexpr std::array<size_t, 3> kIpv6Networks = {18, 14, 4};
constexpr size_t kIpv6Labels = 34;

bool IsLetter(uint8_t octet) {
  const uint8_t lower = LowerOctet(octet);
  return lower >= 'a' && lower <= 'z';
}

}  // namespace

LoopProbe::LoopProbe(std::string_view token) : token_(token) {}

const Name& LoopProbe::AnyDomain() {
  static const Name kTest = *Name::FromText("test.");
  return kTest;
}

UpstreamQuestion LoopProbe::MakeQuestion(Octets nonce, const Name& domain) const {
  const std::string_view octets = AsText(nonce);
  const std::string label = absl::BytesToHexString(absl::string_view(octets.data(), octets.size()));
  // A domain that leaves no room for it is not looked at.
  const std::string suffix = domain == Name() ? "" : domain.ToText();
  const std::optional<Name> qname = Name::FromText(label + "." + token_ + "." + suffix);
  return {.qname = qname.value_or(domain), .qtype = RrType::kTxt};
}

bool LoopProbe::IsOwn(const UpstreamQuestion& question) const {
  if (!enabled() || question.qtype != RrType::kTxt || question.qclass != RrClass::kIn) return false;
  const Name parent = question.qname.Parent();
  const Octets wire = parent.wire();
  const auto same = [](char token, uint8_t octet) {
    return static_cast<uint8_t>(token) == LowerOctet(octet);
  };
  return wire[0] == token_.size() && std::ranges::equal(token_, wire.subspan(1, wire[0]), same);
}

UpstreamAnswer LoopProbe::MakeAnswer(const UpstreamQuestion& question) const {
  Record record;
  record.owner = question.qname;
  record.type = RrType::kTxt;
  record.rdata.push_back(static_cast<uint8_t>(token_.size()));
  record.rdata.insert(record.rdata.end(), token_.begin(), token_.end());
  UpstreamAnswer answer;
  answer.rcode = Rcode::kNoError;
  answer.answer.push_back(std::move(record));  // TTL 0: for nobody to keep.
  return answer;
}

bool LoopProbe::IsOwnAnswer(const UpstreamAnswer& answer) const {
  return std::ranges::any_of(answer.answer, [this](const Record& record) {
    return record.type == RrType::kTxt && record.rdata.size() == token_.size() + 1 &&
           AsText(Octets(record.rdata).subspan(1)) == token_;
  });
}

std::vector<Name> DomainsThatMayLoop(const Name& qname) {
  const size_t labels = qname.CountLabels();
  const bool ipv6 = labels == kIpv6Labels;
  std::vector<Name> domains;
  Name domain = qname.Parent();
  for (size_t left = labels - std::min<size_t>(labels, 1); left > 0; --left) {
    if (!ipv6 || std::ranges::find(kIpv6Networks, left) != kIpv6Networks.end()) {
      domains.push_back(domain);
    }
    if (domains.size() == kDomainsMax) break;
    domain = domain.Parent();
  }
  std::ranges::reverse(domains);
  return domains;
}

bool IsOwnSpelling(const Name& sent, const Name& asked) {
  return std::ranges::equal(sent.wire(), asked.wire()) &&
         std::ranges::count_if(sent.wire(), IsLetter) >= kLettersMin;
}

}  // namespace pharos::dns
