// The least that a server on AF_XDP can cost: it swaps the addresses and sets one bit. It uses the
// agent's rings, but no event loop, and neither reads a query nor computes a checksum.
//
//   echo INTERFACE
//
// Serves the generator's ports on the first queue until it is killed; prints `ready` once it does.
#include <poll.h>

#include <algorithm>
#include <array>
#include <iostream>

#include "bench/xdp/programs.h"
#include "dns/xdp/rings.h"

namespace pharos::xdp_bench {
namespace {

void TurnAround(uint8_t* frame) {
  std::swap_ranges(frame, frame + 6, frame + 6);
  std::swap_ranges(frame + 26, frame + 30, frame + 30);
  std::swap_ranges(frame + 34, frame + 36, frame + 36);
  frame[40] = frame[41] = 0;  // No checksum, which IPv4 allows.
  frame[44] |= 0x80;          // QR
}

[[noreturn]] void Echo(const char* interface) {
  const Programs programs(interface, "to_echo");
  const auto created = dns::XdpRings::Create();
  Require(created.ok(), "cannot create the rings");
  dns::XdpRings& rings = **created;
  Require(rings.Bind(interface, 0, true) == 0, "cannot bind");
  pollfd readable{.fd = rings.descriptor(), .events = POLLIN, .revents = 0};
  programs.Set("sockets", 0, &readable.fd);
  std::cout << "ready\n" << std::flush;
  std::array<xdp_desc, dns::XdpRings::kFramesPerFlush> room;
  while (true) {
    const std::span<xdp_desc> received = rings.Receive(room);
    for (const xdp_desc& frame : received) rings.Prefetch(frame);
    for (const xdp_desc& frame : received) {
      TurnAround(rings.BufferOf(frame).data());
      rings.Send(frame);
    }
    rings.Flush();
    if (received.empty()) poll(&readable, 1, rings.in_flight() > 0 ? 1 : -1);
  }
}

}  // namespace
}  // namespace pharos::xdp_bench

int main(int argc, char** argv) {
  if (argc == 2) pharos::xdp_bench::Echo(argv[1]);
  std::cerr << "usage: echo INTERFACE\n";
  return 2;
}
