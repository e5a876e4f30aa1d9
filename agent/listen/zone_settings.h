// What the zone depends on besides the catalog: the configuration and the other datacenters.
//
// The serial number is the time of the catalog's last change plus its index. A change of these
// inputs counts as a later time, so it raises this agent's serial number at once, and all agents
// agree again with the next change of the catalog.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "base/storage/data_file.h"
#include "base/times.h"

namespace pharos::agent {

// One thread at a time.
class ZoneSettings {
 public:
  // Agents notice a change at different times, and a secondary may take a version from one that has
  // not. So the serial number is raised a second time, this much later.
  static constexpr absl::Duration kRepeatAfter = absl::Seconds(30);
  // A datacenter that has been unknown for this long leaves the zone.
  static constexpr absl::Duration kForgetAfter = absl::Minutes(1);

  // Remembers them in `data_dir`; if that is empty, until the process ends.
  explicit ZoneSettings(const std::string& data_dir);

  struct Current {
    std::string digest;  // ZoneConfig::settings_digest
    std::set<std::string> datacenters;
    bool knows_all_datacenters = true;
    int64_t catalog_changed_unix_s = 0;
    bool permissions_changed = false;  // Of a prepared query's token.
  };
  // Returns true if changed_unix_s() has grown; secondaries then need the whole zone. A failure to
  // write goes to the log.
  bool Update(const Current& current, MonotonicTime now, absl::Time date);

  std::set<std::string> datacenters() const;
  // When these inputs last changed; 0 if they never have.
  int64_t changed_unix_s() const { return changed_unix_s_; }

 private:
  void Store() const;

  const DataFile file_;
  std::optional<std::string> digest_;                 // nullopt: no zone has been made yet.
  std::map<std::string, MonotonicTime> datacenters_;  // With the time that each was last known.
  int64_t changed_unix_s_ = 0;
  MonotonicTime repeat_ = MonotonicTime::InfiniteFuture();
};

}  // namespace pharos::agent
