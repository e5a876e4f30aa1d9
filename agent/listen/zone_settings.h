// The settings that secondaries' copies of the zone were made with. The serial number counts
// changes of the catalog alone, so other settings make other records under the same number, and no
// IXFR would ever put those right.
#pragma once

#include <optional>
#include <string>

namespace pharos::agent {

// One thread at a time.
class ZoneSettings {
 public:
  // Remembers them in `data_dir`; if that is empty, until the process ends.
  explicit ZoneSettings(const std::string& data_dir);

  // Call it before a version is handed out; `is_first` for the first since a start or reload, whose
  // serial number may have been handed out already. Returns whether all copies with that number
  // have the settings of `digest`. A failure to write goes to the log.
  bool HandOut(const std::string& digest, bool is_first);

 private:
  const std::string path_;
  std::optional<std::string> digest_;  // Of the last serial number; nullopt: there was none.
};

}  // namespace pharos::agent
