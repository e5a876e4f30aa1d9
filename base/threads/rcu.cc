#include "base/threads/rcu.h"

#ifdef PHAROS_TSAN
#include <sanitizer/tsan_interface.h>
#endif

namespace pharos::rcu_internal {

const published_internal::Cell* Everything() {
  static const auto* const kEverything = new published_internal::Cell;
  return kEverything;
}

void AfterGuards() {
#ifdef PHAROS_TSAN
  __tsan_acquire(const_cast<published_internal::Cell*>(Everything()));
#endif
}

}  // namespace pharos::rcu_internal
