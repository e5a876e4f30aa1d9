#include "agent/listen/zone_settings.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "base/log/fault.h"
#include "base/storage/disk_writer.h"
#include "base/storage/store_later.h"

namespace pharos::agent {

// The file's lines are the digest, the time, and each datacenter. Version 0.1 wrote only the first.
ZoneSettings::ZoneSettings(const std::string& data_dir)
    : file_(data_dir, "zone-settings", {.restore_if_missing = true}) {
  const absl::StatusOr<std::string> stored = file_.Read();
  if (absl::IsNotFound(stored.status())) return;
  const std::vector<std::string> lines =
      absl::StrSplit(stored.value_or(""), '\n', absl::SkipEmpty());
  uint32_t changed_unix_s = 0;
  const bool has_time = lines.size() > 1 && absl::SimpleAtoi(lines[1], &changed_unix_s);
  digest_ = has_time ? lines[0] : "";
  if (!has_time) return;
  changed_unix_s_ = changed_unix_s;
  for (size_t i = 2; i < lines.size(); ++i)
    datacenters_.emplace(lines[i], MonotonicTime::InfiniteFuture());
}

bool ZoneSettings::Update(const Current& current, MonotonicTime now, absl::Time date) {
  const bool is_first = !digest_;
  bool changed = std::exchange(digest_, current.digest).value_or(current.digest) != current.digest;
  changed |= current.permissions_changed;
  for (const std::string& name : current.datacenters) {
    changed |= datacenters_.insert_or_assign(name, now).second;
  }
  for (auto& [name, last_known] : datacenters_) {
    last_known = current.knows_all_datacenters ? std::min(last_known, now) : now;
  }
  changed |= std::erase_if(datacenters_, [now](const auto& each) {
               return now >= each.second + kForgetAfter;
             }) > 0;
  const bool raises = changed || now >= repeat_;
  if (raises) {
    repeat_ = changed ? now + kRepeatAfter : MonotonicTime::InfiniteFuture();
    changed_unix_s_ = std::max(absl::ToUnixSeconds(date),
                               std::max(changed_unix_s_, current.catalog_changed_unix_s) + 1);
  }
  if (raises || is_first) Store();
  return raises;
}

std::set<std::string> ZoneSettings::datacenters() const {
  std::set<std::string> names;
  for (const auto& [name, last_known] : datacenters_) names.insert(name);
  return names;
}

void ZoneSettings::Store() const {
  StoreLater(
      file_,
      absl::StrCat(*digest_, "\n", changed_unix_s_, "\n", absl::StrJoin(datacenters(), "\n"), "\n"),
      FaultKind::kChangesNotStored);
}

}  // namespace pharos::agent
