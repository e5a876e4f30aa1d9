// The records of one kind of item, stored in the target's keys. There they outlive the import's
// machine, return with a snapshot of the target, and are written in the same transaction as the
// keys that they describe.
//
// Each write appends one key with the changed records (proto/import.proto). Several imports may
// share a journal.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "cli/client/key_client.h"
#include "cli/import/import_item.h"

namespace pharos::agent {

// All that imports store. It is never copied, compared or pruned.
inline constexpr std::string_view kImportFolder = "_pharos-import/";

class ImportJournal {
 public:
  // An empty record removes the item's.
  using Updates = std::vector<std::pair<uint64_t, ImportRecord>>;
  using Records = absl::flat_hash_map<uint64_t, ImportRecord>;
  // The operations that Save adds to a transaction.
  static constexpr size_t kOperations = 3;

  // `folder` ends in a slash; if it is empty, the records are only kept in memory. Unless `writes`,
  // they are loaded but never saved.
  ImportJournal(const ApiClient& target, std::string folder, bool writes)
      : target_(target), folder_(std::move(folder)), writes_(writes && !folder_.empty()) {}

  // Reads the records if another import has written any, or the outcome of a Save is unknown.
  absl::Status Load();
  const Records& records() const { return records_; }
  // Null if there is none. Good until the next change.
  const ImportRecord* Find(uint64_t key) const;

  // Takes effect at once, and is stored by the next Save.
  void Set(uint64_t key, const ImportRecord& record);
  // Stores `updates` and runs `operations`, all or none. Errors are those of RunTransaction.
  absl::Status Save(const Updates& updates = {}, std::vector<KeyOperation> operations = {});
  // Replaces the entries by fewer ones, if there are many more than the records need.
  absl::Status Compact();

 private:
  void Apply(uint64_t key, const ImportRecord& record);
  absl::Status Append(std::span<const Updates::value_type> updates, uint64_t compacted_at,
                      std::vector<KeyOperation> operations);
  // Returns the entries' keys in order, and their index.
  absl::StatusOr<std::pair<std::vector<std::string>, uint64_t>> ReadEntries();

  const ApiClient& target_;
  const std::string folder_;
  const bool writes_;
  Records records_;
  Updates unsaved_;
  size_t entries_ = 0;
  // The key `last` names the newest entry. This is its value as we have read or written it.
  std::optional<std::string> last_;
};

}  // namespace pharos::agent
