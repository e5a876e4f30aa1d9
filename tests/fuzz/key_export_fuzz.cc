// The file of `kv import`: it gives entries with names, or an error.
#include <cstddef>
#include <cstdint>
#include <string>

#include "base/check.h"
#include "cli/client/key_export.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const auto entries =
      pharos::agent::ParseKeyExport(std::string(reinterpret_cast<const char*>(data), size));
  if (!entries.ok()) return 0;
  for (const pharos::agent::KeyEntry& entry : *entries) CHECK(!entry.key.empty());
  return 0;
}
