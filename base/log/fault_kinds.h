// Every kind of fault that an agent reports, with its severity and remedy. The log, `status`,
// `doctor`, `safe-to-stop`, the readiness probe and the web interface all go by this one table.
#pragma once

#include <cstdint>
#include <span>
#include <string_view>

namespace pharos {

enum class FaultKind : uint8_t {
  // Disks and files.
  kDiskSlow,
  kChangesNotStored,
  kRegistrationsUnread,
  kNodeIdUnknown,
  kNodeIdNotSaved,
  kReplicaNotSaved,
  kPeersNotSaved,
  kNotSaved,
  kMembersNotSaved,
  kZoneKeyNotSaved,
  kRegistrationDamaged,
  kTokensUnread,
  kOlderChangesUndone,
  kLogFile,
  kPidFile,
  // The process and its configuration.
  kFileLimit,
  kGrpcLimits,
  kCheckWaits,
  kReloadFailed,
  kRestartNeeded,
  kRestartFailed,
  kProtectionNotEnforced,
  kListenAddress,
  kCannotListen,
  kAdvertisedAddressLost,
  // A server that does not store its log.
  kLogNotWritten,
  kLogDamaged,
  kSuperseded,
  kSharedRaftId,
  kOutsideRaft,
  // The cluster.
  kDiskNearlyFull,
  kSnapshotNotWritten,
  kStateNearlyFull,
  kOtherServers,
  kChangesLost,
  kAgentsStayAway,
  kAgentTooOld,
  kWrongCluster,
  kMovesAtNextStart,
  kMovedToCluster,
  kMovedToWanCluster,
  kJoinedOtherCluster,
  kPeersFileIgnored,
  kAclsInherited,
  kAclSettingsDiffer,
  kAclsAllowByDefault,
  kAclsWithoutPeerGuard,
  kOtherWanCluster,
  kSharedDatacenterName,
  kAclReplication,
  kAclsRefused,
  kServiceTokenLapsed,
  // Gossip.
  kMissingFromGossip,
  kAddressUnreachable,
  kDuplicateName,
  kDuplicateId,
  kLanKeysDiffer,
  kWanKeysDiffer,
  kKeyringDamaged,
  kEncryptIgnored,
  // Credentials.
  kTokenExpires,
  kTokenInvalid,
  kReviewerTokenExpires,
  kReviewerTokenInvalid,
  kSigningKeysExpire,
  kSigningKeysInvalid,
  kCertificateExpires,
  kCertificateInvalid,
  kCertificateNotIssued,
  kCertificateUnverifiable,
  kNoServerCertificate,
  kTlsFilesUnread,
  // DNSSEC.
  kCannotSign,
  kKeysRefused,
  kKeysDisputed,
  kKeysNotRenewed,
  kKeysNotUpdated,
  kKeysNotCopied,
  kSigningClockDiffers,
  kSigningClockWrong,
  // DNS.
  kQueryLogOff,
  kRecursorUnavailable,
  kNewDnsAddress,
  kXdpUnused,
  kKernelCacheUnused,
  kKernelCacheClients,
  kKernelCacheAddresses,
  kUnknown,  // Of an agent of another version.
};

inline constexpr std::string_view kSubjectMark = "%s";

enum class FaultSeverity : uint8_t {
  kNotice,  // A warning that its source logs by itself.
  kWarning,
  kError,      // A warning that is logged as an error.
  kUnhealthy,  // `status` fails.
  kCritical,   // `doctor` also exits with status 2.
};

struct FaultAdvice {
  std::string_view name = "trouble";  // Of the finding of `doctor`. Monitoring relies on it.
  std::string_view impact = "The agent keeps running despite this fault.";
  // A shell command for the agent's machine, with {config} and {data_dir} for those paths. Empty:
  // it depends on the cause.
  std::string_view remedy = {};
};

struct FaultType {
  FaultKind kind;
  std::string_view code;       // Identifies the kind in /v1/agent/self, so it must never change.
  std::string_view component;  // For the log.
  FaultSeverity severity;
  std::string_view title;  // With %s for the subject.
  FaultAdvice advice = {};
};

// In the order of FaultKind.
std::span<const FaultType> FaultTypes();

constexpr bool StopsStoring(FaultKind kind) {
  return kind >= FaultKind::kLogNotWritten && kind <= FaultKind::kOutsideRaft;
}

constexpr bool IsAboutCredentials(FaultKind kind) {
  return kind >= FaultKind::kTokenExpires && kind <= FaultKind::kCertificateNotIssued;
}

}  // namespace pharos
