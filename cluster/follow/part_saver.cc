#include "cluster/follow/part_saver.h"

#include <algorithm>
#include <cerrno>

#include "base/crc32.h"
#include "base/data_file.h"
#include "base/disk_writer.h"
#include "base/file.h"
#include "base/log.h"
#include "base/record_log.h"
#include "base/status_macros.h"
#include "base/utf8.h"

namespace pharos::cluster {

// The writes run on the DiskWriter's thread.
class PartSaver::Files {
 public:
  explicit Files(const std::string& data_dir)
      : image_(data_dir, "replica/parts", {.bytes_max = kBytesMax, .repairable = false}),
        log_path_(data_dir + "/replica/part-changes") {}

  const DataFile& image() const { return image_; }
  const std::string& log_path() const { return log_path_; }
  uint32_t image_crc() const { return image_crc_; }
  bool is_log_full() const { return log_bytes_ > std::max(image_bytes_.load(), kLogBytesMin); }

  // Adds the records up to the first damaged one. An unfinished last record is no error.
  absl::Status ReadLog(std::vector<std::string>& records) const {
    if (!Exists(log_path_)) return absl::OkStatus();
    ASSIGN_OR_RETURN(const std::shared_ptr<Blob> log, Blob::Open(log_path_));
    for (uint64_t offset = 0; offset < log->size();) {
      std::optional<std::string> record = ReadLogRecord(*log, offset);
      if (!record && MayBeUnfinished(*log, offset)) break;
      if (!record) return absl::DataLossError(log_path_ + " is damaged");
      offset += kLogRecordHeaderBytes + record->size();
      records.push_back(*std::move(record));
    }
    return absl::OkStatus();
  }

  // A crash may leave the former log, whose records name the former image.
  absl::Status WriteImage(const std::string& image) {
    RETURN_IF_ERROR(image_.Write(image));
    if (Exists(log_path_)) RETURN_IF_ERROR(RemoveFile(log_path_));
    image_crc_ = Crc32(image);
    image_bytes_ = image.size();
    log_bytes_ = 0;
    return absl::OkStatus();
  }

  absl::Status Append(const std::string& record) {
    if (!Exists(image_.path())) return FileError("find", image_.path(), ENOENT);
    RETURN_IF_ERROR(AppendLogRecord(log_path_, log_bytes_ == 0, record));
    log_bytes_ += kLogRecordHeaderBytes + record.size();
    return absl::OkStatus();
  }

 private:
  static constexpr size_t kBytesMax = size_t{1} << 30;

