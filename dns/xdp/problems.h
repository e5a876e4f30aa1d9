// Why AF_XDP cannot be used, and how to fix that, in words for the operator. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "dns/xdp/link.h"
#include "dns/xdp/policy.h"
#include "dns/xdp/status.h"

namespace pharos::dns {

// `effective` has a bit for each capability of the process. The first is for the kernel cache.
std::optional<XdpProblem> CheckBpfCapabilities(uint64_t effective);
std::optional<XdpProblem> CheckXdpCapabilities(uint64_t effective);
// Whether the program may be on this interface, whatever else is attached to it.
std::optional<XdpProblem> CheckXdpLink(const std::string& name, const Link& link);
// Whether each receive queue has a transmit queue.
std::optional<XdpProblem> CheckXdpQueues(const std::string& name, const Link& link);
// Whether a policy keeps AF_XDP from answering some clients of these endpoints.
std::optional<XdpProblem> CheckXdpPolicies(std::span<const KernelPolicy> policies,
                                           std::span<const SocketAddress> endpoints);
// Policies that cover everything, for when the real ones cannot be read.
std::vector<KernelPolicy> UnknownPolicies(const absl::Status& error);

XdpProblem NoSuchInterface(const std::string& name);
XdpProblem NoListenAddress(const std::string& name);
// `program_name` may be empty.
XdpProblem OtherProgramAttached(const std::string& name, uint32_t id,
                                const std::string& program_name);
XdpProblem NotEnoughLockedMemory(uint32_t queues, uint64_t queue_bytes, uint64_t limit_bytes);
XdpProblem QueueStalled(const std::string& name, uint32_t queue);
// Why the kernel cache cannot answer the queries that AF_XDP takes.
XdpProblem XdpCannotUseCache(const std::string& name);
XdpProblem PeerDropsXdpTx(const std::string& name);
// Each takes the error of the step that failed.
XdpProblem CannotLoad(const absl::Status& error);
XdpProblem CannotAttach(const std::string& name, const Link& link, const absl::Status& error);
XdpProblem CannotBind(const std::string& name, uint32_t queue, int error);

}  // namespace pharos::dns
