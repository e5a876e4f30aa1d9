#include "kv/entry.h"

#include <algorithm>
#include <atomic>
#include <new>

namespace pharos::kv {
namespace {

std::atomic<size_t> allocated_entry_bytes = 0;

}  // namespace

Entry::Entry(const Fields& fields)
    : key_size_(static_cast<uint32_t>(fields.key.size())),
      session_size_(static_cast<uint32_t>(fields.session.size())),
      value_size_(static_cast<uint32_t>(fields.value.size())),
      flags_(fields.flags),
      lock_index_(fields.lock_index),
      create_index_(fields.create_index),
      modify_index_(fields.modify_index) {
  allocated_entry_bytes.fetch_add(bytes(), std::memory_order_relaxed);
}

Entry::~Entry() { allocated_entry_bytes.fetch_sub(bytes(), std::memory_order_relaxed); }

size_t Entry::AllocatedBytes() { return allocated_entry_bytes.load(std::memory_order_relaxed); }

Ref<const Entry> Entry::Make(const Fields& fields) {
  char* const memory = static_cast<char*>(::operator new(
      sizeof(Entry) + fields.key.size() + fields.session.size() + fields.value.size()));
  char* at = memory + sizeof(Entry);
  for (const std::string_view text : {fields.key, fields.session, fields.value}) {
    at = std::ranges::copy(text, at).out;
  }
  return Ref<const Entry>(new (memory) Entry(fields));
}

Ref<const Entry> Entry::Make(const v1::Entry& message) { return Make(FieldsOf(message)); }

void Entry::CopyTo(v1::Entry& message, bool with_value) const {
  message.set_key(key().data(), key_size_);
  if (with_value && value_size_ > 0) message.set_value(value().data(), value_size_);
  if (session_size_ > 0) message.set_session(session().data(), session_size_);
  message.set_flags(flags_);
  message.set_lock_index(lock_index_);
  message.set_create_index(create_index_);
  message.set_modify_index(modify_index_);
}

Entry::Fields FieldsOf(const v1::Entry& message) {
  return {message.key(),        message.value(),        message.session(),     message.flags(),
          message.lock_index(), message.create_index(), message.modify_index()};
}

}  // namespace pharos::kv
