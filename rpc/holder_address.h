// The default address and ID of instances whose holder is not on the agent's host
// (HoldOpen.holder_address). No I/O.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "base/ip_address.h"
#include "proto/discovery.pb.h"

namespace pharos::rpc {

// `SERVICE@ADDRESS`, so that programs on several hosts can use one agent.
std::string IdAtAddress(const std::string& service, const std::string& address);
// `SERVICE@ADDRESS:PORT`, where that ID is taken.
std::string IdAtPort(const std::string& service, const std::string& address, uint32_t port);

struct HolderPlace {
  std::string host;           // The IP address at which other machines reach it. Empty: the node's.
  bool is_container = false;  // `host` is a guess, so the registrar sets the defaults.
  std::string own = {};       // HoldOpen.holder_address.
  bool is_own_ambiguous = false;  // From the agent, `own` may lead to another container or machine.
  bool is_configured = false;     // The operator has chosen `host`, so it is not tested.
};

// Sets the defaults in a request, and replaces the holder's IDs by the agent's. The keys of `held`
// are the agent's IDs of what the stream holds, in lower case. An instance that is held keeps its
// ID when its address changes.
void ApplyHolderAddress(const std::string& address, const std::map<std::string, std::string>& held,
                        discovery::v1::HoldRequest& request);

}  // namespace pharos::rpc
