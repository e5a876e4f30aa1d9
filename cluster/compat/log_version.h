// The log version says which changes an agent can read. A release that adds a kind of change raises
// kLogVersion, and has LogVersionOf return the new number for that change.
#pragma once

#include <cstdint>

#include "absl/status/status.h"
#include "proto/log.pb.h"
#include "proto/peer.pb.h"

namespace pharos::cluster {

// A change of this version needs no check: every server that can be a member reads it.
inline constexpr uint32_t kLogVersionMin = 7;
// Resolvers, splitters, and check-and-set for any configuration entry.
inline constexpr uint32_t kSteeringLogVersion = 8;
// The newest version that this program reads.
inline constexpr uint32_t kLogVersion = kSteeringLogVersion;

// Metadata of a Follow call: the caller's kLogVersion.
inline constexpr const char* kReadsLogVersion = "pharos-log-version";

// The oldest version that can apply it.
uint32_t LogVersionOf(const catalog::v1::Command& command);
uint32_t LogVersionOf(const log::v1::Entry& entry);

// FailedPrecondition that names the server, unless it is known to read `log_version`.
absl::Status CheckReads(const peer::v1::Server& server, uint32_t log_version);

}  // namespace pharos::cluster
