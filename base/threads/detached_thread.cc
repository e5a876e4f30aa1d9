#include "base/threads/detached_thread.h"

#include <pthread.h>

#include <memory>
#include <utility>

namespace pharos {

// Not std::thread, which has no stack size and throws when there are too many threads.
bool RunDetached(const char* name, size_t stack_bytes, std::function<void()> work) {
  struct Task {
    const char* name;
    std::function<void()> work;
  };
  pthread_attr_t attributes;
  pthread_attr_init(&attributes);
  pthread_attr_setdetachstate(&attributes, PTHREAD_CREATE_DETACHED);
  pthread_attr_setstacksize(&attributes, stack_bytes);
  auto* const given = new Task{name, std::move(work)};
  const auto run = [](void* argument) -> void* {
    const std::unique_ptr<Task> task(static_cast<Task*>(argument));
    pthread_setname_np(pthread_self(), task->name);
    task->work();
    return nullptr;
  };
  pthread_t thread{};
  const bool has_started = pthread_create(&thread, &attributes, run, given) == 0;
  pthread_attr_destroy(&attributes);
  if (!has_started) delete given;
  return has_started;
}

}  // namespace pharos
