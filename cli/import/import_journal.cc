#include "cli/import/import_journal.h"

#include <algorithm>
#include <map>

#include "absl/strings/str_format.h"
#include "base/check.h"
#include "base/random.h"
#include "base/status_macros.h"
#include "proto/import.pb.h"

namespace pharos::agent {
namespace {

constexpr size_t kRecordsPerEntry = 1000;  // At most 90 kB.

auto EntryAt(const ImportJournal::Updates& all, size_t at) {
  return std::span(all).subspan(at, std::min(kRecordsPerEntry, all.size() - at));
}

}  // namespace

const ImportRecord* ImportJournal::Find(uint64_t key) const {
  const auto found = records_.find(key);
  return found == records_.end() ? nullptr : &found->second;
}

void ImportJournal::Apply(uint64_t key, const ImportRecord& record) {
  if (record == ImportRecord()) {
    records_.erase(key);
  } else {
    records_[key] = record;
  }
}

void ImportJournal::Set(uint64_t key, const ImportRecord& record) {
  const ImportRecord* const before = Find(key);
  if (record == (before == nullptr ? ImportRecord() : *before)) return;
  Apply(key, record);
  if (writes_) unsaved_.emplace_back(key, record);
}

absl::Status ImportJournal::Load() {
  if (folder_.empty()) return absl::OkStatus();
  ASSIGN_OR_RETURN(const KeyList found, ReadKeys(target_, folder_ + "last", {{"consistent", ""}}));
  std::string last = found.entries.empty() ? "" : found.entries[0].value;
  if (last == last_) return absl::OkStatus();
  RETURN_IF_ERROR(ReadEntries().status());
  last_ = std::move(last);
  return absl::OkStatus();
}

absl::StatusOr<std::pair<std::vector<std::string>, uint64_t>> ImportJournal::ReadEntries() {
  ASSIGN_OR_RETURN(const KeyList found,
                   ReadKeys(target_, folder_ + "log/", {{"recurse", ""}, {"consistent", ""}}));
  // By index. A compaction's entries follow all that it has read.
  std::multimap<std::pair<uint64_t, bool>, const KeyEntry*> ordered;
  importer::v1::JournalEntry entry;
  for (const KeyEntry& key : found.entries) {
    if (!entry.ParseFromString(key.value)) {
      return absl::DataLossError(absl::StrFormat(
          "the key %s is damaged; if you delete it, its items become conflicts where they differ",
          key.key));
    }
    const bool is_compacted = entry.compacted_at() != 0;
    ordered.emplace(std::pair(is_compacted ? entry.compacted_at() : key.modify_index, is_compacted),
                    &key);
  }
  records_.clear();
  std::vector<std::string> keys;
  for (const auto& [order, key] : ordered) {
    keys.push_back(key->key);
    CHECK(entry.ParseFromString(key->value));
    for (const importer::v1::Record& each : entry.records()) {
      Apply(each.item(), {.digest = each.digest() == 0 ? each.version() : each.digest(),
                          .version = each.version(),
                          .pending_digest = each.pending_digest(),
                          .target_id = each.target_id(),
                          .source_index = each.source_index()});
    }
  }
  for (const auto& [key, record] : unsaved_) Apply(key, record);
  entries_ = keys.size();
  return std::pair(std::move(keys), found.index);
}

absl::Status ImportJournal::Append(std::span<const Updates::value_type> updates,
                                   uint64_t compacted_at, std::vector<KeyOperation> operations) {
  importer::v1::JournalEntry entry;
  entry.set_compacted_at(compacted_at);
  for (const auto& [key, record] : updates) {
    importer::v1::Record& added = *entry.add_records();
    added.set_item(key);
    if (record.digest != record.version) added.set_digest(record.digest);
    added.set_version(record.version);
    added.set_pending_digest(record.pending_digest);
    added.set_target_id(record.target_id);
    added.set_source_index(record.source_index);
  }
  std::string name = absl::StrFormat("%016x", SecureRandomU64());
  operations.push_back({"set", folder_ + "log/" + name, entry.SerializeAsString()});
  operations.push_back({"get-tree", folder_ + "last"});
  operations.push_back({"set", folder_ + "last", name});
  ASSIGN_OR_RETURN(const std::vector<KeyEntry> results, RunTransaction(target_, operations));
  // Only the read has a value. If another import has written, the next Load must not be skipped.
  const bool is_next = std::ranges::all_of(
      results, [this](const KeyEntry& each) { return each.value.empty() || each.value == last_; });
  last_ = is_next && last_ ? std::optional(std::move(name)) : std::nullopt;
  ++entries_;
  return absl::OkStatus();
}

absl::Status ImportJournal::Save(const Updates& updates, std::vector<KeyOperation> operations) {
  if (writes_ && !(unsaved_.empty() && updates.empty())) {
    for (size_t at = 0; unsaved_.size() > kBatchKeysMax && at < unsaved_.size();
         at += kRecordsPerEntry) {
      RETURN_IF_ERROR(Append(EntryAt(unsaved_, at), 0, {}));
    }
    if (unsaved_.size() > kBatchKeysMax) unsaved_ = {};
    Updates all = unsaved_;
    all.insert(all.end(), updates.begin(), updates.end());
    RETURN_IF_ERROR(Append(all, 0, std::move(operations)));
    unsaved_.clear();
  } else if (!operations.empty()) {
    RETURN_IF_ERROR(RunTransaction(target_, operations).status());
  }
  for (const auto& [key, record] : updates) Apply(key, record);
  return absl::OkStatus();
}

// A crash at any point leaves the same records: the new entries are complete before the first old
// one is deleted, and the oldest go first.
absl::Status ImportJournal::Compact() {
  // A first copy of small keys leaves one entry for each transaction, which is within this limit.
  constexpr size_t kEntriesMin = 100, kRecordsPerEntryMin = 32;
  if (!writes_ || entries_ <= kEntriesMin + records_.size() / kRecordsPerEntryMin) {
    return absl::OkStatus();
  }
  ASSIGN_OR_RETURN(const auto read, ReadEntries());
  const auto& [old_keys, index] = read;
  const Updates all(records_.begin(), records_.end());
  for (size_t at = 0; at < all.size(); at += kRecordsPerEntry) {
    RETURN_IF_ERROR(Append(EntryAt(all, at), index, {}));
  }
  std::vector<KeyOperation> deletions;
  for (const std::string& key : old_keys) {
    deletions.push_back({"delete", key});
    if (deletions.size() < kBatchKeysMax && &key != &old_keys.back()) continue;
    RETURN_IF_ERROR(RunTransaction(target_, deletions).status());
    entries_ -= std::exchange(deletions, {}).size();
  }
  return absl::OkStatus();
}

}  // namespace pharos::agent
