#include "kv/records.h"

namespace pharos::kv {

void Records::Add(v1::Result::Record record) {
  const size_t added = kRecordOverheadBytes + record.ByteSizeLong();
  if (room_ != nullptr) {
    is_too_large_ = is_too_large_ ||
                    (bytes_ + added > kSmallBytes && room_->used_bytes + added > room_->max_bytes);
    if (is_too_large_) return;
    room_->used_bytes += added;
  }
  bytes_ += added;
  *list_.Add() = std::move(record);
}

void Records::AddKey(const Entry& entry, bool with_value) {
  if (!Wants(acl::Resource::kKey, entry.key())) return;
  v1::Result::Record record;
  entry.CopyTo(*record.mutable_entry(), with_value);
  Add(std::move(record));
}

}  // namespace pharos::kv
