// How one kind of data is read and written. Both clusters are reached through Consul's HTTP API, so
// either may be Consul or Pharos.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "base/status_macros.h"
#include "cli/client/key_client.h"
#include "cli/import/import_item.h"

namespace pharos::agent {

// Between the rounds of an import.
inline constexpr absl::Duration kImportInterval = absl::Milliseconds(500);
// How long -verify waits for another import to copy what differs.
inline constexpr absl::Duration kVerifyPatience = absl::Seconds(10);

// What all kinds share. It outlives them.
struct ImportContext {
  const ApiClient &source, &target;
  bool follows = false;  // The source is read again and again: with -follow, and with -verify.
  std::string key_prefix = {};
  std::vector<std::string> excluded_prefixes = {};
  bool takes_agent_nodes = false, takes_external_nodes = true;
  bool copies_servers = false;  // With those nodes, the service `consul`.
  uint64_t key_index = 0;       // Of the source's last change to any key, before this round reads.
  // From the source's ID of a policy, role or auth method to the ID of its copy.
  std::map<std::string, std::string> copies = {};
  // Auth methods for which the target has binding rules of its own.
  std::set<std::string> owners_in_use = {};
  // Those of -only's kinds that -follow no longer copies.
  std::set<std::string> stopped_groups = {};
  // For a dry run; absent if unknown.
  std::optional<uint64_t> value_bytes_max = {};
  bool is_target_pharos = false;
};

using ImportIds = std::set<std::string>;

// Adds the ID of each item that is new, changed or gone. `before` is a range of ImportItems.
void AddDifferences(const auto& before, const ImportItems& after, ImportIds& changed) {
  auto old = before.begin();
  for (const auto& [id, item] : after) {
    for (; old != before.end() && old->first < id; ++old) changed.insert(old->first);
    const bool is_known = old != before.end() && old->first == id;
    if (!is_known || old->second.digest != item.digest || old->second.skip != item.skip) {
      changed.insert(id);
    }
    if (is_known) ++old;
  }
  for (; old != before.end(); ++old) changed.insert(old->first);
}

class ImportKind {
 public:
  struct Traits {
    std::string noun, plural;
    bool has_own_ids = false;      // Each cluster assigns its own.
    bool is_linked_to = false;     // It belongs in ImportContext::copies.
    bool is_acl = false;           // What only the target has is never pruned.
    bool is_read_in_full = false;  // A change to one item makes all be compared.
    // The target may refuse an item with InvalidArgument until others have been written.
    bool has_dependencies = false;
  };

  explicit ImportKind(Traits traits) : traits_(std::move(traits)) {}
  virtual ~ImportKind() = default;
  ImportKind(const ImportKind&) = delete;
  ImportKind& operator=(const ImportKind&) = delete;

  const Traits& traits() const { return traits_; }
  // As of the last ReadSource.
  virtual const ImportItems& source() const = 0;

  // Brings source() up to date, and adds the IDs that need a look. It can be repeated after an
  // error. If is_read_in_full, any ID stands for all.
  virtual absl::Status ReadSource(ImportIds& changed) = 0;
  // At least the items with these IDs, or all for null.
  virtual absl::StatusOr<ImportItems> ReadTarget(const ImportIds* ids) = 0;
  // The target's item as it is now; nullopt if there is none.
  virtual absl::StatusOr<std::optional<ImportItem>> ReadOne(const std::string& target_id) = 0;

  // The source's item as the target should have it, after ReadTarget; nullopt if that is the same.
  virtual std::optional<ImportItem> Translate(const ImportItem&) const { return std::nullopt; }
  // The translated item under another name; nullopt if names need not be unique.
  virtual std::optional<ImportItem> Rename(const ImportItem&, const std::string& /*name*/) const {
    return std::nullopt;
  }
  // Whether pair.existing may be what an interrupted Write has left, and writing it removes
  // nothing.
  virtual bool MayBeHalfWritten(const ImportPair&) const { return false; }
  // The ID of the item whose deletion also deletes this one; empty if there is none.
  virtual std::string OwnerOf(const ImportItem&) const { return ""; }
  // The IDs of the locks that both clusters have granted.
  virtual absl::StatusOr<ImportIds> FindSharedLocks() { return ImportIds(); }
  // For a dry run: why the target would refuse to write pair.wanted.
  virtual absl::Status Check(const ImportPair& pair) const = 0;

  // The change as a check-and-set in a transaction; nullopt if it does not fit into one.
  virtual std::optional<KeyOperation> AsOperation(const ImportPair&) const { return std::nullopt; }
  // Writes or deletes the item. Sets the version and ID of whatever it has written, also after an
  // error. Aborted if the target's item has changed.
  virtual absl::Status Write(const ImportPair& pair, ImportRecord& record) = 0;

 protected:
  // ReadOne for each.
  absl::StatusOr<ImportItems> ReadEach(const ImportIds& ids) {
    ImportItems items;
    for (const std::string& id : ids) {
      ASSIGN_OR_RETURN(std::optional<ImportItem> item, ReadOne(id));
      if (item) items.emplace(id, *std::move(item));
    }
    return items;
  }

 private:
  const Traits traits_;
};

using ImportKinds = std::vector<std::unique_ptr<ImportKind>>;

// In the order in which they must be written.
void AddAclKinds(const ImportContext& context, ImportKinds& kinds);
void AddNodeKind(const ImportContext& context, ImportKinds& kinds);
void AddQueryKind(const ImportContext& context, ImportKinds& kinds);
void AddEntryKind(const ImportContext& context, ImportKinds& kinds);
void AddKeyKind(const ImportContext& context, ImportKinds& kinds);

}  // namespace pharos::agent