  const DataFile image_;
  const std::string log_path_;
  std::atomic<uint32_t> image_crc_ = 0;
  std::atomic<size_t> image_bytes_ = 0, log_bytes_ = 0;
};

PartSaver::PartSaver(Options options)
    : options_(std::move(options)), files_(std::make_shared<Files>(options_.data_dir)) {}

std::vector<peer::v1::KeptPart> PartSaver::Load() const {
  const absl::StatusOr<std::string> image = files_->image().Read();
  if (absl::IsNotFound(image.status())) return {};
  std::vector<std::string> changes;
  const absl::Status log = files_->ReadLog(changes);
  auto parts = image.ok() ? DecodeKeptParts(AsOctets(*image), changes) : image.status();
  if (!parts.ok()) {
    PHAROS_LOG(kWarn, "agent.remote", "Ignoring the cached catalog entries in %s: %s",
               files_->image().path(), parts.status().message());
    return {};
  }
  if (!log.ok()) {
    PHAROS_LOG(kWarn, "agent.remote",
               "Ignoring the stored ACLs, and some changes of the cached catalog entries: %s",
               log.message());
    std::erase_if(*parts, [](const peer::v1::KeptPart& part) {
      return part.topic() == registry::Topic::Acl().text();
    });
  }
  return *std::move(parts);
}

void PartSaver::NoteChanges(const std::string& datacenter, const registry::Snapshot& before,
                            const registry::Snapshot& now) {
  if (!files_->image().is_stored()) return;
  if (!has_revocation() && MayRevoke(before.acl(), now.acl())) {
    schedule_.NoteChange(SaveUrgency::kNow);
    has_changed_ = true;
  }
  registry::ForEachPartChange(before, now, [&](const registry::PartChange& change) {
    const auto found = saved_.find({datacenter, change.topic});
    if (found == saved_.end()) return;
    has_changed_ = true;
    auto& changed = found->second.changed;
    // Another node may now stand for a node's name, so that part is always stored whole.
    if (change.topic.kind() == registry::Topic::Kind::kNode) changed.reset();
    if (changed_records_ == kChangedRecordsMax) needs_image_ = true;
    if (changed && !needs_image_ && changed->insert(change.key).second) ++changed_records_;
  });
}

void PartSaver::SaveIfDue(uint64_t now_ms) {
  if (is_writing_ || (saved_.empty() && !has_changed_)) return;
  const MonotonicTime now = MonotonicTime::FromMillis(now_ms);
  const SaveUrgency urgency = has_changed_ ? SaveUrgency::kSoon : SaveUrgency::kRoutine;
  if (schedule_.TakeTurn(has_changed_, urgency, now, now)) Save(now_ms);
}

void PartSaver::SaveAtStop(uint64_t now_ms) {
  needs_image_ = true;
  if (!saved_.empty() || has_changed_ || is_writing_) Save(now_ms, /*is_final=*/true);
}

std::vector<ToldPart> PartSaver::TakeUnsaved(bool is_image, uint64_t now_ms, int64_t now_unix_ms) {
  std::map<Key, Saved> before = std::exchange(saved_, {});
  if (is_image) before.clear();
  std::vector<ToldPart> unsaved;
  auto& snapshots = encoding_.emplace_back();
  for (const auto& [key, snapshot, stale_since_ms] : options_.list_parts()) {
    // A topic that is not UTF-8 would make the whole file unreadable.
    if (!IsUtf8(key.second.text())) continue;
    auto& stale_since_s = saved_[key].stale_since_s;
    if (stale_since_ms) stale_since_s = *stale_since_ms / 1000;
    const auto now = static_cast<int64_t>(now_ms);
    ToldPart part{key.first, key.second.text(), now_unix_ms - (now - stale_since_ms.value_or(now)),
                  snapshot.get(), !stale_since_ms};
    if (auto stored = before.extract(key)) {
      part.changed = std::move(stored.mapped().changed);
      if (part.changed && part.changed->empty() && stored.mapped().stale_since_s == stale_since_s)
        continue;
    }
    snapshots.insert(snapshot);
    unsaved.push_back(std::move(part));
  }
  for (const auto& [key, evicted] : before) unsaved.push_back({key.first, key.second.text()});
  changed_records_ = 0;
  has_changed_ = false;
  return unsaved;
}

void PartSaver::Save(uint64_t now_ms, bool is_final) {
  if (!files_->image().is_stored()) return;
  const bool is_image = std::exchange(needs_image_, false) || files_->is_log_full();
  const int64_t now_unix_ms = absl::ToUnixMillis(options_.clock.Now());
  is_writing_ = true;
  encoder_.Post([this, is_image, is_final, now_unix_ms,
                 parts = TakeUnsaved(is_image, now_ms, now_unix_ms)] {
    const auto bytes = std::make_shared<const std::string>(
        is_image ? EncodeKeptParts(parts, is_final)
                 : EncodeKeptChanges(files_->image_crc(), now_unix_ms, parts));
    LoopMailbox::Post(options_.mailbox, [this] { encoding_.pop_front(); });
    DiskWriter::Shared().Write(
        {.path = is_image ? files_->image().path() : files_->log_path(),
         .run = [files = files_, bytes,
                 is_image] { return is_image ? files->WriteImage(*bytes) : files->Append(*bytes); },
         .bytes = bytes->size(),
         .done =
             [this, mailbox = options_.mailbox, is_image](const absl::Status& written) {
               LoopMailbox::Post(mailbox, [=, this] { OnWritten(is_image, written); });
             },
         .fault = Fault(FaultKind::kNotSaved, "cached catalog entries"),
         .is_repeatable = is_image});
  });
}

void PartSaver::OnWritten(bool is_image, const absl::Status& written) {
  is_writing_ = false;
  ++(written.ok() ? options_.saves : options_.failures);
  schedule_.OnWritten(is_image, written.ok());
  if (!written.ok()) needs_image_ = has_changed_ = true;
}

}  // namespace pharos::cluster
