// The items that `pharos import` copies, and the rule that decides what happens to one. No I/O.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

namespace pharos::agent {

// Never 0, and the same in every version, as it is stored.
uint64_t ImportDigest(std::string_view bytes);

// A key, node, token and so on, as one cluster has it.
struct ImportItem {
  std::string content = {};       // Without what differs between clusters, such as indexes.
  std::string name = {};          // Only where each cluster assigns its own IDs.
  uint64_t digest = 0;            // Of the content.
  uint64_t version = 0;           // Changes when the item is written; never 0.
  uint64_t index = 0;             // Its ModifyIndex; 0 for a node.
  const char* skip = nullptr;     // Why it is neither copied nor changed; null if it may be.
  const char* problem = nullptr;  // Why writing it must fail.
  bool is_lost = false;           // With `skip`: it is lasting data, unlike a lock.
  // The copy of a node that runs an agent. It follows the agent, and is restored if it is removed.
  bool is_mirror = false;
  bool may_be_held =
      false;  // A key that a session holds, or the one that lists a semaphore's holders.
  bool is_default = false;  // Nobody has written it, so it may be replaced.
};
using ImportItems = std::map<std::string, ImportItem, std::less<>>;  // By ID.

// What the import remembers of an item that it has written, or has found to be the same.
struct ImportRecord {
  uint64_t digest = 0;   // Of the source's item.
  uint64_t version = 0;  // Of the target's item then; 0: it has not been created yet.
  // Set before a write that is not atomic with the record's, in case the import dies in between.
  uint64_t pending_digest = 0;
  std::string target_id = {};  // Only where each cluster assigns its own IDs.
  uint64_t source_index = 0;   // The ModifyIndex of the source's item.

  bool operator==(const ImportRecord&) const = default;
};

// An item on both sides.
struct ImportPair {
  std::string id;         // In the source. It may be empty if the source has no such item.
  std::string target_id;  // Empty if the target would assign one.
  uint64_t record_key = 0;
  const ImportItem* wanted = nullptr;    // Null: the source does not have it.
  const ImportItem* existing = nullptr;  // Null: the target does not have it.
};

enum class ImportAction : uint8_t { kSame, kSkip, kOnlyInTarget, kWrite, kDelete, kConflict };

// `record` may be null. `may_be_half_written`: see ImportKind.
ImportAction DecideImport(const ImportPair& pair, const ImportRecord* record,
                          bool may_be_half_written);

// Whether deleting that many of the items that an import maintains needs confirmation.
bool IsMassDeletion(size_t deleted, size_t maintained);

}  // namespace pharos::agent
