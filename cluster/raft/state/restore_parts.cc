#include "cluster/raft/state/restore_parts.h"

#include <string_view>

#include "absl/strings/str_cat.h"
#include "base/crc32.h"
#include "base/status_macros.h"
#include "cluster/raft/state/image_file.h"

namespace pharos::cluster {
namespace {

absl::Status AsDiskFault(const absl::Status& status) {
  if (status.ok()) return status;
  return absl::UnavailableError(absl::StrCat("cannot store the snapshot that is being restored: ",
                                             std::string(status.message())));
}

}  // namespace

absl::Status RestoreParts::Add(const log::v1::RestorePart& part, const std::string& directory) {
  if (part.number() == 0) {
    id_ = part.id();
    count_ = 0;
    crc_ = 0;
    data_ = Blob::Spool(directory);
  }
  if (part.number() != count_ || part.id() != id_) {
    return absl::AbortedError("this restore was aborted because another one started");
  }
  ++count_;
  crc_ = Crc32(part.data(), crc_);
  return AsDiskFault(data_->Append(part.data()));
}

absl::Status RestoreParts::Verify() const {
  uint32_t crc = 0;
  RETURN_IF_ERROR(AsDiskFault(source()([&crc](std::string_view piece) {
    crc = Crc32(piece, crc);
    return absl::OkStatus();
  })));
  return crc == crc_ ? absl::OkStatus()
                     : AsDiskFault(absl::DataLossError("its temporary file is damaged"));
}

absl::Status RestoreParts::CopyTo(log::v1::ImageInfo& info) const {
  if (count_ == 0) return absl::OkStatus();
  if (bytes() > kImageBlockOctetsMax) {
    return absl::FailedPreconditionError("a large snapshot is being restored");
  }
  RETURN_IF_ERROR(Verify());
  // Only their number and their concatenation matter.
  for (uint32_t number = 0; number < count_; ++number) {
    log::v1::RestorePart& part = *info.add_restore();
    part.set_id(id_);
    part.set_number(number);
  }
  ASSIGN_OR_RETURN(*info.mutable_restore(0)->mutable_data(), data_->Read(0, bytes()));
  return absl::OkStatus();
}

}  // namespace pharos::cluster
