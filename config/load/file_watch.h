// Tells when the configuration files have changed, for `auto_reload_config`.
#pragma once

#include <string>
#include <vector>

namespace pharos::agent {

class ConfigFileWatch {
 public:
  // `paths` are files and directories. Make it before they are read.
  explicit ConfigFileWatch(std::vector<std::string> paths);

  // True once for each change, at the first call that finds the files as the call before did: so
  // files that are written one after the other are read together.
  bool TakeChange();

 private:
  std::string Stamp() const;

  std::vector<std::string> paths_;
  std::string seen_, taken_;
};

}  // namespace pharos::agent
