// A vector of a fixed size that does not zero its elements. The kernel provides a page when it is
// first written, so a large buffer costs only the memory that is used.
#pragma once

#include <cstddef>
#include <memory>

namespace pharos {

// A std::vector would visit each element in an unoptimized build, at every start and stop.
template <typename T>
class UntouchedVector {
 public:
  explicit UntouchedVector(size_t size)
      : elements_(std::make_unique_for_overwrite<T[]>(size)), size_(size) {}

  size_t size() const { return size_; }
  T* data() { return elements_.get(); }
  T* begin() { return data(); }
  T* end() { return data() + size_; }
  T& operator[](size_t index) { return elements_[index]; }

 private:
  std::unique_ptr<T[]> elements_;
  size_t size_;
};

}  // namespace pharos
