// Listen addresses that this machine does not have yet, such as that of a container bridge at boot.
// A listener starts if it has at least one address; the others work once they appear.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "base/sockets/ip_address.h"
#include "config/addresses/interface_list.h"
#include "config/config.h"

namespace pharos::agent {

// Unavailable if none of a listener's addresses is this machine's, which is more likely a mistake:
// `cannot listen on udp 192.0.2.1:8600: ...`.
absl::Status CheckListenersHaveAnAddress(const Config& config);

// The addresses that a key's templates give now.
std::vector<IpAddress> ExpandPending(const PendingAddresses& pending,
                                     std::span<const InterfaceAddress> interfaces);

// Where the agent does not listen although it is configured to, and what will change that, in words
// for the operator. Empty: it listens everywhere.
std::string DescribeAbsentAddresses(const Config& config,
                                    std::span<const InterfaceAddress> interfaces);

}  // namespace pharos::agent
