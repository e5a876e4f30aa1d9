// Which version of Pharos can read a change, and what older versions get in its place.
//
// Version 2 added ACLs, and version 3 keys and sessions. Version 4 added:
//   - features that older versions refuse: logins, long tags, named ports, policy names with a
//     slash, and links to the built-in read-only policy;
//   - details that older versions accept and forget: a service's Proxy block, the time zone of an
//     expiry, the form of failover targets, and unused settings of gateways and Autopilot.
// Version 5 added restores of more than 2 GiB, which older versions abort.
// Version 6 added raising the index of keys, and sessions that update checks.
// Version 7 added the servers' internal entries, which hold the DNSSEC keys.
#pragma once

#include <cstddef>
#include <cstdint>

#include "absl/status/statusor.h"
#include "proto/image.pb.h"
#include "proto/log.pb.h"
#include "proto/peer.pb.h"

namespace pharos::cluster {

inline constexpr uint32_t kAclLogVersion = 2;
inline constexpr uint32_t kKeysLogVersion = 3;
inline constexpr uint32_t kLoginsLogVersion = 4;
inline constexpr uint32_t kLargeRestoreLogVersion = 5;
inline constexpr uint32_t kRaisedIndexLogVersion = 6;
inline constexpr uint32_t kInternalEntriesLogVersion = 7;
// The newest version that this program reads (proto/peer.proto, log_version).
inline constexpr uint32_t kLogVersion = kInternalEntriesLogVersion;
inline constexpr size_t kOlderTagBytesMax = 512;
inline constexpr uint64_t kOlderRestoreBytesMax = uint64_t{2} << 30;

bool IsAboutAuthMethods(const acl::v1::Change& change);
uint32_t LogVersionOf(const catalog::v1::Command& command);
uint32_t LogVersionOf(const kv::v1::Request& request);
uint32_t LogVersionOf(const log::v1::Entry& entry);
// FailedPrecondition, with its name, where a server could not read that in the log.
absl::Status CheckReads(const peer::v1::Server& server, uint32_t log_version);

// Removes the details of version 4, so that a request which older servers accept still works.
void DropNewDetails(catalog::v1::Command& command);
void DropNewDetails(log::v1::Entry& entry);

// Drops those details if that makes the change readable. `check(log_version)` says whether all
// who are to get the change can read that version.
absl::Status FitToReaders(auto& change, const auto& check) {
  if (check(LogVersionOf(change)).ok()) return absl::OkStatus();
  DropNewDetails(change);
  return check(LogVersionOf(change));
}

// For readers of version 2 or 3: also removes long tags and named ports, and gives policies names
// that they accept. Changes to auth methods must have been removed before.
void RewriteForOlder(catalog::v1::Command& command);
void RewriteForOlder(catalog::v1::ImageChunk& chunk);
// The same for a reader of `log_version`. For version 1, these also remove ACLs.
void RewriteForOlder(log::v1::Entry& entry, uint32_t log_version = kAclLogVersion);
absl::StatusOr<std::string> RewriteImageBlock(std::string_view block, bool is_first,
                                              uint32_t log_version);

}  // namespace pharos::cluster
