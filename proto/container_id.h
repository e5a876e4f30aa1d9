// Finds the `container_id` of the process for a HoldOpen message. The client library uses it too.
#pragma once

#include <cstddef>
#include <fstream>
#include <istream>
#include <string>

namespace pharos {

// Container engines mount /etc/hostname from a folder that is named for the container. Returns the
// last 64 hexadecimal digits in that path, or an empty string. `mounts` is /proc/self/mountinfo.
inline std::string FindContainerId(std::istream& mounts) {
  constexpr size_t kDigits = 64;
  std::string id;
  for (std::string line; std::getline(mounts, line);) {
    const size_t end = line.find(" /etc/hostname ");
    if (end == std::string::npos) continue;
    size_t run = 0;
    for (size_t i = 0; i < end; ++i) {
      const bool is_digit =
          (line[i] >= '0' && line[i] <= '9') || (line[i] >= 'a' && line[i] <= 'f');
      run = is_digit ? run + 1 : 0;
      if (run >= kDigits) id = line.substr(i + 1 - kDigits, kDigits);
    }
  }
  return id;
}

inline std::string ReadContainerId() {
  std::ifstream mounts("/proc/self/mountinfo");
  return FindContainerId(mounts);
}

}  // namespace pharos
