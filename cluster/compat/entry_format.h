// The bytes of a log entry, in the formats of all versions.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "base/octets.h"
#include "proto/log.pb.h"

namespace pharos::cluster {

// The octets of a log entry: its form and version, its length, the message, zeros up to a multiple
// of 8.
std::string EncodeEntry(const log::v1::Entry& entry);
// FailedPrecondition for an entry of a newer version of Pharos, DataLoss for what is none. Strings
// that are not UTF-8, which earlier versions wrote, are repaired or their command is emptied;
// `repaired` says whether that was needed.
absl::StatusOr<log::v1::Entry> DecodeEntry(Octets octets, bool* repaired = nullptr);

// False for a kind of command that a newer version has added.
bool IsKnown(const catalog::v1::Command& command);

// False if these bytes certainly contain no entry of log version 4.
bool MayContainNewEntry(std::string_view bytes);
// Rewrites an encoded entry for a client agent that reads the log up to `log_version`.
absl::Status RewriteEntryForOlder(std::string& bytes, uint32_t log_version);

}  // namespace pharos::cluster
