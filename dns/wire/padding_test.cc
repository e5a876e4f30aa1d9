#include "dns/wire/padding.h"

#include <gtest/gtest.h>

#include <vector>

#include "dns/wire/record_cursor.h"

namespace pharos::dns {
namespace {

// A response of `octets` whose only record has the type, in a buffer of the largest size.
std::vector<uint8_t> ResponseToPad(size_t octets, RrType type = RrType::kOpt) {
  std::vector<uint8_t> buffer(kMessageOctetsMax, 0xff);
  ByteWriter writer(buffer);
  for (const uint32_t word : {0x8000U, 0U, 1U}) writer.U32(word);
  writer.U8(0);
  writer.U16(static_cast<uint16_t>(type));
  writer.U16(1232);
  writer.U32(0);
  writer.U16(static_cast<uint16_t>(octets - writer.offset() - 2));
  return buffer;
}

TEST(PadResponse, FillsUpToTheNextBlock) {
  const struct {
    const char* shows;
    size_t octets, reserved, want;
  } kRows[] = {
      {"a short response", 23, 0, 468},
      {"an empty option completes the block", 464, 0, 468},
      {"the option's header needs another block", 465, 0, 936},
      {"a signature follows", 100, 80, 388},
      {"the last block is cut short", 65521, 0, 65535},
      {"the option does not fit", 65532, 0, 65532},
  };
  for (const auto& row : kRows) {
    std::vector<uint8_t> buffer = ResponseToPad(row.octets);
    ASSERT_EQ(PadResponse(buffer, row.octets, row.reserved), row.want) << row.shows;
    RecordCursor cursor(Octets(buffer).first(row.want));
    EXPECT_TRUE(cursor.Next() && cursor.ends_message()) << row.shows;
    if (row.want == row.octets) continue;
    std::vector<uint8_t> option(row.want - row.octets);
    StoreU16(option.data(), static_cast<uint16_t>(EdnsOption::kPadding));
    StoreU16(&option[2], static_cast<uint16_t>(option.size() - 4));
    EXPECT_TRUE(std::ranges::equal(cursor.record().rdata.last(option.size()), option)) << row.shows;
  }
}

TEST(PadResponse, LeavesAResponseThatDoesNotEndInOpt) {
  std::vector<uint8_t> buffer = ResponseToPad(100, RrType::kTxt);
  EXPECT_EQ(PadResponse(buffer, 100, 0), 100U);
  EXPECT_EQ(PadResponse(buffer, 0, 0), 0U);
}

}  // namespace
}  // namespace pharos::dns
