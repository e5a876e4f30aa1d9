// Collects the records that a transaction returns. It copies only those that its reader may see,
// and only while there is room for them.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string_view>
#include <utility>

#include "kv/entry.h"
#include "proto/kv.pb.h"
#include "registry/acl/acl_rule.h"

namespace pharos::kv {

// About the memory of a record, besides its serialized size.
inline constexpr size_t kRecordOverheadBytes = 64;

class Records {
 public:
  using List = google::protobuf::RepeatedPtrField<v1::Result::Record>;
  using Sees = std::function<bool(acl::Resource, std::string_view name)>;
  // For the records of several transactions together. Their owner subtracts bytes() again.
  struct Room {
    size_t used_bytes = 0, max_bytes = SIZE_MAX;
  };
  // So much needs no room.
  static constexpr size_t kSmallBytes = size_t{64} << 10;

  // Without `sees`, the reader sees everything. `room` is borrowed; null means no limit.
  explicit Records(Sees sees = nullptr, Room* room = nullptr)
      : sees_(std::move(sees)), room_(room) {}

  // Whether a record with this name should be made.
  bool Wants(acl::Resource resource, std::string_view name) const {
    return !is_too_large_ && (sees_ == nullptr || sees_(resource, name));
  }
  void Add(v1::Result::Record record);
  // Skips a key that it does not want.
  void AddKey(const Entry& entry, bool with_value);

  size_t bytes() const { return bytes_; }
  // Whether records are missing for lack of room.
  bool is_too_large() const { return is_too_large_; }
  List Take() { return std::move(list_); }

 private:
  Sees sees_;
  Room* room_;
  List list_;
  size_t bytes_ = 0;
  bool is_too_large_ = false;
};

}  // namespace pharos::kv
