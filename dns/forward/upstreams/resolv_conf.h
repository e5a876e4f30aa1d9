// Recursors that a file names: where DHCP clients, VPNs and NetworkManager write down which servers
// there are, as the C library reads them (resolv.conf(5)).
#pragma once

#include <functional>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/sockets/ip_address.h"
#include "dns/forward/upstreams/forward_zone.h"
#include "dns/forward/upstreams/upstream.h"

namespace pharos::dns {

// More are passed over.
inline constexpr size_t kNameserversMax = 16;

// The address of each `nameserver` line, as written, whether or not it is valid.
std::vector<std::string> NameserversOf(std::string_view text);

// The servers of the `nameserver` lines. What cannot be read is passed over, as the C library does.
std::vector<SocketAddress> ReadNameservers(std::string_view text);

// Whether an upstream is this very server.
using IsOwnUpstream = std::function<bool(const Upstream& upstream)>;

// What each file named when it last named any. Those who write such files may take them away first,
// or empty them.
using LastNameservers = std::map<std::string, std::vector<SocketAddress>>;

// The list with those in the place of each file that it names; `last` for a file that names none.
// Without this server, which a file may name as everybody is to ask it.
std::vector<Upstream> ExpandFiles(std::span<const Upstream> upstreams, const IsOwnUpstream& is_own,
                                  LastNameservers& last);

// What the files are like, to see whether they have changed: their names, inodes, sizes and times.
std::string FilesFingerprint(std::span<const Upstream> upstreams,
                             std::span<const ForwardZone> zones);

}  // namespace pharos::dns
