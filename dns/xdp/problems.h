// Why AF_XDP cannot be used, and how to fix that, in words for the operator. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "dns/xdp/link.h"
#include "dns/xdp/status.h"

namespace pharos::dns {

// `effective` has a bit for each capability of the process.
std::optional<XdpProblem> CheckXdpCapabilities(uint64_t effective);
// Whether the program may be on this interface, whatever else is attached to it.
std::optional<XdpProblem> CheckXdpLink(const std::string& name, const Link& link);

XdpProblem NoSuchInterface(const std::string& name);
XdpProblem NoListenAddress(const std::string& name);
// `program_name` may be empty.
XdpProblem OtherProgramAttached(const std::string& name, uint32_t id,
                                const std::string& program_name);
XdpProblem NotEnoughLockedMemory(uint32_t queues, uint64_t queue_bytes, uint64_t limit_bytes);
// Each takes the error of the step that failed.
XdpProblem CannotLoad(const absl::Status& error);
XdpProblem CannotAttach(const std::string& name, const Link& link, const absl::Status& error);
XdpProblem CannotBind(const std::string& name, uint32_t queue, int error);

}  // namespace pharos::dns
