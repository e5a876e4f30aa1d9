// The domains in which one upstream has let clients' queries time out, and has answered none since.
// One thread.
#pragma once

#include <cstddef>
#include <vector>

#include "base/times.h"
#include "dns/wire/name.h"

namespace pharos::dns {

class IgnoredDomains {
 public:
  // The domain with the oldest timeout makes room.
  static constexpr size_t kDomainsMax = 128;
  // Timeouts that are further apart belong to different failures.
  static constexpr absl::Duration kGapMax = absl::Minutes(2);

  // `sent` is when the query began.
  void NoteTimeout(const Name& qname, MonotonicTime sent);
  void NoteAnswer(const Name& qname, MonotonicTime now) {
    if (!domains_.empty()) Remove(qname, now);
  }
  void Clear() { domains_.clear(); }

  // When the present failure of the name's domain began; the infinite future if there is none.
  MonotonicTime FailingSince(const Name& qname, MonotonicTime now) const;
  // Whether a query in the name's domain that began at `since` or later has timed out.
  bool Contains(const Name& qname, MonotonicTime since) const;
  // The number of such domains.
  size_t Count(MonotonicTime since) const;

 private:
  struct Domain {
    size_t hash = 0;
    MonotonicTime first, last;
  };

  // Also removes the failures that are over.
  void Remove(const Name& qname, MonotonicTime now);

  std::vector<Domain> domains_;
};

}  // namespace pharos::dns
