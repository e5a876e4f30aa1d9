// Any text as an address with templates, on a machine with two interfaces.
#include <cstddef>
#include <cstdint>

#include "config/addresses/address_template.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace pharos::agent;  // NOLINT(google-build-using-namespace): one function, no header.
  static const InterfaceList kInterfaces = {
      {.name = "lo", .address = *pharos::IpAddress::Parse("127.0.0.1"), .prefix_bits = 8},
      {.name = "eth0", .address = *pharos::IpAddress::Parse("fd00::1"), .prefix_bits = 64}};
  (void)ExpandAddressTemplates({reinterpret_cast<const char*>(data), size}, kInterfaces);
  return 0;
}
