#include "dns/forward/alias_end.h"

#include <algorithm>
#include <vector>

namespace pharos::dns {
namespace {

// Where the CNAME records lead from `name`; nullopt if there is what was asked for.
std::optional<Name> FindEnd(Name name, RrType type, const std::vector<Record>& records) {
  for (size_t i = 0; i <= records.size(); ++i) {
    const auto next = std::ranges::find_if(records, [&](const Record& record) {
      return (record.type == type || record.type == RrType::kCname) && record.owner == name;
    });
    if (next == records.end()) return name;
    if (next->type == type) return std::nullopt;
    const std::optional<Name> target = Name::FromWire(next->rdata);
    if (!target) return std::nullopt;
    name = *target;
  }
  return std::nullopt;  // A circle.
}

}  // namespace

std::optional<AliasEnd> FindAliasEnd(const UpstreamQuestion& question,
                                     const UpstreamAnswer& answer) {
  // Nearly all answers end here.
  if (answer.answer.empty() || answer.answer.back().type == question.qtype) return std::nullopt;
  const bool says_so = answer.rcode == Rcode::kNoError || answer.rcode == Rcode::kNxDomain;
  const bool asks_for_alias = question.qtype == RrType::kCname || question.qtype == RrType::kAny;
  if (!says_so || asks_for_alias || !question.recursion_desired) return std::nullopt;
  const std::optional<Name> end = FindEnd(question.qname, question.qtype, answer.answer);
  if (!end || *end == question.qname) return std::nullopt;
  return AliasEnd{*end, answer.rcode == Rcode::kNxDomain || !answer.authority.empty()};
}

}  // namespace pharos::dns
