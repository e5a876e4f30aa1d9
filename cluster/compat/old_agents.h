// Agents that are too old to work with this release, and the errors that they and operators get.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/status.h"

namespace pharos::cluster {

// The oldest release that may share a cluster with this one.
inline constexpr char kOldestRelease[] = "0.7.0";
// The kLogVersion of that release. A caller with a lower one gets neither the catalog nor the ACLs.
inline constexpr uint32_t kOldestReaderLogVersion = 8;

// Whether `version`, in the form of kVersion or kApiVersion, is before kOldestRelease. False if it
// is empty.
bool IsBeforeOldestRelease(std::string_view version);

// Why a server of that version is not added to the cluster.
std::string DescribeOldServer(std::string_view name, std::string_view version);

// Checks a caller that asks for the catalog or the ACLs. If it cannot read them, returns a
// FailedPrecondition that names both versions, and reports FaultKind::kAgentTooOld for `caller`.
// `version` is empty if the caller has not sent it. Any thread.
absl::Status AdmitReader(std::string_view caller, uint32_t log_version,
                         std::string_view version = {});

}  // namespace pharos::cluster
