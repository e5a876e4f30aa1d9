// Steps through the records of a message without reading their names.
#pragma once

#include <cstddef>
#include <cstdint>

#include <vector>
#include "base/octets.h"
#include "dns/wire/reply_writer.h"
#include "dns/wire/types.h"

namespace pharos::dns {

// Borrows from the message.
struct RecordPlace {
  RrType type = RrType::kA;
  Section section = Section::kAnswer;
  Octets owner;         // As it is written, possibly compressed.
  size_t fixed_at = 0;  // The offset of the type, class, TTL and RDLENGTH.
  Octets rdata;

  size_t owner_at() const { return fixed_at - owner.size(); }
  size_t rdata_at() const { return fixed_at + kRecordFixedOctets; }
  size_t end() const { return rdata_at() + rdata.size(); }
  uint32_t ttl_s() const { return LoadU32(rdata.data() - 6); }
  bool is_address() const {
    return (type == RrType::kA && rdata.size() == 4) ||
           (type == RrType::kAaaa && rdata.size() == 16);
  }
};

// Borrows the message, which may be malformed.
class RecordCursor {
 public:
  explicit RecordCursor(Octets message) : message_(message), reader_(message, 4) {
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
    const size_t owner_at = reader_.offset();
    SkipName();
    record_.fixed_at = reader_.offset();
    const Octets fixed = reader_.Take(kRecordFixedOctets);
    if (!reader_.ok()) return false;
    record_.type = static_cast<RrType>(LoadU16(fixed.data()));
    record_.section = read_ <= answers_end_     ? Section::kAnswer
                      : read_ <= authority_end_ ? Section::kAuthority
                                                : Section::kAdditional;
    record_.owner = message_.subspan(owner_at, record_.fixed_at - owner_at);
    record_.rdata = reader_.Take(LoadU16(&fixed[8]));
    return reader_.ok();
  }

  // After Next has returned true.
  const RecordPlace& record() const { return record_; }
  bool ends_message() const { return reader_.remaining() == 0; }

 private:
  void SkipName() {
    constexpr uint8_t kFirstPointerByte = 0xc0;
    for (uint8_t length = reader_.U8(); length != 0; length = reader_.U8()) {
      if (length >= kFirstPointerByte) return static_cast<void>(reader_.U8());
      reader_.Take(length);
    }
  }

  Octets message_;
  ByteReader reader_;
  size_t answers_end_ = 0, authority_end_ = 0, count_ = 0, read_ = 0;
  RecordPlace record_;
};

// Replaces `records` with all records but OPT, of a reply that this agent wrote.
inline void FindRecords(Octets reply, std::vector<RecordPlace>& records) {
  records.clear();
  for (RecordCursor cursor(reply); cursor.Next();) {
    if (cursor.record().type != RrType::kOpt) records.push_back(cursor.record());
  }
}

}  // namespace pharos::dns
