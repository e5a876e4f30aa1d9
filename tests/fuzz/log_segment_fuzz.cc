// The segments of a log from before 0.3.0, as a disk gives them back.
#include <cstddef>
#include <cstdint>

#include "base/check.h"
#include "cluster/raft/engine/raft_configuration.h"
#include "cluster/raft/storage/log_segment.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  size_t total = 0;
  for (const auto& entry : pharos::cluster::ParseSegment(bytes).entries) total += entry.size;
  CHECK(total <= size);
  if (const auto servers = pharos::cluster::DecodeConfiguration(bytes)) {
    CHECK(pharos::cluster::DecodeConfiguration(pharos::cluster::EncodeConfiguration(*servers)) ==
          servers);
  }
  return 0;
}
