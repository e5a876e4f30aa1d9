// For a server that has committed changes which the leader lacks, because the disks of the others
// were restored from older backups. It is about to take the leader's state.
#pragma once

#include <string>

#include "base/storage/blob.h"

namespace pharos::cluster {

// Saves the server's image as a file that `snapshot restore` accepts, and reports the fault. It
// waits for the disk.
void SaveLostChanges(const ByteSource& image, const std::string& data_dir);

}  // namespace pharos::cluster
