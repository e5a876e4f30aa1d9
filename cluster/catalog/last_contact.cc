#include "cluster/catalog/last_contact.h"

#include <algorithm>

#include "absl/strings/str_format.h"
#include "base/files/file.h"
#include "base/storage/disk_writer.h"
#include "base/storage/store_later.h"
#include "cluster/catalog/freshness_stamp.h"

namespace pharos::cluster {
namespace {

std::string Format(LastContact::LogPosition position) {
  return absl::StrFormat("applied=%d last=%d\n", position.applied, position.last);
}

}  // namespace

MonotonicTime LastContact::Load(absl::Time last_change) const {
  return clock_.FromDate(std::max(ReadStamp(path_).value_or(absl::InfinitePast()), last_change));
}

void LastContact::StoreIfDue(MonotonicTime time) {
  if (time - stored_ >= absl::Seconds(10)) Store(time);
}

void LastContact::Store(MonotonicTime time) {
  stored_ = time;
  if (path_.empty()) return;
  const auto run = [path = path_, date = clock_.ToDate(time)] {
    if (ReadStamp(path) || ReplaceFileLoosely(path, "").ok()) WriteStamp(path, date);
    return absl::OkStatus();
  };
  DiskWriter::Shared().Write({.path = path_, .run = run});
}

void LastContact::StoreStop(MonotonicTime time, LogPosition position) {
  if (path_.empty()) return;
  // Without it, the next start waits for a leader before it denies a name.
  const auto run = [path = path_, text = Format(position)] {
    return ReplaceFileLoosely(path, text);
  };
  DiskWriter::Shared().Write({.path = path_, .run = run, .is_repeatable = false});
  Store(time);
  FlushWritesAtStop();
}

// Later entries are applied only when a leader says so. But a leader that lost its majority stops
// with entries that were never committed.
bool LastContact::IsComplete(LogPosition position) const {
  if (position.applied == position.last) return true;
  const std::string expected = Format(position);
  return !path_.empty() && ReadFile(path_, expected.size()).value_or("") == expected;
}

}  // namespace pharos::cluster
