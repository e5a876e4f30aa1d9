#include "cli/image/agent_config.h"

#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <string>
#include <system_error>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/files/file.h"
#include "base/files/mount_table.h"
#include "base/machine/process_arguments.h"
#include "base/status_macros.h"
#include "cli/client/moved_node.h"
#include "config/local_config.h"

namespace pharos::agent {
namespace {

// Only the image has this file; see scripts/image-root.
constexpr char kImageDefaults[] = "/usr/share/pharos/image.hcl";
constexpr char kImageVolume[] = "/consul/data";
// The entry point sets it, to the option that it has put first, if any.
constexpr char kEntryVariable[] = "PHAROS_IMAGE_DATA_OPTION";

std::string ImageVariable(const char* name) {
  const char* const value = std::getenv(name);
  return value == nullptr ? "" : value;
}

// Not with a pipe, even though its text is kept: another directory might then be chosen.
bool CanLoadAgain(const ConfigRequest& request) {
  if (!request.pipes->empty()) return false;
  return std::ranges::none_of(request.paths, [](const std::string& path) {
    std::error_code error;
    return path != "/dev/null" && std::filesystem::is_other(path, error);
  });
}

// LoadNodeConfig, with a remedy for an error that involves CONSUL_LOCAL_CONFIG.
absl::StatusOr<LoadedConfig> LoadWithRemedy(const ConfigRequest& request) {
  absl::StatusOr<LoadedConfig> loaded = LoadNodeConfig(request);
  if (!absl::StrContains(loaded.status().message(), kLocalConfigVariable)) return loaded;
  return absl::Status(loaded.status().code(),
                      absl::StrCat(loaded.status().message(), " (unset ", kLocalConfigVariable,
                                   " if a script has already applied it)"));
}

// With a slash at the end.
std::string ResolvedFolder(const std::string& path) {
  std::error_code error;
  return std::filesystem::weakly_canonical(std::filesystem::absolute(path, error), error) / "";
}

// False if that is unknown.
bool EndsWithContainer(const std::string& directory) {
  const absl::StatusOr<MountEntry> mount = FindMountOf(directory);
  return mount.ok() && mount->point == "/" && !ResolvedFolder(directory).starts_with("/data/");
}

// Unless the user mounts one there, /data is an anonymous volume.
bool MayEndWithContainer(const std::string& directory) {
  return ResolvedFolder(directory).starts_with("/data/") || EndsWithContainer(directory);
}

bool HoldsAgentData(const std::string& directory) {
  return Exists(directory + "/node-id") || Exists(directory + "/raft") ||
         Exists(directory + "/serf");
}

// Not with the files of another user or of a Consul server.
bool CanStartIn(const std::string& directory) {
  const std::string id = directory + "/node-id";
  return access(directory.c_str(), W_OK | X_OK) == 0 &&
         (!Exists(id) || access(id.c_str(), R_OK) == 0) && !Exists(directory + "/raft/raft.db") &&
         !Exists(directory + "/raft/wal");
}

// Empty if the request is invalid.
std::string DataDirOf(const ConfigRequest& request) {
  const absl::StatusOr<LoadedConfig> loaded = LoadNodeConfig(request);
  return loaded.ok() ? loaded->config.data_dir : "";
}

// `first` has precedence over `overridden`.
std::string ChooseDataDir(const std::string& first, const std::string& overridden,
                          bool may_use_volume) {
  // A file that was copied there, such as raft/peers.json, does not outweigh a node on the volume.
  const bool is_on_volume = may_use_volume && EndsWithContainer(first) &&
                            !Exists(first + "/node-id") &&
                            Exists(std::string(kImageVolume) + "/node-id");
  if (HoldsAgentData(first) && !is_on_volume) return first;
  // An image may come with nothing but a node ID.
  if (!overridden.empty() && overridden != first && HoldsAgentData(overridden) &&
      CanStartIn(overridden) &&
      (Exists(overridden + "/raft") || Exists(overridden + "/serf") ||
       !MayEndWithContainer(overridden))) {
    return overridden;
  }
  if (!may_use_volume || !EndsWithContainer(first) || !CanStartIn(kImageVolume)) return first;
  std::error_code error;
  if (Exists(first) && !std::filesystem::is_empty(first, error) && !HoldsAgentData(kImageVolume))
    return first;
  // The configuration may put a socket or a PID file there.
  CreateDirectories(first).IgnoreError();
  return kImageVolume;
}

void WarnOfDataDirs(const std::string& configured, LoadedConfig& loaded) {
  const std::string& used = loaded.config.data_dir;
  const auto differ = [](const std::string& one, const std::string& other) {
    return !one.empty() && ResolvedFolder(one) != ResolvedFolder(other);
  };
  const auto warn = [&](const std::string& what) {
    loaded.warnings.push_back(absl::StrFormat(
        "Ignoring %s: the data directory is %s; pass -data-dir to choose another", what, used));
  };
  const std::string variable = ImageVariable("CONSUL_DATA_DIR");
  if (differ(variable, used)) warn("CONSUL_DATA_DIR=" + variable);
  if (differ(configured, used) && differ(configured, kImageVolume)) warn("data_dir " + configured);
  if (!differ(used, kImageVolume)) return;
  if (HoldsAgentData(kImageVolume)) warn(absl::StrCat("the data in ", kImageVolume));
  if (EndsWithContainer(used)) {
    loaded.warnings.push_back(absl::StrFormat(
        "The data directory %s is on no volume, and is lost with the container", used));
  }
}

}  // namespace

absl::StatusOr<LoadedConfig> LoadAgentConfig(const ConfigRequest& given) {
  if (std::getenv(kEntryVariable) == nullptr && !Exists(kImageDefaults))
    return LoadNodeConfig(given);
  const std::vector<std::string>& words = ProcessArguments();
  const bool has_entry_option = words.size() > 2 && words[2] == ImageVariable(kEntryVariable);
  const bool has_entry_flag = has_entry_option && words[2].starts_with("-data-dir=");

  ConfigRequest request = given;
  request.local_config = ImageVariable(kLocalConfigVariable);
  const std::string folder = ImageVariable("CONSUL_CONFIG_DIR");
  request.local_config_file = (folder.empty() ? "/consul/config" : folder) + "/local.json";
  ASSIGN_OR_RETURN(LoadedConfig loaded, LoadWithRemedy(request));
  if (request.dev_mode) return loaded;
  if (!CanLoadAgain(request)) {
    // The directory that the pipe names may hold the data, and cannot be looked up again.
    const uint32_t source = loaded.settings.Find("data_dir")->at.source;
    if (!has_entry_option && loaded.names[source] == kLocalConfigVariable) {
      return absl::InvalidArgumentError(
          "CONSUL_LOCAL_CONFIG sets a data_dir that the piped configuration does not; pass "
          "-data-dir, or unset the variable");
    }
    WarnOfDataDirs("", loaded);
    return loaded;
  }

  // The directory that would apply without the entry point's flag, or else without the variable.
  ConfigRequest plain = has_entry_option ? request : given;
  if (has_entry_flag) plain.flags.erase(plain.flags.begin());
  const bool is_plain = has_entry_option ? !has_entry_flag : request.local_config.empty();
  const std::string first = loaded.config.data_dir;
  const std::string overridden = is_plain ? first : DataDirOf(plain);
  const bool is_in_arguments =
      std::ranges::count(request.flags, "data_dir", &FlagSetting::path) > 0 ||
      std::ranges::any_of(given.hcl, [](const std::string& text) {
        return text.find("data_dir") != std::string::npos;
      });
  const bool would_lose_data = !has_entry_option && !overridden.empty() && !HoldsAgentData(first) &&
                               MayEndWithContainer(first) &&
                               (EndsWithContainer(first) || !EndsWithContainer(overridden));
  const std::string chosen =
      would_lose_data ? overridden
                      : ChooseDataDir(first, overridden, has_entry_option && !is_in_arguments);
  if (chosen != first) {
    request.flags.push_back({"-data-dir", "data_dir", Value::Text({}, chosen)});
    ASSIGN_OR_RETURN(loaded, LoadNodeConfig(request));
  }
  WarnOfDataDirs(has_entry_flag ? overridden : first, loaded);
  return loaded;
}

}  // namespace pharos::agent
