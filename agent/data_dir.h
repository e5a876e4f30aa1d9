// What must happen to data_dir before any component reads its files.
#pragma once

#include <string>

namespace pharos::agent {

// Notes its mount. Discards the copies (base/data_file.h) that an older version has outdated, and
// repairs or removes the auto_encrypt certificate, which OpenSSL reads directly. Failures are
// logged.
void PrepareDataDir(const std::string& data_dir);

}  // namespace pharos::agent
