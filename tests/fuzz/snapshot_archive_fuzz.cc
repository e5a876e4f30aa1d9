// Backups that somebody hands in: never more than an error.
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "http/routes/snapshot_archive.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view packed(reinterpret_cast<const char*>(data), size);
  (void)pharos::http::UnpackSnapshot(pharos::SourceOf(packed),
                                     [](std::string_view) { return absl::OkStatus(); });
  return 0;
}
