// Tells the BPF program where the responses to each client go. The kernel's own helper for that
// works only with IP forwarding on, so the program requests a lookup for each new client, and
// passes its queries to the kernel until the result is there. One thread.
#pragma once

#include <uv.h>

#include <cstdint>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "base/sockets/ip_address.h"
#include "base/threads/loop.h"
#include "base/threads/uv_handle.h"
#include "dns/xdp/link.h"
#include "dns/xdp/netlink.h"
#include "dns/xdp/program.h"

namespace pharos::dns {

class NextHops {
 public:
  // Borrows all four. OnChanges tells when `policies` has changed.
  NextHops(uv_loop_t* loop, Netlink& netlink, const std::vector<KernelPolicy>& policies,
           XdpProgram& program);
  NextHops(const NextHops&) = delete;
  NextHops& operator=(const NextHops&) = delete;

  // Call whenever the link may have changed. Until the first call, the program takes nothing.
  void SetLink(const Link& link);
  void OnChanges(const NetworkChanges& changes);
  uint64_t lookups() const { return lookups_; }

 private:
  void WaitForRequests();
  void OnRequests();
  XdpNextHop LookUp(const XdpLookup& request);
  // Makes all entries outdated, at a constant cost.
  void Invalidate();

  Netlink& netlink_;
  const std::vector<KernelPolicy>& policies_;
  XdpProgram& program_;
  UvHandle<uv_poll_t> poll_;
  LoopTimer pause_;
  Link link_;
  uint32_t generation_ = 0;
  absl::flat_hash_map<IpAddress, MacAddress> neighbors_;  // Those that current entries may use.
  uint64_t lookups_ = 0;
};

}  // namespace pharos::dns
