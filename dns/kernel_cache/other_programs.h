// Finds tc and tcx programs that are not those of a kernel cache. One thread.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "base/sockets/socket.h"
#include "dns/bpf/object.h"
#include "dns/xdp/link.h"
#include "dns/xdp/netlink.h"

namespace pharos::dns {

// Both functions return a sentence about what they have found or could not find out, or nothing.
class OtherPrograms {
 public:
  // Announces the programs of `object` to other agents in this network namespace.
  explicit OtherPrograms(const BpfObject& object);

  // The kernel announces no change of these, so they have to be polled.
  std::string FindTcx(const Link& link);
  static std::string FindFilter(Netlink& netlink, const Link& link);

 private:
  bool IsOfKernelCache(uint32_t id);

  std::vector<uint32_t> own_;
  std::vector<Socket> announcements_;
  std::map<uint32_t, bool> is_of_other_agent_;  // By program ID.
};

}  // namespace pharos::dns
