// The configuration of a node that `pharos takeover` has moved: Consul's options and files, and a
// directory that overrides them. That directory also records Consul's command line, so its path
// alone is enough for `agent`, `validate`, `doctor` and `setup`.
#pragma once

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "config/load/load.h"

namespace pharos::agent {

inline constexpr char kDefaultConfigDir[] = "/etc/pharos.d";
// Of Consul's program, while a link to Pharos takes its place.
inline constexpr char kKeptConsulSuffix[] = ".before-pharos";

struct ConsulCommand {
  std::string directory;             // The working directory.
  std::vector<std::string> options;  // What follows `consul agent`.

  // One line for the directory and one for each option, with the escapes of C and optional quotes.
  std::string Format() const;
  static absl::StatusOr<ConsulCommand> Parse(const std::string& text);

  // With an empty list of overrides.
  absl::StatusOr<ConfigRequest> ToRequest() const;
};

std::string ConsulCommandPath(const std::string& config_dir);
bool IsMovedNode(const std::string& config_dir = kDefaultConfigDir);

// Consul's program, if this process was started by the link in its place. Otherwise empty.
std::string FindReplacedConsul();

// Recognizes such a directory as the last path. The recorded command applies unless the request has
// other paths.
absl::StatusOr<ConfigRequest> ResolveOverrides(ConfigRequest request);

// LoadConfig for this machine, after ResolveOverrides.
absl::StatusOr<LoadedConfig> LoadNodeConfig(const ConfigRequest& request);

}  // namespace pharos::agent
