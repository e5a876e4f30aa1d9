// Tells ThreadSanitizer what happens inside gRPC and libuv. Linked only into programs that are
// built with it.
//
// Debian builds these libraries without the sanitizer, which therefore sees none of gRPC's locks,
// queues and reference counts, and would report whatever gRPC hands from one thread to another.
// Suppressing those reports would also hide the races in our callbacks. So these functions replace
// some of the libraries', call them, and state the order that they guarantee.
#include <dlfcn.h>
#include <grpc/grpc.h>
#include <grpcpp/server.h>
#include <grpcpp/support/server_callback.h>
#include <sanitizer/linux_syscall_hooks.h>
#include <sanitizer/tsan_interface.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <array>
#include <cstdarg>
#include <memory>
#include <span>

#include "absl/status/status.h"
#include "absl/synchronization/mutex.h"

namespace {

// The library's function with the same symbol as the caller.
[[gnu::noinline]] void* FindReplaced() {
  Dl_info caller{};
  dladdr(__builtin_return_address(0), &caller);
  return dlsym(RTLD_NEXT, caller.dli_sname);
}

// A member function takes `this` as its first argument.
template <typename Result, typename... Arguments>
Result Invoke(void* function, Arguments... arguments) {
  return reinterpret_cast<Result (*)(Arguments...)>(function)(arguments...);
}

// Stands for the servers: each has started before it reports a call.
char servers;

grpc_event Acquire(grpc_event event) {
  if (event.type == GRPC_OP_COMPLETE) {
    __tsan_acquire(event.tag);
    __tsan_acquire(&servers);
  }
  return event;
}

template <typename Result, typename... Time>
Result Wait(void* replaced, absl::CondVar* changed, absl::Mutex* mutex, Time... time) {
  __tsan_release(mutex);
  struct Relocked {
    ~Relocked() { __tsan_acquire(mutex); }
    absl::Mutex* mutex;
  } const relocked{mutex};
  return Invoke<Result>(replaced, changed, mutex, time...);
}

// Runs a reactor's OnCancel once, and orders it before the end of the call.
class CancelOnce final : public grpc::internal::ServerReactor {
 public:
  CancelOnce(ServerReactor* reactor, void* references)
      : reactor_(reactor), references_(references) {}
  bool InternalInlineable() override { return reactor_->InternalInlineable(); }
  void OnDone() override {}
  void OnCancel() override {
    reactor_->OnCancel();
    __tsan_release(references_);
    delete this;
  }

 private:
  ServerReactor* const reactor_;
  void* const references_;
};

// Calls `annotate` with the reference count of each slice that has one.
[[gnu::no_sanitize_thread]] void ForEachCount(const grpc_byte_buffer* buffer,
                                              void (*annotate)(void*)) {
  if (buffer == nullptr) return;
  const grpc_slice_buffer& all = buffer->data.raw.slice_buffer;
  for (const grpc_slice& slice : std::span(all.slices, all.count)) {
    // Inline slices have 0, and static ones 1.
    if (reinterpret_cast<uintptr_t>(slice.refcount) > 1) annotate(slice.refcount);
  }
}

}  // namespace

// An operation starts before its tag is returned by a completion queue.

grpc_call_error grpc_call_start_batch(grpc_call* call, const grpc_op* ops, size_t nops, void* tag,
                                      void* reserved) {
  static void* const replaced = FindReplaced();
  __tsan_release(tag);
  return Invoke<grpc_call_error>(replaced, call, ops, nops, tag, reserved);
}

void grpc_server_start(grpc_server* server) {
  static void* const replaced = FindReplaced();
  __tsan_release(&servers);
  Invoke<void>(replaced, server);
}

grpc_event grpc_completion_queue_next(grpc_completion_queue* cq, gpr_timespec deadline,
                                      void* reserved) {
  static void* const replaced = FindReplaced();
  return Acquire(Invoke<grpc_event>(replaced, cq, deadline, reserved));
}

grpc_event grpc_completion_queue_pluck(grpc_completion_queue* cq, void* tag, gpr_timespec deadline,
                                       void* reserved) {
  static void* const replaced = FindReplaced();
  return Acquire(Invoke<grpc_event>(replaced, cq, tag, deadline, reserved));
}

// A slice of our own is filled before it is read, and destroyed after all its readers are done.

