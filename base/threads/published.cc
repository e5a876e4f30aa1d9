#include "base/threads/published.h"

#include <unistd.h>
#include <urcu/urcu-memb.h>

#include <cerrno>

#ifdef PHAROS_TSAN
#include <sanitizer/tsan_interface.h>
#endif

namespace pharos::published_internal {
namespace {

std::atomic<int> registered_threads = 0;
// Such a thread skips `registration` below, whose every use has a check for its construction.
thread_local bool is_lasting_reader = false;

// liburcu must know a thread while it reads or retires.
struct ThreadRegistration {
  ~ThreadRegistration() {
    if (is_registered) Unregister();
  }
  void Enter() {
    ++depth;
    if (std::exchange(is_registered, true)) return;
    is_lasting_reader = stays = stays || gettid() == getpid();
    ++registered_threads;
    urcu_memb_register_thread();
  }
  void Leave() {
    if (--depth == 0 && !stays) Unregister();
  }
  void Unregister() {
    is_lasting_reader = is_registered = false;
    urcu_memb_unregister_thread();
    --registered_threads;
  }

  int depth = 0;
  bool is_registered = false, stays = false;
};
thread_local ThreadRegistration registration;

// TSan (PHAROS_TSAN is set by the build) does not see into liburcu. These say that what was done
// before NoteRelease comes before what is done after NoteAcquire of the same address: a reader's
// use of a value before it is freed, a request's making before its callback.
void NoteRelease([[maybe_unused]] const void* address) {
#ifdef PHAROS_TSAN
  __tsan_release(const_cast<void*>(address));
#endif
}
void NoteAcquire([[maybe_unused]] const void* address) {
#ifdef PHAROS_TSAN
  __tsan_acquire(const_cast<void*>(address));
#endif
}

}  // namespace

void ReadLock() {
  if (!is_lasting_reader) registration.Enter();
  urcu_memb_read_lock();
}

void ReadUnlock(const Cell* cell) {
  NoteRelease(cell);
  urcu_memb_read_unlock();
  if (!is_lasting_reader) registration.Leave();
}

// Carries a cell through liburcu's callback thread, which only hands it on: cells are freed on the
// writer's thread. `head` comes first, as the callback is given its address.
struct Retirement::Request {
  rcu_head head;
  Retirement* retirement;
  Cell* cell;
};

void Retirement::Retire(Cell* cell) {
  registration.Enter();
  ++pending_;
  auto* request = new Request{{}, this, cell};
  NoteRelease(request);
  urcu_memb_call_rcu(&request->head, [](rcu_head* head) {
    NoteAcquire(head);
    const std::unique_ptr<Request> done(reinterpret_cast<Request*>(head));
    std::atomic<Cell*>& graced = done->retirement->graced_;
    done->cell->next = graced.load(std::memory_order_relaxed);
    while (!graced.compare_exchange_weak(done->cell->next, done->cell, std::memory_order_release,
                                         std::memory_order_relaxed)) {
    }
  });
  registration.Leave();
}

void Retirement::Reclaim() {
  Cell* cell = graced_.exchange(nullptr, std::memory_order_acquire);
  // Pins are only taken under a guard, and no guard on these is left: a count of 0 stays 0.
  Cell* still_pinned = nullptr;
  for (Cell* list : {cell, std::exchange(pinned_, nullptr)}) {
    while (list != nullptr) {
      Cell* const next = list->next;
      if (list->pins.load(std::memory_order_acquire) == 0) {
        NoteAcquire(list);
        delete list;
        --pending_;
      } else {
        list->next = still_pinned;
        still_pinned = list;
      }
      list = next;
    }
  }
  pinned_ = still_pinned;
}

Retirement::~Retirement() {
  if (pending_ == 0) return;
  urcu_memb_barrier();
  Reclaim();
}

}  // namespace pharos::published_internal

void pharos::StayRegisteredAsReader() { published_internal::registration.stays = true; }

pid_t pharos::ForkWithRcu(absl::FunctionRef<void()> end_readers) {
  const int own = published_internal::registration.is_registered ? 1 : 0;
  // A first call_rcu would wait for the lock that is held from here on.
  urcu_memb_get_default_call_rcu_data();
  // This takes milliseconds, in which the readers can still work.
  urcu_memb_call_rcu_before_fork();
  end_readers();
  errno = EBUSY;
  const pid_t child = published_internal::registered_threads == own ? fork() : -1;
  const int error = errno;
  if (child == 0) {
    urcu_memb_call_rcu_after_fork_child();
  } else {
    urcu_memb_call_rcu_after_fork_parent();
  }
  errno = error;
  return child;
}
