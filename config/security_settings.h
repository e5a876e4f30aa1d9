// The security settings, which are declared in the rows of config/keys/schema_table.cc. No I/O.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <vector>

namespace pharos::agent {

struct Config;

// A setting that one source must not take from another.
struct SecuritySetting {
  // "Off" is false, an empty string or "allow".
  enum Guard : uint8_t {
    kStaysOn,
    kStaysOff,
    kStaysOnceSet,  // Only a value that is off may be replaced.
    kStaysEqual,
  };
  Guard guard;
  std::vector<std::string> keys;  // Of those that are set, the last one applies.
};

// The protections of the listeners, as lines of data_dir/guards such as "api: http is local". A
// stricter configuration has all lines of a weaker one, unless it changes a list of networks or the
// owner of a socket. Later versions must keep these words.
struct Guards {
  static constexpr char kApi[] = "api: ", kServerPort[] = "server port: ";
  static constexpr char kAcls[] = "ACLs deny by default";

  void Api(bool is_on, const std::string& words) {
    if (is_on) lines.insert(kApi + words);
  }
  void ServerPort(bool is_on, const std::string& words) {
    if (is_on && is_server) lines.insert(kServerPort + words);
  }

  bool is_server, has_keyring;
  std::set<std::string> lines = {};
};

// Both collect from all rows. `has_keyring`: a gossip keyring is stored, which outlasts `encrypt`.
std::vector<SecuritySetting> SecuritySettings();
std::set<std::string> GuardsOf(const Config& config, bool has_keyring);

}  // namespace pharos::agent
