// The addresses of this machine's network interfaces, and what address templates do with lists of
// them (after https://github.com/hashicorp/go-sockaddr).
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "base/sockets/ip_address.h"

namespace pharos::agent {

// One address of a network interface; an interface with several appears several times.
struct InterfaceAddress {
  std::string name;
  IpAddress address;
  bool up = true;
  int prefix_bits = -1;        // Of the network that the address is in; -1: it is alone there.
  uint32_t flags = 0;          // Of the interface, as in net/if.h; `up` is told above.
  bool default_route = false;  // Whether the machine's default route leaves by this interface.
  // The same for the interface that has this alias: eth0, if `name` is the label eth0:1.
  bool link_has_default_route = false;
  // Another name that selects this address; see WithAliasesOnTheirLinks.
  std::string label = {};
};

using InterfaceList = std::vector<InterfaceAddress>;

// The machine's interfaces in the kernel's order, read anew at each call. InvalidArgument when the
// kernel refuses.
absl::StatusOr<InterfaceList> ReadInterfaceAddresses();

enum class AddressUse : uint8_t {
  kLocal,       // Such as a listener or a recursor, which may be loopback or link-local.
  kAdvertised,  // Other machines must reach it.
};

// Gives each alias the name and the default route of its interface, as go-sockaddr sees them. Its
// own name becomes its `label`.
InterfaceList WithAliasesOnTheirLinks(InterfaceList list);

// False for loopback, link-local and other addresses that routers do not forward.
bool IsForwardable(const IpAddress& address);
bool IsLinkLocal(const IpAddress& address);

// Those that are up and have an address of a private network (RFC 1918, 6598, 4193, and for
// kAdvertised 2544), or any other forwardable one. Interfaces with the default route come first,
// then IPv4 before IPv6, then larger networks.
InterfaceList PrivateInterfaces(const InterfaceList& list, AddressUse use);
InterfaceList PublicInterfaces(const InterfaceList& list, AddressUse use);

// The functions of templates. Names of selectors and attributes are taken in any case;
// InvalidArgument, with what was given and expected, for those that there are not.

// `selector`: address, name (regular expressions), flags, network, rfc, size, type, port.
absl::StatusOr<InterfaceList> FilterInterfaces(const InterfaceList& list, std::string_view selector,
                                               std::string_view argument, bool include);
// `keys` with commas between them, each maybe with a sign: address, default, name, private, size,
// type, port.
absl::StatusOr<InterfaceList> SortInterfaces(InterfaceList list, std::string_view keys);
// Leaves one of neighbours that have the same address or name.
absl::StatusOr<InterfaceList> UniqueInterfaces(const InterfaceList& list,
                                               std::string_view attribute);
// `operation`: address or network (with "+1" or "-1"), or mask (with "24").
absl::StatusOr<InterfaceList> MoveAddresses(InterfaceList list, std::string_view operation,
                                            std::string_view value);
absl::StatusOr<std::string> InterfaceAttribute(const InterfaceAddress& entry,
                                               std::string_view name);

// `eth0 10.0.0.5/24`
std::string DescribeInterface(const InterfaceAddress& entry);

}  // namespace pharos::agent
