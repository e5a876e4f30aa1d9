// Ownership of objects that a C library allocates.
#pragma once

#include <memory>

namespace pharos {

template <auto kFree>
struct FreeWith {
  void operator()(auto* object) const { kFree(object); }
};

// For example OwnedPtr<X509, X509_free>.
template <typename T, auto kFree>
using OwnedPtr = std::unique_ptr<T, FreeWith<kFree>>;

}  // namespace pharos
