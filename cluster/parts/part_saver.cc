#include "cluster/parts/part_saver.h"

#include <algorithm>

#include "base/log/log.h"
#include "base/storage/data_file.h"
#include "base/storage/disk_writer.h"
#include "base/text/utf8.h"

namespace pharos::cluster {
namespace {

constexpr char kPartsImageName[] = "replica/parts";

}  // namespace

PartSaver::PartSaver(Options options)
    : options_(std::move(options)),
      files_(std::make_shared<ImageWithLog>(options_.data_dir, kPartsImageName,
                                            "replica/part-changes")) {}

std::vector<peer::v1::KeptPart> PartSaver::Load() const {
  // The log names its image by a checksum of all bytes, so DataFile has to verify them all.
  const DataFile file(options_.data_dir, kPartsImageName,
                      {.bytes_max = size_t{1} << 30, .repairable = false});
  const absl::StatusOr<std::string> image = file.Read();
  if (absl::IsNotFound(image.status())) return {};
  std::vector<std::string> changes;
  const absl::Status log = files_->ReadLog([&changes](std::string record) {
    changes.push_back(std::move(record));
    return true;
  });
  auto parts = image.ok() ? DecodeKeptParts(AsOctets(*image), changes) : image.status();
  if (!parts.ok()) {
    PHAROS_LOG(kWarn, "agent.remote", "Ignoring the cached catalog entries in %s: %s", file.path(),
               parts.status().message());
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
  if (options_.data_dir.empty()) return;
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
  if (options_.data_dir.empty()) return;
  const bool is_image = std::exchange(needs_image_, false) ||
                        files_->log_bytes() > std::max(files_->image_bytes(), kLogBytesMin);
  const int64_t now_unix_ms = absl::ToUnixMillis(options_.clock.Now());
  is_writing_ = true;
  encoder_.Post(
      [this, is_image, is_final, now_unix_ms, parts = TakeUnsaved(is_image, now_ms, now_unix_ms)] {
        const auto bytes = std::make_shared<const std::string>(
            is_image ? EncodeKeptParts(parts, is_final)
                     : EncodeKeptChanges(files_->image_crc(), now_unix_ms, parts));
        LoopMailbox::Post(options_.mailbox, [this] { encoding_.pop_front(); });
        DiskWriter::Shared().Write(
            {.path = is_image ? files_->image_path() : files_->log_path(),
             .run =
                 [files = files_, bytes, is_image] {
                   return is_image ? files->WriteImage(SourceOf(*bytes)) : files->Append(*bytes);
                 },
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
