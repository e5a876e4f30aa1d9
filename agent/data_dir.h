// What must happen to data_dir before any component reads its files.
#pragma once

#include <string>

#include "config/config.h"

namespace pharos::agent {

// Whether an agent of any release has run there. True if the disk does not tell.
bool HasAgentData(const std::string& data_dir);

// Whether a client agent has run there, and no server.
bool HasOnlyClientData(const std::string& data_dir);

// Whether a server has run there at an address other than loopback. Only reads, so an agent may be
// running. If it is true, so is HasUsedCluster.
bool HasServedOthers(const std::string& data_dir);

// For a client agent. Whether it has been a server that stored something or had other members. An
// unused cluster, as the package starts one, is moved aside.
bool HasUsedCluster(const Config& config);

// Notes its mount. Discards the copies (base/storage/data_file.h) that an older version has
// outdated, and repairs or removes the auto_encrypt certificate, which OpenSSL reads directly.
// Failures are logged.
void PrepareDataDir(const std::string& data_dir);

}  // namespace pharos::agent
