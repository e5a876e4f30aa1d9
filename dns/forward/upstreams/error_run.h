// The error responses of one upstream since its last good answer. They tell operators whether the
// upstream is failing, as opposed to some names, and have no effect on forwarding. One thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>

#include "absl/container/inlined_vector.h"
#include "base/times.h"
#include "dns/wire/name.h"
#include "dns/wire/types.h"

namespace pharos::dns {

// An upstream that has never given a good answer is failing after kErrorsMin errors. Any other must
// also have given none for kQuietMin, and its errors must be refusals, concern kDomainsMin
// domains, or form a long run. The state ends kErrorAgeMax after the last error, as an idle agent
// would not notice a recovery. Refusals do not expire, because they come from a setting.
class ErrorRun {
 public:
  static constexpr uint64_t kErrorsMin = 5;
  static constexpr absl::Duration kQuietMin = absl::Seconds(9);
  static constexpr absl::Duration kErrorAgeMax = absl::Seconds(30);
  // A domain is a name's last two labels. Siblings of the last answered name each count as a
  // domain, since their parent is known to have worked.
  static constexpr size_t kDomainsMin = 3;
  static constexpr uint64_t kLongRunErrors = 500;
  static constexpr absl::Duration kLongRunDuration = absl::Seconds(30);

  void NoteError(const Name& qname, Rcode rcode, MonotonicTime now);
  void NoteAnswer(const Name& qname, MonotonicTime now);
  // A preferred upstream has answered, so this one was not asked. That counts as its own answer: a
  // fallback gets only the names that have failed elsewhere, and would fail them too. It does not
  // excuse REFUSED, unless `preferred` refuses names as well.
  void NoteSpared(const ErrorRun& preferred, const Name& qname, MonotonicTime now);

  // The latest error while the upstream is failing.
  std::optional<Rcode> Failure(MonotonicTime now) const;

 private:
  uint64_t errors_ = 0;
  Rcode last_rcode_ = Rcode::kNoError;
  bool has_refused_ = false;  // Ever.
  MonotonicTime first_error_, last_error_;
  absl::InlinedVector<size_t, kDomainsMin> domain_hashes_;
  Name last_answered_;
  MonotonicTime last_answer_ = MonotonicTime::InfinitePast();
};

}  // namespace pharos::dns
