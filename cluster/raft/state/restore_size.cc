#include "cluster/raft/state/restore_size.h"

#include <algorithm>
#include <string_view>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/status_macros.h"
#include "cluster/raft/state/image_file.h"
#include "cluster/raft/state/state_size.h"
#include "registry/copies/image.h"
#include "registry/copies/image_records.h"
#include "registry/snapshot/catalog_size.h"

namespace pharos::cluster {
namespace {

// Some records take a hundred times their serialized size.
constexpr uint64_t kMeasureAfterBytes = uint64_t{64} << 10;

class BackupSize {
 public:
  explicit BackupSize(uint64_t catalog_bytes_max) : catalog_bytes_max_(catalog_bytes_max) {}

  absl::Status AddKeys(std::string_view block) {
    kv::v1::ImageChunk chunk;
    if (!chunk.ParseFromArray(block.data(), static_cast<int>(block.size())))
      return absl::DataLossError("the keys in the snapshot are damaged: a chunk cannot be read");
    key_bytes_ += KeyStoreBytes(chunk);
    return absl::OkStatus();
  }

  absl::Status AddCatalog(std::string_view block) {
    serialized_bytes_ += block.size();
    if (is_too_large()) return absl::OkStatus();
    uint64_t added_bytes = measured_bytes_;
    RETURN_IF_ERROR(
        registry::ForEachImageRecord(block, [&](catalog::v1::ImageRecord& record, bool is_last) {
          if (is_too_large()) return absl::OkStatus();
          added_bytes += record.ByteSizeLong();
          // As a node of its own, each piece can be measured at once.
          if (!is_last)
            absl::StrAppend(record.mutable_node()->mutable_node()->mutable_name(), " ", ++pieces_);
          RETURN_IF_ERROR(reader_.AddRecord(record, true));
          if (added_bytes - measured_bytes_ >= kMeasureAfterBytes) Measure(added_bytes);
          return absl::OkStatus();
        }));
    if (added_bytes > measured_bytes_ && !is_too_large()) Measure(added_bytes);
    return absl::OkStatus();
  }

  uint64_t key_bytes() const { return key_bytes_; }
  // The part that was not built is assumed to be like the part that was.
  uint64_t catalog_bytes() const {
    if (!is_too_large()) return catalog_bytes_;
    return static_cast<uint64_t>(static_cast<double>(std::max(serialized_bytes_, measured_bytes_)) /
                                 static_cast<double>(measured_bytes_) *
                                 static_cast<double>(catalog_bytes_));
  }

 private:
  bool is_too_large() const { return catalog_bytes_ > catalog_bytes_max_; }
  void Measure(uint64_t added_bytes) {
    catalog_bytes_ = size_.Update(*reader_.MakeSnapshot());
    measured_bytes_ = added_bytes;
  }

  const uint64_t catalog_bytes_max_;
  registry::ImageReader reader_;
  registry::CatalogSize size_;
  uint64_t key_bytes_ = 0, catalog_bytes_ = 0, pieces_ = 0;
  uint64_t serialized_bytes_ = 0, measured_bytes_ = 0;  // Of the catalog's blocks.
};

}  // namespace

absl::Status CheckRestoreFits(const ByteSource& image, const RestoreRoom& room) {
  const uint64_t live_bytes = room.catalog_bytes + room.key_bytes;
  // A small backup is a way out of a state that is too large.
  const uint64_t free_bytes =
      std::max(room.bytes_max - std::min(live_bytes, room.bytes_max), room.bytes_max / 32);
  BackupSize backup(free_bytes);
  RETURN_IF_ERROR(ReadImageContent(
      image, [&](std::string_view block) { return backup.AddCatalog(block); },
      [&](std::string_view block) { return backup.AddKeys(block); }));
  const uint64_t freed_bytes = std::min(room.key_bytes, backup.key_bytes());
  const uint64_t backup_bytes = backup.catalog_bytes() + backup.key_bytes();
  if (backup_bytes - freed_bytes <= free_bytes) return absl::OkStatus();
  return absl::ResourceExhaustedError(absl::StrFormat(
      "the snapshot needs about %d bytes of memory, and the smallest server has room for %d bytes "
      "beside its state of %d bytes; nothing was changed. Give the servers more memory%s",
      backup_bytes, free_bytes + freed_bytes, live_bytes,
      backup_bytes <= room.bytes_max ? ", or restore it into empty servers" : ""));
}

}  // namespace pharos::cluster
