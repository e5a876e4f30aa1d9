// Stores each distinct value once, for as long as anything points to it. One thread at a time.
#pragma once

#include <cstddef>
#include <map>
#include <memory>
#include <utility>

namespace pharos::http {

// It must outlive the pointers that it returns.
template <typename Value>
class SharedValues {
 public:
  SharedValues() = default;
  SharedValues(const SharedValues&) = delete;
  SharedValues& operator=(const SharedValues&) = delete;

  // `heap_bytes` is what the value owns outside itself.
  std::shared_ptr<const Value> Share(Value value, size_t heap_bytes) {
    constexpr size_t kOverheadBytes = 128;  // The map's node, and the pointer's control block.
    const auto [stored, is_new] = values_.try_emplace(std::move(value));
    if (!is_new) return stored->second.lock();
    const size_t bytes = sizeof(Value) + kOverheadBytes + heap_bytes;
    bytes_ += bytes;
    std::shared_ptr<const Value> shared(&stored->first, [this, at = stored, bytes](const Value*) {
      bytes_ -= bytes;
      values_.erase(at);
    });
    stored->second = shared;
    return shared;
  }

  size_t bytes() const { return bytes_; }

 private:
  std::map<Value, std::weak_ptr<const Value>> values_;
  size_t bytes_ = 0;
};

}  // namespace pharos::http
