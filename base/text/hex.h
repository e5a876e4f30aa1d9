// Hexadecimal text to bytes, with every supported version of Abseil.
#pragma once

#include <string>

#include "absl/strings/escaping.h"

namespace pharos {

// `hex` must be pairs of hexadecimal digits. Debian 12's Abseil has only this overload, which later
// versions deprecate.
inline std::string BytesOfHex(absl::string_view hex) {
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
  return absl::HexStringToBytes(hex);
#pragma GCC diagnostic pop
}

}  // namespace pharos
