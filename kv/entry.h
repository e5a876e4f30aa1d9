// One key with its value, or the tombstone of one. Immutable, and a single allocation.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "base/containers/ref.h"
#include "proto/kv.pb.h"

namespace pharos::kv {

class Entry : public RefCounted {
 public:
  struct Fields {
    std::string_view key;
    std::string_view value = {};
    std::string_view session = {};  // Empty: not locked.
    uint64_t flags = 0;
    uint64_t lock_index = 0;
    uint64_t create_index = 0;
    uint64_t modify_index = 0;
  };

  static Ref<const Entry> Make(const Fields& fields);
  static Ref<const Entry> Make(const v1::Entry& message);
  // The sum of bytes() for all entries of the process, including those that only old versions of
  // the store still hold. Any thread.
  static size_t AllocatedBytes();
  static void operator delete(void* memory) { ::operator delete(memory); }
  ~Entry();
  Entry(const Entry&) = delete;
  Entry& operator=(const Entry&) = delete;

  std::string_view key() const { return {text(), key_size_}; }
  std::string_view session() const { return {text() + key_size_, session_size_}; }
  std::string_view value() const { return {text() + key_size_ + session_size_, value_size_}; }
  uint64_t modify_index() const { return modify_index_; }
  // Borrows from this entry.
  Fields fields() const {
    return {key(), value(), session(), flags_, lock_index_, create_index_, modify_index_};
  }
  // Of the key and the value.
  size_t bytes() const { return size_t{key_size_} + value_size_; }

  void CopyTo(v1::Entry& message, bool with_value) const;

 private:
  explicit Entry(const Fields& fields);
  const char* text() const { return reinterpret_cast<const char*>(this + 1); }

  uint32_t key_size_, session_size_, value_size_;
  uint64_t flags_, lock_index_, create_index_, modify_index_;
};

// Borrows from the message.
Entry::Fields FieldsOf(const v1::Entry& message);

}  // namespace pharos::kv
