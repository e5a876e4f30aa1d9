#include "cluster/raft/image_file.h"

#include <zlib.h>

#include <utility>

#include "absl/strings/str_format.h"
#include "base/check.h"
#include "base/status_macros.h"

namespace pharos::cluster {
namespace {

constexpr std::string_view kMagic = "PHAROSIM";
constexpr size_t kHeaderOctets = 16;  // Magic, version, nothing.
constexpr size_t kBlockHeaderOctets = 8;
// In the place of a block's length: the end, whose "CRC" is the number of blocks.
constexpr uint32_t kEnd = 0xffffffff;
constexpr size_t kAlignment = 8;

uint32_t Crc(std::string_view block) {
  return static_cast<uint32_t>(
      crc32_z(0, reinterpret_cast<const uint8_t*>(block.data()), block.size()));
}

std::string Pair(uint32_t first, uint32_t second) {
  uint8_t octets[kBlockHeaderOctets];
  StoreU32(octets, first);
  StoreU32(octets + 4, second);
  return {reinterpret_cast<const char*>(octets), sizeof(octets)};
}

}  // namespace

ImageFileWriter::ImageFileWriter() {
  parts_.push_back(std::string(kMagic) + Pair(1, 0));
  octets_ = kHeaderOctets;
}

void ImageFileWriter::Add(std::string block) {
  CHECK(block.size() <= kImageBlockOctetsMax);
  if (block.starts_with(kKeysBlock)) parts_.front() = std::string(kMagic) + Pair(kImageVersion, 0);
  parts_.push_back(Pair(static_cast<uint32_t>(block.size()), Crc(block)));
  octets_ += kBlockHeaderOctets + block.size();
  parts_.push_back(std::move(block));
  ++count_;
}

std::vector<std::string> ImageFileWriter::Finish() {
  std::string end = Pair(kEnd, count_);
  octets_ += end.size();
  end.append((kAlignment - octets_ % kAlignment) % kAlignment, '\0');
  parts_.push_back(std::move(end));
  return std::move(parts_);
}

bool IsImageFile(Octets file) {
  return file.size() >= kHeaderOctets && AsText(file.first(kMagic.size())) == kMagic;
}

absl::Status VerifyImageFile(const Blob& file) {
  ASSIGN_OR_RETURN(const std::string bytes, file.Read(0, file.size()));
  return ReadImageFile(AsOctets(bytes), [](std::string_view) { return absl::OkStatus(); });
}

absl::Status ReadImageFile(Octets file, const std::function<absl::Status(std::string_view)>& take) {
  if (!IsImageFile(file)) {
    return absl::FailedPreconditionError("not a Pharos catalog snapshot");
  }
  const uint32_t version = LoadU32(&file[kMagic.size()]);
  if (version == 0 || version > kImageVersion) {
    return absl::FailedPreconditionError(
        absl::StrFormat("the catalog snapshot has format version %d; this version of Pharos reads "
                        "up to %d: upgrade Pharos",
                        version, kImageVersion));
  }
  size_t offset = kHeaderOctets;
  uint32_t count = 0;
  while (file.size() - offset >= kBlockHeaderOctets) {
    const uint32_t octets = LoadU32(&file[offset]);
    const uint32_t check = LoadU32(&file[offset + 4]);
    offset += kBlockHeaderOctets;
    if (octets == kEnd) {
      if (check != count) {
        return absl::DataLossError(absl::StrFormat(
            "the catalog snapshot has %d blocks, but its trailer declares %d", count, check));
      }
      if (file.size() - offset >= kAlignment) {
        return absl::DataLossError("the catalog snapshot has trailing data");
      }
      return absl::OkStatus();
    }
    if (octets > kImageBlockOctetsMax || octets > file.size() - offset) {
      return absl::DataLossError(absl::StrFormat(
          "block %d of the catalog snapshot is truncated or has an invalid length", count));
    }
    const std::string_view block = AsText(file.subspan(offset, octets));
    if (Crc(block) != check) {
      return absl::DataLossError(
          absl::StrFormat("block %d of the catalog snapshot is damaged: checksum mismatch", count));
    }
    RETURN_IF_ERROR(take(block));
    offset += octets;
    ++count;
  }
  return absl::DataLossError("the catalog snapshot is truncated");
}

}  // namespace pharos::cluster
