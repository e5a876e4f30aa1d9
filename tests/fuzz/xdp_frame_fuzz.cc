// Frames from AF_XDP: whatever is read stays within the frame, and a response of the full capacity
// stays within the buffer and reads back with the addresses swapped.
#include <cstdint>
#include <vector>

#include "base/check.h"
#include "dns/xdp/frame.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  if (size > 2048) return 0;
  std::vector<uint8_t> buffer(data, data + size);
  buffer.resize(size + size % 64);
  pharos::dns::QueryFrame frame;
  if (!frame.Read(buffer, size)) return 0;
  CHECK(frame.message().data() + frame.message().size() <= buffer.data() + size);
  const pharos::SocketAddress client = frame.client(), local = frame.local();
  const std::vector<uint8_t> response(frame.capacity(), data[0]);
  CHECK(frame.Read(buffer, frame.WriteResponse(response)));
  CHECK(std::vector<uint8_t>(frame.message().begin(), frame.message().end()) == response);
  CHECK(frame.client() == local && frame.local() == client);
  return 0;
}
