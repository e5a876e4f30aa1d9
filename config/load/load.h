// Loads the agent's configuration: this is where to start reading.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "config/config.h"
#include "config/keys/build.h"
#include "config/load/piped_texts.h"
#include "config/syntax/value.h"

namespace pharos::agent {

// One flag that sets a key.
struct FlagSetting {
  std::string flag;  // `-dns-port`, for messages.
  std::string path;  // ports.dns
  Value value;       // Its positions are filled in by LoadConfig.
};

// What the command line says of where the configuration comes from. A reload loads it again.
struct ConfigRequest {
  bool dev_mode = false;
  std::vector<std::string> paths = {};  // Files and directories, in the order given.
  std::string format = {};              // "hcl" or "json" for all files; empty: by their endings.
  std::vector<std::string> hcl = {};    // Texts given by -hcl.
  std::vector<FlagSetting> flags = {};
  // Set if all of the above was written for Consul. These files and directories are read last.
  std::optional<std::vector<std::string>> overrides = {};
  std::string local_config = {};       // The text of CONSUL_LOCAL_CONFIG; see local_config.h.
  std::string local_config_file = {};  // Where Consul's image wrote that variable.
  // Shared by the copies of a request, so that each load has what an earlier one took from a pipe.
  std::shared_ptr<PipedTexts> pipes = std::make_shared<PipedTexts>();
  bool keeps_package_server = false;  // Although the agent joins others; see package_server.h.
  bool was_client = false;  // The package's server gives way even without an address to join.
};

// Marks a directory of overrides; see cli/client/moved_node.h.
inline constexpr char kConsulCommandFile[] = "consul.args";

// What joining other agents does to the package's server (package_server.h).
enum class PackageServer : uint8_t {
  kUnaffected,
  kKept,      // By ConfigRequest::keeps_package_server.
  kReplaced,  // Another source states the role.
  kLost,      // The agent is a client by omission.
};

struct LoadedConfig {
  Config config;
  std::vector<std::string> warnings;
  // Keys that were set and have no effect in this version, sorted; for one line of the log. Those
  // that are missed most have a warning of their own instead.
  std::vector<std::string> no_effect_keys;
  Value settings;     // All that was set, merged.
  SourceNames names;  // Of its positions.
  Machine machine;    // That it was read for.
  // A message for each source that is a link without a target. They are in `config.refusals` too.
  std::vector<std::string> broken_links;
  bool is_broken_link_named = false;  // One is a path of the request, not a file of a directory.
  PackageServer package_server = PackageServer::kUnaffected;
  // The errors that repeated lists would cause if they were joined. Only the last ones then apply.
  absl::Status joined_lists;
};

// The host's name and interfaces. What cannot be read stays empty.
Machine ReadMachine();

// Reads and merges, each over the one before: the defaults of -dev, the files in order (those of a
// directory by name, without its directories), `local_config`, the -hcl texts, the flags. Of
// scalars the later one counts, lists are joined, maps are merged key by key; `service` and `check`
// count as elements of `services` and `checks`. Then checks the whole.
//
// InvalidArgument with everything that is wrong (problems.h), unless that is only
// `config.refusals`. Reads files and nothing else.
absl::StatusOr<LoadedConfig> LoadConfig(const ConfigRequest& request, const Machine& machine);

// The keys in which `fresh` differs from `running` although a reload cannot change them: they wait
// for a restart. Keys without effect are left out. Sorted.
std::vector<std::string> KeysThatNeedRestart(const LoadedConfig& running,
                                             const LoadedConfig& fresh);

// What an agent that is `running` goes on with when its files say `fresh`: of the keys that a
// reload changes (schema_table.cc) the fresh values, of all others the running ones.
// InvalidArgument where these do not go together, as with a check that runs a script before the
// restart that allows it, or if repeated lists can no longer be joined.
absl::StatusOr<LoadedConfig> ReloadedConfig(const LoadedConfig& running, const LoadedConfig& fresh);

}  // namespace pharos::agent
