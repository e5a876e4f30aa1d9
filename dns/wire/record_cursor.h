// Steps through the records of a message without reading their names.
#pragma once

#include <cstddef>
#include <cstdint>

#include "base/octets.h"
#include "dns/wire/types.h"

namespace pharos::dns {

// Borrows the message, which may be malformed.
class RecordCursor {
 public:
  explicit RecordCursor(Octets message) : reader_(message, 4) {
    size_t questions = reader_.U16();
    answers_end_ = reader_.U16();
    authority_end_ = answers_end_ + reader_.U16();
    count_ = authority_end_ + reader_.U16();
    for (; questions > 0 && reader_.ok(); --questions) {
      SkipName();
      reader_.Take(4);
    }
  }

  // Goes to the next record; false after the last one, or where the message is malformed.
  bool Next() {
    if (read_ == count_) return false;
    ++read_;
    SkipName();
    type_ = static_cast<RrType>(reader_.U16());
    reader_.U16();  // Class.
    ttl_s_ = reader_.U32();
    rdata_ = reader_.Take(reader_.U16());
    return reader_.ok();
  }

  bool in_answer() const { return read_ <= answers_end_; }
  bool in_additional() const { return read_ > authority_end_; }
  RrType type() const { return type_; }
  uint32_t ttl_s() const { return ttl_s_; }
  Octets rdata() const { return rdata_; }
  bool ends_message() const { return reader_.remaining() == 0; }

 private:
  void SkipName() {
    constexpr uint8_t kFirstPointerByte = 0xc0;
    for (uint8_t length = reader_.U8(); length != 0; length = reader_.U8()) {
      if (length >= kFirstPointerByte) return static_cast<void>(reader_.U8());
      reader_.Take(length);
    }
  }

  ByteReader reader_;
  size_t answers_end_ = 0, authority_end_ = 0, count_ = 0, read_ = 0;
  RrType type_ = RrType::kA;
  uint32_t ttl_s_ = 0;
  Octets rdata_;
};

}  // namespace pharos::dns
