#include "cluster/raft/state/image_file.h"

#include <utility>

#include "absl/strings/str_format.h"
#include "base/crc32.h"
#include "base/status_macros.h"

namespace pharos::cluster {
namespace {

constexpr std::string_view kMagic = "PHAROSIM";
constexpr size_t kHeaderOctets = 16;  // Magic, version, nothing.
constexpr size_t kBlockHeaderOctets = 8;
// In the place of a block's length: the end, whose "CRC" is the number of blocks.
constexpr uint32_t kEnd = 0xffffffff;
constexpr size_t kAlignment = 8;

std::string Pair(uint32_t first, uint32_t second) {
  uint8_t octets[kBlockHeaderOctets];
  StoreU32(octets, first);
  StoreU32(octets + 4, second);
  return {reinterpret_cast<const char*>(octets), sizeof(octets)};
}

absl::Status NotAnImage() { return absl::FailedPreconditionError("not a Pharos catalog snapshot"); }

}  // namespace

ByteSource Cancellable(ByteSource image, const std::atomic<bool>& is_stopping) {
  return [image = std::move(image), &is_stopping](const ByteSink& sink) {
    return image([&](std::string_view piece) {
      return is_stopping ? absl::CancelledError("the server is stopping") : sink(piece);
    });
  };
}

ImageStreamWriter::ImageStreamWriter(ByteSink sink, uint32_t version) : sink_(std::move(sink)) {
  Write(std::string(kMagic) + Pair(version, 0));
}

void ImageStreamWriter::Write(std::string_view bytes) {
  if (status_.ok()) status_ = sink_(bytes);
  bytes_ += bytes.size();
}

void ImageStreamWriter::Add(std::string_view block) {
  if (block.size() > kImageBlockOctetsMax) {
    status_.Update(absl::OutOfRangeError(
        absl::StrFormat("block %d of the catalog snapshot has %d bytes; expected at most %d",
                        count_, block.size(), kImageBlockOctetsMax)));
  }
  if (!status_.ok()) return;
  Write(Pair(static_cast<uint32_t>(block.size()), Crc32(block)));
  Write(block);
  ++count_;
}

absl::Status ImageStreamWriter::Finish() {
  Write(Pair(kEnd, count_) + std::string((kAlignment - bytes_ % kAlignment) % kAlignment, '\0'));
  return status_;
}

std::string MakeImageFile(const std::vector<std::string>& blocks, uint32_t version) {
  return *ReadAll([&](const ByteSink& sink) {
    ImageStreamWriter writer(sink, version);
    for (const std::string& block : blocks) writer.Add(block);
    return writer.Finish();
  });
}

ImageStreamReader::ImageStreamReader(ByteSink take_block)
    : take_block_(std::move(take_block)), field_bytes_(kHeaderOctets) {}

absl::Status ImageStreamReader::Add(std::string_view piece) {
  while (true) {
    std::string_view field = piece.substr(0, field_bytes_ - partial_.size());
    piece.remove_prefix(field.size());
    if (field.size() < field_bytes_) field = partial_.append(field);
    if (field.size() < field_bytes_) return absl::OkStatus();
    RETURN_IF_ERROR(TakeField(field));
    partial_.clear();
  }
}

absl::Status ImageStreamReader::TakeField(std::string_view bytes) {
  const Octets field = AsOctets(bytes);
  switch (field_) {
    case Field::kHeader:
      if (!IsImageFile(field)) return NotAnImage();
      version_ = LoadU32(&field[kMagic.size()]);
      if (version_ == 0 || version_ > kImageVersion) {
        return absl::FailedPreconditionError(absl::StrFormat(
            "the catalog snapshot has format version %d; this version of Pharos reads up to %d: "
            "upgrade Pharos",
            version_, kImageVersion));
      }
      break;
    case Field::kBlockHeader:
      field_bytes_ = LoadU32(field.data());
      crc_ = LoadU32(&field[4]);
      if (field_bytes_ != kEnd) {
        field_ = Field::kBlock;
        return field_bytes_ <= kImageBlockOctetsMax ? absl::OkStatus() : InvalidLength();
      }
      field_ = Field::kPadding;
      field_bytes_ = kAlignment;
      if (crc_ == count_) return absl::OkStatus();
      return absl::DataLossError(absl::StrFormat(
          "the catalog snapshot has %d blocks, but its trailer declares %d", count_, crc_));
    case Field::kBlock:
      if (Crc32(bytes) != crc_) {
        return absl::DataLossError(absl::StrFormat(
            "block %d of the catalog snapshot is damaged: checksum mismatch", count_));
      }
      RETURN_IF_ERROR(take_block_(bytes));
      ++count_;
      break;
    case Field::kPadding:
      return absl::DataLossError("the catalog snapshot has trailing data");
  }
  field_ = Field::kBlockHeader;
  field_bytes_ = kBlockHeaderOctets;
  return absl::OkStatus();
}

absl::Status ImageStreamReader::InvalidLength() const {
  return absl::DataLossError(absl::StrFormat(
      "block %d of the catalog snapshot is truncated or has an invalid length", count_));
}

absl::Status ImageStreamReader::Finish() const {
  if (field_ == Field::kPadding) return absl::OkStatus();
  if (field_ == Field::kHeader) return NotAnImage();
  if (field_ == Field::kBlock) return InvalidLength();
  return absl::DataLossError("the catalog snapshot is truncated");
}

bool IsImageFile(Octets file) {
  return file.size() >= kHeaderOctets && AsText(file.first(kMagic.size())) == kMagic;
}

absl::Status ReadImageFile(const ByteSource& file, const ByteSink& take) {
  ImageStreamReader reader(take);
  RETURN_IF_ERROR(file([&reader](std::string_view piece) { return reader.Add(piece); }));
  return reader.Finish();
}

absl::Status ReadImageFile(Octets file, const ByteSink& take) {
  return ReadImageFile(SourceOf(AsText(file)), take);
}

absl::Status ReadImageContent(const ByteSource& file, const ByteSink& take_catalog,
                              const ByteSink& take_keys) {
  bool is_first = true;
  return ReadImageFile(file, [&](std::string_view block) {
    if (block.starts_with(kKeysBlock))
      return take_keys ? take_keys(block.substr(kKeysBlock.size())) : absl::OkStatus();
    return std::exchange(is_first, false) ? absl::OkStatus() : take_catalog(block);
  });
}

absl::Status VerifyImageFile(const Blob& file) {
  return ReadImageFile(file.source(), [](std::string_view) { return absl::OkStatus(); });
}

}  // namespace pharos::cluster
