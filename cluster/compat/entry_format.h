// The bytes of a log entry, in the formats of all versions.
#pragma once

#include <string>

#include "absl/status/statusor.h"
#include "base/octets.h"
#include "proto/log.pb.h"

namespace pharos::cluster {

// The octets of a log entry: its form and version, its length, the message, zeros up to a multiple
// of 8.
std::string EncodeEntry(const log::v1::Entry& entry);
// FailedPrecondition for an entry of a newer version of Pharos, DataLoss for what is none. Strings
// that are not UTF-8, which earlier versions wrote, are repaired or their command is emptied.
absl::StatusOr<log::v1::Entry> DecodeEntry(Octets octets);

// False for a kind of command that a newer version has added.
bool IsKnown(const catalog::v1::Command& command);

}  // namespace pharos::cluster
