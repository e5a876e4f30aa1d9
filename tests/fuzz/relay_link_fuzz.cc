// What a peer sends on a RelayLink. The first byte chooses the size of the pieces in which it
// arrives. The frames that the link reports must be those that were sent.
#include <fcntl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "base/check.h"
#include "base/octets.h"
#include "cluster/peer/relay_link.h"

namespace pharos::cluster {
namespace {

// Encodes each frame again.
struct FrameRecorder final : RelayLink::Listener {
  void OnFrame(const RelayFrame& frame) override {
    CHECK(!frames.empty() || frame.type == RelayFrame::Type::kHello);
    CHECK(frame.data.size() <= kRelayFrameBytesMax);
    Append(frame.data.size(), 4);
    Append(static_cast<uint8_t>(frame.type), 1);
    Append(frame.flags, 1);
    Append(frame.call, 8);
    Append(frame.number, 8);
    frames += frame.data;
  }
  void OnWritable(uint64_t) override {}
  void OnClosed(const absl::Status&) override { link.reset(); }

  void Append(uint64_t number, int bytes) {
    while (bytes-- > 0) frames += static_cast<char>(number >> (8 * bytes));
  }

  std::unique_ptr<RelayLink> link;
  std::string frames;
};

// Whether `bytes` begin with a whole frame that a link must accept.
bool BeginsWithFrame(std::string_view bytes, bool is_first) {
  constexpr size_t kHeaderBytes = 22;
  if (bytes.size() < kHeaderBytes) return false;
  if (is_first && bytes[4] != static_cast<char>(RelayFrame::Type::kHello)) return false;
  const size_t size = LoadU32(AsOctets(bytes).data());
  return size <= kRelayFrameBytesMax && size <= bytes.size() - kHeaderBytes;
}

void SendToLink(size_t piece_bytes, std::string_view bytes) {
  static Loop loop("fuzz");
  // With this type of socket, each read returns one piece.
  std::array<int, 2> ends{};
  CHECK(socketpair(AF_UNIX, SOCK_SEQPACKET, 0, ends.data()) == 0);
  CHECK(fcntl(ends[1], F_SETFL, O_NONBLOCK) == 0);
  const Socket peer(ends[0]);
  CHECK(send(peer.fd(), "R", 1, 0) == 1);
  FrameRecorder recorder;
  loop.PostAndWait([&] { recorder.link = RelayLink::Accept(loop, recorder, Socket(ends[1]), {}); });
  char reply = 0;
  for (size_t at = 0; at < bytes.size(); at += piece_bytes) {
    const std::string_view piece = bytes.substr(at, piece_bytes);
    // The timer signal of libFuzzer interrupts calls that block.
    if (TEMP_FAILURE_RETRY(send(peer.fd(), piece.data(), piece.size(), MSG_NOSIGNAL)) < 0) break;
    while (recv(peer.fd(), &reply, 1, MSG_DONTWAIT) > 0) {
    }
  }
  shutdown(peer.fd(), SHUT_WR);
  while (TEMP_FAILURE_RETRY(recv(peer.fd(), &reply, 1, 0)) > 0) {
  }
  loop.PostAndWait([&] { CHECK(recorder.link == nullptr); });
  CHECK(bytes.starts_with(recorder.frames));
  CHECK(!BeginsWithFrame(bytes.substr(recorder.frames.size()), recorder.frames.empty()));
}

}  // namespace
}  // namespace pharos::cluster

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  if (size > 0)
    pharos::cluster::SendToLink(size_t{1} << (data[0] & 15), pharos::AsText({data + 1, size - 1}));
  return 0;
}
