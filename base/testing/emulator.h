// For tests of what QEMU's user mode does not emulate.
#pragma once

#include <cstdlib>

namespace pharos {

inline bool IsInEmulator() { return std::getenv("MESON_EXE_WRAPPER") != nullptr; }

}  // namespace pharos
