#include "dns/forward/cache/alias_end.h"

#include <algorithm>
#include <vector>

#include "dns/forward/upstreams/upstream_message.h"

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

bool FollowsAliases(const UpstreamQuestion& question) {
  return question.recursion_desired && question.qtype != RrType::kCname &&
         question.qtype != RrType::kAny;
}

}  // namespace

std::optional<AliasEnd> FindAliasEnd(const UpstreamQuestion& question,
                                     const UpstreamAnswer& answer) {
  // Nearly all answers end here.
  if (answer.answer.empty() || answer.answer.back().type == question.qtype) return std::nullopt;
  const bool says_so = answer.rcode == Rcode::kNoError || answer.rcode == Rcode::kNxDomain;
  if (!says_so || !FollowsAliases(question)) return std::nullopt;
  const std::optional<Name> end = FindEnd(question.qname, question.qtype, answer.answer);
  if (!end || *end == question.qname) return std::nullopt;
  // An authoritative server may add its NS records, which say nothing about the target.
  const bool has_soa = std::ranges::count(answer.authority, RrType::kSoa, &Record::type) > 0;
  const bool is_nxdomain = answer.rcode == Rcode::kNxDomain;
  return AliasEnd{*end, is_nxdomain || has_soa, is_nxdomain};
}

void CutAlias(const UpstreamQuestion& question, UpstreamAnswer& answer,
              absl::FunctionRef<bool(const Name& target)> is_elsewhere) {
  if (answer.answer.empty() || answer.answer.front().type == question.qtype ||
      !FollowsAliases(question))
    return;
  // KeepChain has put each alias before its target.
  const auto rest = std::ranges::find_if(answer.answer, [&](const Record& record) {
    return RrsetType(record) != kTypeDname && record.owner != question.qname &&
           is_elsewhere(record.owner);
  });
  answer.answer.erase(rest, answer.answer.end());
  const std::optional<AliasEnd> end = FindAliasEnd(question, answer);
  if (!end || !is_elsewhere(end->name)) return;
  answer.ends_in_other_zone = true;
  answer.rcode = Rcode::kNoError;
  std::erase_if(answer.authority,
                [](const Record& record) { return RrsetType(record) == RrType::kSoa; });
}

}  // namespace pharos::dns
