// The domains in which one upstream has let clients' queries time out, and has answered none since.
// One thread.
#pragma once

#include <cstddef>
#include <vector>

#include "absl/container/inlined_vector.h"
#include "base/times.h"
#include "dns/wire/name.h"

namespace pharos::dns {

class IgnoredDomains {
 public:
  // The domain with the oldest timeout makes room.
  static constexpr size_t kDomainsMax = 128;
  // Timeouts that are further apart belong to different failures.
  static constexpr absl::Duration kGapMax = absl::Minutes(2);

  // This many names stand for their domain. Fewer may be dead names in a working domain.
  static constexpr size_t kNamesOfDomain = 3;

  // `sent` is when the query began.
  void NoteTimeout(const Name& qname, MonotonicTime sent);
  void NoteAnswer(const Name& qname, MonotonicTime now) {
    if (!domains_.empty()) Remove(qname, now);
  }
  void Clear() { domains_.clear(); }

  // When the present failure of the name or its domain began; the infinite future if there is none.
  MonotonicTime FailingSince(const Name& qname, MonotonicTime now) const {
    return Find(qname, now - kGapMax);
  }
  // Whether the name or its domain fails, with a timeout of a query that began at `since` or later.
  bool Contains(const Name& qname, MonotonicTime since) const {
    return Find(qname, since) != MonotonicTime::InfiniteFuture();
  }

 private:
  struct IgnoredName {
    size_t hash = 0;
    MonotonicTime since;
  };
  struct Domain {
    size_t hash = 0;
    MonotonicTime last;
    absl::InlinedVector<IgnoredName, kNamesOfDomain> names = {};  // The first ones.
  };

  // As FailingSince, if the domain's last timeout is no older than `oldest`.
  MonotonicTime Find(const Name& qname, MonotonicTime oldest) const;

  // Also removes the failures that are over.
  void Remove(const Name& qname, MonotonicTime now);

  std::vector<Domain> domains_;
};

}  // namespace pharos::dns
