// The block that `pharos agent` prints at its start, in Consul's form.
#pragma once

#include <string>

#include "config/config.h"

namespace pharos::agent {

// What the configuration alone does not say about a running agent.
struct BannerFacts {
  std::string node_id;
  int lan_port = -1, wan_port = -1;  // -1: it is not in that pool.
  bool gossip_encrypted = false;     // Also by a keyring on disk.
};

// `config` is what the agent runs with. `Client Addr` lists the addresses of the first listener
// that is on, of HTTP, HTTPS, gRPC and DNS; a listener with other addresses gets a line of its own.
std::string FormatBanner(const Config& config, const BannerFacts& facts);

}  // namespace pharos::agent
