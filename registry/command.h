// Every rule of what may be written to the catalog, in one place. Every proposal passes
// PrepareCommand, so that a bad request is refused with words for its author; Catalog::Apply calls
// ValidateCommand again, so that a bad log entry cannot harm.
#pragma once

#include <cstddef>

#include "absl/status/status.h"
#include "proto/catalog.pb.h"
#include "registry/records/types.h"

namespace pharos::registry {

// The limit for names, IDs and addresses; for a tag; and for the number of tags.
inline constexpr size_t kNameBytesMax = 512;
inline constexpr size_t kTagBytesMax = size_t{64} * 1024;
inline constexpr int kTagsMax = 1024;
// The limit for a check's output, notes and definition.
inline constexpr size_t kTextOctetsMax = size_t{64} * 1024;

// OK, or InvalidArgument that says which field was given what, and what was expected.
absl::Status ValidateCommand(const catalog::v1::Command& command);

// Repairs free text that is not UTF-8, refuses identifiers that are not (registry/message_text.h),
// and validates the result. A command that passes can be read back from the log.
absl::Status PrepareCommand(catalog::v1::Command& command);

catalog::v1::HealthStatus StatusOf(Health health);

// Removes the service or the check with that ID; with neither, the whole node.
catalog::v1::Command DeregisterOf(const std::string& node, const std::string& service_id,
                                  const std::string& check_id);

}  // namespace pharos::registry
