// One loaded copy of program.bpf.c with its maps, for one interface. One thread.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/sockets/ip_address.h"
#include "base/sockets/socket.h"
#include "dns/bpf/object.h"
#include "dns/xdp/link.h"
#include "dns/xdp/program_types.h"

namespace pharos::dns {

// The name of a loaded program; empty if it may not be read, which needs CAP_SYS_ADMIN.
std::string ReadXdpProgramName(uint32_t id);

class XdpProgram {
 public:
  // With `cache`, which is loaded, it also answers from those maps if the kernel is new enough. The
  // error quotes the kernel.
  static absl::StatusOr<std::unique_ptr<XdpProgram>> Load(const BpfObject* cache);
  XdpProgram(const XdpProgram&) = delete;
  XdpProgram& operator=(const XdpProgram&) = delete;

  // Attaches it by a BPF link, which the kernel removes when the process ends. It never replaces
  // another program. The error quotes the driver.
  absl::Status Attach(int link_index, bool generic);
  void Detach() { link_ = Socket(); }
  bool is_attached() const { return link_.fd() >= 0; }
  uint32_t id() const { return id_; }
  bool has_cache() const { return has_cache_; }

  absl::Status SetSettings(uint32_t generation, const MacAddress& mac);
  // Whether the program may answer by XDP_TX.
  absl::Status SetMayTransmit(bool may_transmit);
  // Replaces all endpoints.
  absl::Status SetEndpoints(std::span<const SocketAddress> endpoints);
  // The kernel forgets a socket when it is closed.
  absl::Status SetSocket(uint32_t queue, int descriptor);
  absl::Status SetNextHop(const BpfFlow& client, const XdpNextHop& hop);

  // Readable while lookups are requested.
  int lookups_descriptor() const;
  // Takes at most `count_max` requests.
  std::vector<XdpLookup> TakeLookups(size_t count_max);
  // By XdpPassReason.
  std::array<uint64_t, kXdpPassReasons> CountPassed() const;

 private:
  XdpProgram() = default;
  int Map(const char* name) const { return object_->Map(name); }
  absl::Status WriteSettings();

  std::unique_ptr<BpfObject> object_;
  int program_ = -1;  // Owned by object_.
  uint32_t id_ = 0;
  bool has_cache_ = false;
  Socket link_;
  XdpSettings settings_{};
  std::vector<BpfEndpoint> endpoints_;  // Sorted.
};

}  // namespace pharos::dns
