// Every rule of what clients may send by gRPC, as proto/discovery.proto tells it. Pure functions of
// the messages; each takes time in proportion to the message. An error is InvalidArgument that
// names the fields (rpc/requests/errors.h), or ResourceExhausted for too many instances. An
// instance is accepted here if the HTTP API accepts it (agent/local/body.h).
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>

#include "absl/status/status.h"
#include "base/sockets/ip_address.h"
#include "proto/discovery.pb.h"

namespace pharos::rpc {

// Of one lease.
inline constexpr int kInstancesPerLeaseMax = 1000;
inline constexpr uint32_t kLeaseTtlDefaultMs = 10'000;
// Of all instances of a lease, as messages have them.
inline constexpr size_t kLeaseOctetsMax = size_t{4} << 20;
// Of one message, when it is read. A holder that comes back names all that its lease holds, perhaps
// in a few more words.
inline constexpr int kMessageOctetsMax = static_cast<int>(kLeaseOctetsMax) + (1 << 18);

absl::Status Validate(const discovery::v1::RegisterRequest& request);
absl::Status Validate(const discovery::v1::DeregisterRequest& request);
absl::Status Validate(const discovery::v1::UpdateHealthRequest& request);
absl::Status Validate(const discovery::v1::HoldRequest& request);
absl::Status Validate(const discovery::v1::Selector& selector);

// Without an IPv6 zone. Null if it is missing or invalid.
std::optional<IpAddress> HolderAddressOf(const discovery::v1::HoldOpen& open);

// The id that an instance goes by: its own, or its service's name.
const std::string& IdOf(const discovery::v1::InstanceSpec& instance);

}  // namespace pharos::rpc
