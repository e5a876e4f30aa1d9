// The settings of the AF_XDP front end.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace pharos::dns {

enum class XdpMode : uint8_t {
  kAuto,     // In the driver; zero copy if the driver has it.
  kCopy,     // In the driver; never zero copy.
  kGeneric,  // In the kernel's network stack, for drivers without XDP.
};

struct XdpOptions {
  std::vector<std::string> interfaces;  // Empty: off.
  XdpMode mode = XdpMode::kAuto;

  friend bool operator==(const XdpOptions&, const XdpOptions&) = default;
};

}  // namespace pharos::dns
