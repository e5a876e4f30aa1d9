// The log version says which changes an agent can read. A release that adds a kind of change raises
// kLogVersion, and proposes that change with the new number (Proposal::log_version).
#pragma once

#include <cstdint>

#include "absl/status/status.h"
#include "proto/peer.pb.h"

namespace pharos::cluster {

// Every agent that is served reads this version.
inline constexpr uint32_t kLogVersionMin = 7;
// The newest version that this program reads.
inline constexpr uint32_t kLogVersion = 7;

// Metadata of a Follow call: the caller's kLogVersion.
inline constexpr const char* kReadsLogVersion = "pharos-log-version";

// FailedPrecondition that names the server, unless it is known to read `log_version`.
absl::Status CheckReads(const peer::v1::Server& server, uint32_t log_version);

}  // namespace pharos::cluster