grpc_slice grpc_slice_new_with_user_data(void* p, size_t len, void (*destroy)(void*),
                                         void* user_data) {
  static void* const replaced = FindReplaced();
  struct Owner {
    void (*destroy)(void*);
    void* user_data;
    void* count = nullptr;
  };
  void (*const destroy_last)(void*) = [](void* released) {
    __tsan_acquire(released);
    const std::unique_ptr<Owner> owner(static_cast<Owner*>(released));
    __tsan_acquire(owner->count);
    owner->destroy(owner->user_data);
  };
  auto* const owner = new Owner{destroy, user_data};
  const auto slice = Invoke<grpc_slice>(replaced, p, len, destroy_last, owner);
  owner->count = slice.refcount;
  __tsan_release(slice.refcount);
  __tsan_release(owner);
  return slice;
}

int grpc_byte_buffer_reader_init(grpc_byte_buffer_reader* reader, grpc_byte_buffer* buffer) {
  static void* const replaced = FindReplaced();
  ForEachCount(buffer, __tsan_acquire);
  return Invoke<int>(replaced, reader, buffer);
}

void grpc_byte_buffer_destroy(grpc_byte_buffer* bb) {
  static void* const replaced = FindReplaced();
  ForEachCount(bb, __tsan_release);
  Invoke<void>(replaced, bb);
}

// A call is cancelled after its handler has returned the reactor, and is done after all its
// callbacks. A server has shut down after all its calls.

void grpc::internal::ServerCallbackCall::ScheduleOnDone(bool inline_ondone) {
  static void* const replaced = FindReplaced();
  __tsan_acquire(&callbacks_outstanding_);
  Invoke<void>(replaced, this, inline_ondone);
}

void grpc::internal::ServerCallbackCall::CallOnCancel(ServerReactor* reactor) {
  static void* const replaced = FindReplaced();
  __tsan_acquire(&on_cancel_conditions_remaining_);
  Invoke<void>(replaced, this, new CancelOnce(reactor, &callbacks_outstanding_));
}

void grpc::Server::UnrefWithPossibleNotify() {
  static void* const replaced = FindReplaced();
  __tsan_release(&shutdown_refs_outstanding_);
  Invoke<void>(replaced, this);
}

void grpc::Server::UnrefAndWaitLocked() {
  static void* const replaced = FindReplaced();
  Invoke<void>(replaced, this);
  __tsan_acquire(&shutdown_refs_outstanding_);
}

// All of gRPC's locks are these.

void absl::Mutex::Lock() ABSL_NO_THREAD_SAFETY_ANALYSIS {
  static void* const replaced = FindReplaced();
  Invoke<void>(replaced, this);
  __tsan_acquire(this);
}

void absl::Mutex::Unlock() ABSL_NO_THREAD_SAFETY_ANALYSIS {
  static void* const replaced = FindReplaced();
  __tsan_release(this);
  Invoke<void>(replaced, this);
}

void absl::CondVar::Wait(Mutex* mu) {
  static void* const replaced = FindReplaced();
  ::Wait<void>(replaced, this, mu);
}

bool absl::CondVar::WaitWithTimeout(Mutex* mu, Duration timeout) {
  static void* const replaced = FindReplaced();
  return ::Wait<bool>(replaced, this, mu, timeout);
}

bool absl::CondVar::WaitWithDeadline(Mutex* mu, Time deadline) {
  static void* const replaced = FindReplaced();
  return ::Wait<bool>(replaced, this, mu, deadline);
}

// Copies of a status share its message. The library's function counts them in the same way, but
// unseen.
void absl::Status::UnrefNonInlined(uintptr_t rep) {
  status_internal::StatusRep* const shared = RepToPointer(rep);
  if (shared->ref.fetch_sub(1, std::memory_order_acq_rel) == 1) delete shared;
}

// libuv closes descriptors by a raw system call. Unseen, the next user of the number would seem to
// race with the last.
long syscall(long sysno, ...) noexcept {
  // Without a guard, which would wait by this function.
  constinit static void* replaced = nullptr;
  if (replaced == nullptr) replaced = FindReplaced();
  std::array<long, 6> words{};
  va_list list;
  va_start(list, sysno);
  for (long& word : words) word = va_arg(list, long);
  va_end(list);
  if (sysno == SYS_close) __sanitizer_syscall_pre_close(words[0]);
  return Invoke<long>(replaced, sysno, words[0], words[1], words[2], words[3], words[4], words[5]);
}
