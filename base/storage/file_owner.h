// Who the files of a data directory belong to when root has written some of them.
#pragma once

#include <string>

#include "absl/status/status.h"

namespace pharos {

// Gives what belongs to root in `directory`, at any depth, to the owner of `directory`, whose
// service could not read it else. For processes of root; others change nothing. Neither symbolic
// links nor files that have several names are touched, as the owner may have put them there.
absl::Status GiveToOwnerOf(const std::string& directory);

// The same for one file, if it is anywhere in the data directory of an agent.
absl::Status GiveToDataOwner(const std::string& path);

}  // namespace pharos
