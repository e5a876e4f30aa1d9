// A thread for one call that may never return, and so must not occupy the pool.
#pragma once

#include <cstddef>
#include <functional>

namespace pharos {

// False if the system refuses another thread. `name` is a literal of at most 15 bytes. The caller
// limits the number of such threads.
bool RunDetached(const char* name, size_t stack_bytes, std::function<void()> work);

}  // namespace pharos
