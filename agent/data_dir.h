// What must happen to data_dir before any component reads its files.
#pragma once

#include <string>

#include "absl/status/status.h"

namespace pharos::agent {

// Notes its mount. Discards the copies (base/data_file.h) that an older version has outdated, and
// repairs or removes the auto_encrypt certificate, which OpenSSL reads directly. Failures are
// logged.
void PrepareDataDir(const std::string& data_dir);

// Whether a read has failed in a way that says nothing about the file, such as with an I/O error.
bool IsUnreadable(const absl::Status& read);

}  // namespace pharos::agent
