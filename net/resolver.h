// Host names to socket addresses, as the system looks them up, without waiting.
#pragma once

#include <netinet/in.h>
#include <uv.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "net/host_lookup.h"

namespace pharos::net {

// At least one, with the port; in the order to try them, at most 16.
using SocketAddresses = std::vector<sockaddr_storage>;

// One lookup. All calls are on the loop's thread. Destroying it gives up: `done` is not called.
class Resolver {
 public:
  using Done = std::function<void(absl::StatusOr<SocketAddresses>)>;

  explicit Resolver(uv_loop_t* loop) : loop_(loop) {}

  // Returns what is known at once (`host` is an address), else
  // calls `done` later; the resolver may be destroyed within. Unavailable: `lookup HOST: why`.
  // Once.
  std::optional<absl::StatusOr<SocketAddresses>> Start(const std::string& host, uint16_t port,
                                                       Done done);

 private:
  uv_loop_t* loop_;
  std::unique_ptr<HostLookup> lookup_;
};

// `a.b.c.d:port` or `[v6]:port`.
std::string SocketAddressText(const sockaddr_storage& address);

// What libuv says to an error, as Go spells it: `connection refused`.
std::string ErrorText(int uv_error);

}  // namespace pharos::net
