#include "dns/forward/upstreams/case_sensitivity.h"

#include <algorithm>

#include "absl/hash/hash.h"

namespace pharos::dns {
namespace {

enum class Knowledge : uint8_t { kFailure, kNoName, kNoData, kRecords };

Knowledge KnowledgeOf(const UpstreamAnswer& answer) {
  if (answer.rcode != Rcode::kNoError && answer.rcode != Rcode::kNxDomain) {
    return Knowledge::kFailure;
  }
  if (!answer.answer.empty()) return Knowledge::kRecords;
  return answer.rcode == Rcode::kNoError ? Knowledge::kNoData : Knowledge::kNoName;
}

}  // namespace

bool CaseSensitivity::TakeCheck(const UpstreamQuestion& question, const UpstreamAnswer& answer,
                                MonotonicTime now) {
  const Knowledge knowledge = KnowledgeOf(answer);
  if (knowledge == Knowledge::kRecords) return false;
  // Most names lack most types. Such a recursor shows itself in the A query for the same name.
  if (knowledge == Knowledge::kNoData && question.qtype != RrType::kA) return false;
  if (knowledge == Knowledge::kFailure && answer.rcode != Rcode::kRefused && answered_)
    return false;
  MonotonicTime& refilled = refilled_[absl::HashOf(question.qname.Parent()) % kDomainSlots];
  const MonotonicTime next = std::max(refilled, now) + kCheckInterval;
  if (next > now + kCheckInterval * kCheckBurst) return false;
  refilled = next;
  return true;
}

bool CaseSensitivity::Differs(const UpstreamAnswer& checked, const UpstreamAnswer& check) {
  return KnowledgeOf(check) > KnowledgeOf(checked);
}

bool CaseSensitivity::NoteDifference(MonotonicTime now) {
  if (IsSensitive(now)) return false;
  if (now >= last_difference_ + kLifetime) differences_ = 0;
  last_difference_ = now;
  if (++differences_ < kDifferencesToBelieve) return false;
  // After the lifetime, one difference is enough to renew it.
  last_difference_ = sensitive_until_ = now + kLifetime;
  return true;
}

}  // namespace pharos::dns
