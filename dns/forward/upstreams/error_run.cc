#include "dns/forward/upstreams/error_run.h"

#include <algorithm>

#include "absl/hash/hash.h"

namespace pharos::dns {

void ErrorRun::NoteError(const Name& qname, Rcode rcode, MonotonicTime now) {
  if (errors_++ == 0) first_error_ = now;
  last_error_ = now;
  last_rcode_ = rcode;
  has_refused_ = has_refused_ || rcode == Rcode::kRefused;
  if (domain_hashes_.size() == kDomainsMin) return;
  Name domain = qname;
  if (qname.Parent() != last_answered_.Parent()) {
    for (size_t labels = qname.CountLabels(); labels > 2; --labels) domain = domain.Parent();
  }
  const size_t hash = absl::HashOf(domain);
  if (std::ranges::count(domain_hashes_, hash) == 0) domain_hashes_.push_back(hash);
}

void ErrorRun::NoteAnswer(const Name& qname, MonotonicTime now) {
  errors_ = 0;
  domain_hashes_.clear();
  last_answered_ = qname;
  last_answer_ = now;
}

void ErrorRun::NoteSpared(const ErrorRun& preferred, const Name& qname, MonotonicTime now) {
  const bool refuses = errors_ > 0 && last_rcode_ == Rcode::kRefused;
  if (!refuses || preferred.has_refused_) NoteAnswer(qname, now);
}

std::optional<Rcode> ErrorRun::Failure(MonotonicTime now) const {
  if (errors_ < kErrorsMin) return std::nullopt;
  if (last_rcode_ != Rcode::kRefused && now - last_error_ > kErrorAgeMax) return std::nullopt;
  if (last_answer_ == MonotonicTime::InfinitePast()) return last_rcode_;
  const bool is_long = errors_ >= kLongRunErrors && last_error_ - first_error_ >= kLongRunDuration;
  const bool is_broad = (last_rcode_ == Rcode::kRefused || domain_hashes_.size() == kDomainsMin) &&
                        now - last_answer_ >= kQuietMin;
  return is_long || is_broad ? std::optional(last_rcode_) : std::nullopt;
}

}  // namespace pharos::dns
