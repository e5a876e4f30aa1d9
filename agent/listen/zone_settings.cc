#include "agent/listen/zone_settings.h"

#include <utility>

#include "base/file.h"
#include "base/log.h"

namespace pharos::agent {
namespace {

constexpr size_t kZoneSettingsOctetsMax = 1024;
constexpr char kMixedSettings[] = "mixed\n";  // Equals no digest.

}  // namespace

ZoneSettings::ZoneSettings(const std::string& data_dir)
    : path_(data_dir.empty() ? "" : data_dir + "/zone-settings") {
  if (path_.empty()) return;
  if (auto kept = ReadFile(path_, kZoneSettingsOctetsMax); kept.ok()) digest_ = *std::move(kept);
}

bool ZoneSettings::HandOut(const std::string& digest, bool is_first) {
  if (digest_ == digest) return true;
  const bool alike = !is_first || !digest_;
  digest_ = alike ? digest : kMixedSettings;
  const absl::Status kept = path_.empty() ? absl::OkStatus() : ReplaceFile(path_, *digest_);
  if (!kept.ok()) {
    PHAROS_LOG(kWarn, "agent.zone",
               "Secondaries may miss settings that change at the next restart: %s",
               std::string(kept.message()));
  }
  return alike;
}

}  // namespace pharos::agent
