// The file that a pool's keys are kept in: a JSON list of them in base64, the primary one first, as
// Serf and Consul write it.
#pragma once

#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/storage/data_file.h"
#include "base/storage/store_later.h"
#include "cluster/gossip/wire/keyring.h"

namespace pharos::gossip {

std::optional<Keyring> ParseKeyring(std::string_view text);

// `pool` is "local" or "remote".
DataFile KeyringFile(const std::string& data_dir, const std::string& pool);

struct LoadedKeyring {
  Keyring keyring;
  bool kept = false;  // It is from the file.
  // The file has others, or another primary one; only it counts.
  bool passes_over_configured = false;
};

// The keys of the file; without one, `configured` (base64; may be empty) alone. Once the file is
// there it alone counts, so that no key comes back that was removed: so it is not for here to
// write it, but for who has found that the key fits. The error names the file and what is wrong,
// and shows no key.
absl::StatusOr<LoadedKeyring> LoadKeyring(const DataFile& file, const std::string& configured);

// Replaces the file, for its owner's eyes only.
void SaveKeyring(const DataFile& file, const Keyring& keyring, StoredDone done = nullptr);

// Keyring::removed, a line for each. It is a file of its own, as the keyring file is Consul's.
DataFile RemovedKeysFile(const std::string& data_dir, const std::string& pool);
void LoadRemovedKeys(const DataFile& file, Keyring& keyring);
void SaveRemovedKeys(const DataFile& file, const Keyring& keyring);

}  // namespace pharos::gossip
