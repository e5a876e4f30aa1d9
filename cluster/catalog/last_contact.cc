#include "cluster/catalog/last_contact.h"

#include <algorithm>

#include "absl/strings/str_format.h"
#include "base/disk_writer.h"
#include "base/file.h"
#include "base/store_later.h"
#include "cluster/catalog/freshness_stamp.h"

namespace pharos::cluster {
namespace {

std::string Format(LastContact::LogPosition position) {
  return absl::StrFormat("applied=%d last=%d\n", position.applied, position.last);
}

}  // namespace

void LastContact::Load(absl::Time last_change) {
  if (!path_.empty())
    time_ = clock_.FromDate(std::max(ReadStamp(path_).value_or(absl::InfinitePast()), last_change));
}

void LastContact::Store() const {
  if (path_.empty()) return;
  const auto run = [path = path_, date = clock_.ToDate(time_)] {
    if (ReadStamp(path) || ReplaceFileLoosely(path, "").ok()) WriteStamp(path, date);
    return absl::OkStatus();
  };
  DiskWriter::Shared().Write({.path = path_, .run = run});
}

void LastContact::StoreStop(LogPosition position) const {
  if (path_.empty()) return;
  // Without it, the next start waits for a leader before it denies a name.
  const auto run = [path = path_, text = Format(position)] {
    return ReplaceFileLoosely(path, text);
  };
  DiskWriter::Shared().Write({.path = path_, .run = run, .is_repeatable = false});
  Store();
  FlushWritesAtStop();
}

bool LastContact::StoppedAt(LogPosition position) const {
  const std::string expected = Format(position);
  return !path_.empty() && ReadFile(path_, expected.size()).value_or("") == expected;
}

}  // namespace pharos::cluster
