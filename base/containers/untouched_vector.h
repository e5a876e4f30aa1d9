// A vector that does not zero its elements. The kernel provides a page when it is first written,
// so a large buffer costs only the memory that is used.
#pragma once

#include <memory>
#include <vector>

namespace pharos {

template <typename T>
struct UntouchedAllocator : std::allocator<T> {
  // NOLINTNEXTLINE(readability-identifier-naming): the standard prescribes the name.
  void construct(T* at) { ::new (static_cast<void*>(at)) T; }
};

template <typename T>
using UntouchedVector = std::vector<T, UntouchedAllocator<T>>;

}  // namespace pharos
