// Asking the processor for memory before it is read.
#pragma once

namespace pharos {

// Asks for the cache line of an address, which may be null, and waits for nothing.
inline void PrefetchLine(const void* address) {
  __builtin_prefetch(address);
  // GCC 12 takes a function that only prefetches for one that does nothing, and drops calls of it;
  // this it must not. `objdump -d` tells whether a prefetch is there, and nothing else does.
  asm volatile("");
}

}  // namespace pharos
