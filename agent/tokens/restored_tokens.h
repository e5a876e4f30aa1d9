// What the restore of a snapshot does to the ACL tokens.
#pragma once

#include <cstddef>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "base/storage/blob.h"
#include "registry/acl/acl_state.h"

namespace pharos::agent {

// The response to a restore has these headers, with the numbers of RestoredTokens.
inline constexpr char kTokensReturnedHeader[] = "x-pharos-tokens-returned";
inline constexpr char kTokensEndedHeader[] = "x-pharos-tokens-ended";

// The anonymous token does not count.
struct RestoredTokens {
  size_t saved = 0;     // All that the snapshot has.
  size_t returned = 0;  // Not valid now, but after the restore.
  size_t ended = 0;     // Valid now, but not after the restore.
};

// Compares the tokens of `image` (cluster/raft/state/image_file.h) with `current`. The errors are
// those of ReadImageFile.
absl::StatusOr<RestoredTokens> CompareTokens(const ByteSource& image, const acl::State& current,
                                             absl::Time now);

}  // namespace pharos::agent
