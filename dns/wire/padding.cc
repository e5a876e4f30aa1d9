#include "dns/wire/padding.h"

#include <algorithm>

#include "dns/wire/record_cursor.h"
#include "dns/wire/reply_frame.h"

namespace pharos::dns {

size_t PadResponse(MutableOctets buffer, size_t octets, size_t reserved) {
  const size_t least = octets + kEdnsOptionHeaderOctets + reserved;
  if (least > buffer.size()) return octets;
  RecordCursor cursor(buffer.first(octets));
  do {
    if (!cursor.Next()) return octets;
  } while (!cursor.ends_message());
  if (cursor.record().type != RrType::kOpt) return octets;

  const size_t blocks = (least + kResponsePaddingBlockOctets - 1) / kResponsePaddingBlockOctets;
  const size_t zeros = std::min(blocks * kResponsePaddingBlockOctets, buffer.size()) - least;
  const size_t options = cursor.record().rdata.size();
  const size_t added = kEdnsOptionHeaderOctets + zeros;
  StoreU16(&buffer[octets - options - 2], static_cast<uint16_t>(options + added));
  StoreU16(&buffer[octets], static_cast<uint16_t>(EdnsOption::kPadding));
  StoreU16(&buffer[octets + 2], static_cast<uint16_t>(zeros));
  std::ranges::fill(buffer.subspan(octets + kEdnsOptionHeaderOctets, zeros), uint8_t{0});
  return octets + added;
}

}  // namespace pharos::dns
