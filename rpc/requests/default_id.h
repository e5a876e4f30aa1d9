// The ID of a leased instance whose program has given none. It depends only on where the program
// runs (docs/reference/client-libraries.md, "Addresses and IDs").
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "proto/discovery.pb.h"

namespace pharos::rpc {

struct HolderPlace {
  enum class Kind : uint8_t {
    kAgentsHost,  // On the network of the agent's host.
    kBridge,      // On a container bridge of any host.
    kMachine,     // On another machine, or in a pod.
  };

  // The default address before any test. Empty: the node's.
  std::string guess() const { return kind == Kind::kMachine ? own : host.value_or(""); }

  Kind kind = Kind::kAgentsHost;
  std::string own = {};  // HoldOpen.holder_address.
  // Set if callers may need either `own` or this address of its host. Empty: the node's.
  std::optional<std::string> host = {};
  bool is_own_ambiguous = false;  // From the agent, `own` may lead to another container or machine.
  bool is_configured = false;     // The operator has chosen `host`, so it is not tested.
  std::string container = {};     // The start of its container ID, unless that is the agent's.
  bool is_fallback = false;
};

inline constexpr size_t kContainerIdDigits = 12;

struct ChosenId {
  std::string id;
  // The other names of a container's instance, by which requests and files may refer to it.
  std::vector<std::string> aliases = {};
  // The ID that a container's instance has without a container ID. Empty for other instances.
  std::string by_address = {};
};

// `instance` is as its holder has sent it. An ID that the program has given stays as it is.
ChosenId ChooseId(const discovery::v1::InstanceSpec& instance, const HolderPlace& place);

// The default ID on a bridge, without a container ID. `host` is as in HolderPlace.
std::string IdOnBridge(const std::string& service, uint32_t port, const std::string& own,
                       const std::string& host);

}  // namespace pharos::rpc
