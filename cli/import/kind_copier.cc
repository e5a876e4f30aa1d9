#include "cli/import/kind_copier.h"

#include <algorithm>
#include <map>
#include <optional>
#include <utility>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "base/status_macros.h"

namespace pharos::agent {
namespace {

constexpr uint64_t kPartialWriteDigest = 1;  // It matches no item.
constexpr char kSharedLock[] = "the lock is held in both clusters";

const ImportItem* FindItem(const ImportItems& items, const std::string& id) {
  const auto found = items.find(id);
  return found == items.end() ? nullptr : &found->second;
}

bool HasProblem(const ImportPair& pair) {
  return pair.wanted != nullptr && pair.wanted->problem != nullptr;
}

// For when the target has pair.wanted, with this version.
ImportRecord RecordOf(const ImportPair& pair, uint64_t version, const ImportKind::Traits& traits) {
  return {.digest = pair.wanted->digest,
          .version = version,
          .target_id = traits.has_own_ids ? pair.target_id : "",
          .source_index = pair.wanted->index};
}

const char* WhyConflict(const ImportPair& pair, const ImportRecord* record) {
  if (pair.existing == nullptr) return "it was deleted in the target";
  if (record == nullptr) return "the target has a different one, which was not imported from here";
  if (pair.wanted == nullptr) return "it was deleted in the source, but changed in the target";
  return "it was changed in the target";
}

// The copies of agents' nodes hold no data, and all go as the nodes move.
bool HoldsData(const ImportItem* item) {
  return item != nullptr && !item->is_mirror && item->skip == nullptr;
}

std::string GroupOf(const ImportKind::Traits& traits) {
  if (traits.is_acl) return "acl";
  return traits.plural == "nodes" ? "services" : traits.plural;
}

}  // namespace

KindCopier::KindCopier(std::unique_ptr<ImportKind> kind, const std::string& folder,
                       ImportContext& context, const CopyOptions& options, const Streams& streams)
    : kind_(std::move(kind)),
      traits_(kind_->traits()),
      group_(GroupOf(traits_)),
      context_(context),
      options_(options),
      streams_(streams),
      journal_(
          context.target,
          folder.empty() ? "" : folder + absl::StrReplaceAll(traits_.plural, {{" ", "-"}}) + "/",
          options.mode == CopyOptions::Mode::kCopy) {}

// Reading ----------------------------------------------------------------------------------------

bool KindCopier::IsStopped() const {
  const bool has_mirrors = group_ == "services" && context_.takes_agent_nodes;
  return context_.stopped_groups.contains(has_mirrors ? "agents" : group_);
}

absl::StatusOr<bool> KindCopier::Read() {
  const auto in = [this](const char* side, const absl::Status& status) {
    return absl::UnavailableError(absl::StrFormat(
        "cannot read the %s of the %s: %s", traits_.plural, side, std::string(status.message())));
  };
  has_work_ = false;
  if (const absl::Status read = kind_->ReadSource(changed_); !read.ok()) return in("source", read);
  // The source of a stopped kind is still read, for its locks.
  if (IsStopped()) {
    changed_.clear();
    return false;
  }
  if (options_.mode == CopyOptions::Mode::kVerify && !is_first_) {
    if (!traits_.is_read_in_full) changed_.clear();
    for (const auto& [id, difference] : differences_) changed_.insert(id);
  }
  if (MonotonicTime::Now() >= next_retry_) changed_.merge(failed_);
  if (!is_first_ && changed_.empty()) return false;
  absl::StatusOr<ImportItems> target = kind_->ReadTarget(is_first_ ? nullptr : &changed_);
  if (!target.ok()) return in("target", target.status());
  if (const absl::Status loaded = journal_.Load(); !loaded.ok()) return in("target", loaded);
  target_ = *std::move(target);
  has_work_ = true;
  if (traits_.has_own_ids) FindOwnersInUse();
  return true;
}

void KindCopier::ForEachPair(const std::function<void(ImportPair)>& visit) const {
  if (traits_.has_own_ids) return ForEachPairByName(visit);
  const ImportItems& source = kind_->source();
  const auto visit_id = [&](const std::string& id) {
    visit({id, id, ImportDigest(id), FindItem(source, id), FindItem(target_, id)});
  };
  if (!is_first_ && !traits_.is_read_in_full) {
    std::ranges::for_each(changed_, visit_id);
    return;
  }
  for (const auto& [id, item] : target_) {
    if (!source.contains(id)) visit_id(id);
  }
  for (const auto& [id, item] : source) visit_id(id);
}

// An item is paired with its recorded copy, so that it may be renamed, or else by name.
void KindCopier::ForEachPairByName(const std::function<void(ImportPair)>& visit) const {
  std::map<std::string, uint64_t> copies;  // The keys of records, by the target's ID.
  for (const auto& [key, record] : journal_.records()) {
    if (target_.contains(record.target_id)) copies.emplace(record.target_id, key);
  }
  std::multimap<std::string, std::string> others;  // The target's IDs, by name.
  for (const auto& [id, item] : target_) {
    if (!copies.contains(id)) others.emplace(item.name, id);
  }
  std::vector<ImportPair> pairs;
  for (const auto& [id, item] : kind_->source()) {
    ImportPair& pair = pairs.emplace_back(ImportPair{id, "", ImportDigest(id), &item});
    const ImportRecord* const record = journal_.Find(pair.record_key);
    if (record != nullptr && copies.erase(record->target_id) > 0) {
      pair.target_id = record->target_id;
    } else if (const auto named = others.extract(item.name)) {
      pair.target_id = named.mapped();
    }
    pair.existing = FindItem(target_, pair.target_id);
  }
  for (const auto& [id, key] : copies) visit({"", id, key, nullptr, FindItem(target_, id)});
  for (const auto& [name, id] : others) visit({"", id, 0, nullptr, FindItem(target_, id)});
  std::ranges::for_each(pairs, visit);
}

void KindCopier::FindOwnersInUse() {
  ForEachPair([this](const ImportPair& pair) {
    const ImportRecord* const record = journal_.Find(pair.record_key);
    if (pair.existing == nullptr ||
        (record != nullptr && record->version == pair.existing->version))
      return;
    if (std::string owner = kind_->OwnerOf(*pair.existing); !owner.empty())
      context_.owners_in_use.insert(std::move(owner));
  });
}

ImportAction KindCopier::Decide(const ImportPair& pair) const {
  const ImportRecord* const record = journal_.Find(pair.record_key);
  const bool is_pending = record != nullptr && record->pending_digest != 0;
  ImportAction action = DecideImport(pair, record, is_pending && kind_->MayBeHalfWritten(pair));
  if (action == ImportAction::kDelete && traits_.is_linked_to &&
      context_.owners_in_use.contains(pair.target_id)) {
    action = ImportAction::kConflict;
  }
  if (action == ImportAction::kOnlyInTarget && is_first_ && options_.prunes && !traits_.is_acl) {
    return ImportAction::kDelete;
  }
  if (action != ImportAction::kConflict || !options_.overwrites) return action;
  return pair.wanted == nullptr ? ImportAction::kDelete : ImportAction::kWrite;
}

KindCopier::Objection KindCopier::FindObjection() const {
  if (!has_work_) return {};
  size_t deleted = 0, absent = 0;
  std::string why;
  ForEachPair([&](const ImportPair& pair) {
    const ImportAction action = Decide(pair);
    if (action == ImportAction::kDelete && HoldsData(pair.existing)) ++deleted;
    if (pair.wanted == nullptr) return;
    if (pair.existing == nullptr && HoldsData(pair.wanted)) ++absent;
    // The index of the whole source rises again with its first write after a restore.
    const ImportRecord* const record = journal_.Find(pair.record_key);
    if (action == ImportAction::kWrite && record != nullptr &&
        pair.wanted->index < record->source_index) {
      why = absl::StrFormat(
          "the index of the source's %s has fallen from %d to %d, so the source was restored from "
          "a snapshot",
          Describe(pair), record->source_index, pair.wanted->index);
    }
  });
  if (!why.empty()) return {.why = why, .shows_restore = true};
  if (!IsMassDeletion(deleted, deleted)) return {};
  size_t maintained = deleted;
  for (const auto& [id, item] : kind_->source()) maintained += HoldsData(&item) ? 1 : 0;
  maintained -= absent;
  if (!IsMassDeletion(deleted, maintained)) return {};
  return {.why = absl::StrFormat(
              "%d of %d %s would be deleted from the target, as the source does not have them",
              deleted, maintained, traits_.plural)};
}

bool KindCopier::MayUndoChanges() const {
  if (!has_work_) return false;
  // ACL objects can be compared only once those that they link to have been written.
  bool changes = traits_.is_acl;
  ForEachPair([&](const ImportPair& pair) {
    const ImportAction action = Decide(pair);
    changes = changes || ((action == ImportAction::kWrite || action == ImportAction::kDelete) &&
                          (HoldsData(pair.wanted) || HoldsData(pair.existing)));
  });
  return changes;
}

// Planning ---------------------------------------------------------------------------------------

absl::Status KindCopier::Write() {
  if (!has_work_ || IsStopped()) return absl::OkStatus();
  const bool verifies = options_.mode == CopyOptions::Mode::kVerify;
  if (!verifies) counts_ = {};
  earlier_differences_ = std::exchange(differences_, {});
  changes_.clear();
  translated_.clear();
  ForEachPair([this](ImportPair pair) { Plan(std::move(pair)); });
  if (traits_.is_read_in_full || (is_first_ && options_.has_whole_scope)) ForgetVanishedItems();
  // Deletions and renames free the names that new items may need.
  if (traits_.has_own_ids) {
    std::stable_partition(changes_.begin(), changes_.end(),
                          [](const ImportPair& pair) { return pair.existing != nullptr; });
  }
  const bool has_moved_aside =
      options_.mode == CopyOptions::Mode::kCopy && MoveAsideBlockedRenames();
  RETURN_IF_ERROR(WriteInPasses());
  RETURN_IF_ERROR(journal_.Save());
  RETURN_IF_ERROR(journal_.Compact());
  if (!verifies) PrintCounts();
  is_first_ = false;
  changed_.clear();
  if (counts_.failed + counts_.conflicts > 0)
    next_retry_ = MonotonicTime::Now() + kImportRetryInterval;
  std::vector<ImportPair>().swap(changes_);
  target_.clear();
  if (!has_moved_aside || !failed_.empty()) return absl::OkStatus();
  changed_.insert("");
  // Without reading the source again, which the import has not judged.
  ASSIGN_OR_RETURN(target_, kind_->ReadTarget(nullptr));
  return Write();
}

void KindCopier::Plan(ImportPair pair) {
  failed_.erase(pair.id);
  const auto is_mirror = [](const ImportItem* item) { return item == nullptr || item->is_mirror; };
  if (context_.stopped_groups.contains(group_) &&
      !(is_mirror(pair.wanted) && is_mirror(pair.existing))) {
    return;
  }
  if (pair.wanted != nullptr) {
    if (std::optional<ImportItem> item = kind_->Translate(*pair.wanted)) {
      pair.wanted = &translated_.emplace_back(*std::move(item));
    }
  }
  const ImportAction action = Decide(pair);
  const ImportRecord* const record = journal_.Find(pair.record_key);
  if (traits_.is_linked_to) {
    // Tokens must not get the rights of an unrelated policy that has the same name.
    const bool is_copy = pair.wanted != nullptr && pair.existing != nullptr && record != nullptr &&
                         record->version != 0 &&
                         (!traits_.has_own_ids || record->target_id == pair.target_id);
    context_.copies.erase(pair.id);
    if (is_copy) context_.copies[pair.id] = pair.target_id;
  }
  if (action == ImportAction::kSame) {
    Remember(pair, pair.wanted == nullptr ? ImportRecord()
                                          : RecordOf(pair, pair.existing->version, traits_));
  }
  if (options_.mode == CopyOptions::Mode::kVerify) return Verify(pair, action);
  switch (action) {
    case ImportAction::kSame:
      return;
    case ImportAction::kSkip:
      if (pair.wanted != nullptr) ReportSkip(pair);
      return;
    case ImportAction::kOnlyInTarget:
      // The target needs its own tokens and policies, but this may be one that was revoked.
      if (is_first_ && traits_.is_acl)
        Note(streams_.out, "Only in the target, and kept: " + Describe(pair));
      return;
    case ImportAction::kConflict:
      return ReportConflict(pair, WhyConflict(pair, record));
    case ImportAction::kWrite:
    case ImportAction::kDelete:
      changes_.push_back(std::move(pair));
  }
}

void KindCopier::Verify(const ImportPair& pair, ImportAction action) {
  const std::string& id = pair.id.empty() ? pair.target_id : pair.id;
  const auto earlier = earlier_differences_.find(id);
  if (!is_first_ && earlier == earlier_differences_.end()) return;
  std::string difference;
  if (action == ImportAction::kSkip) {
    if (pair.wanted == nullptr) return;
    if (!pair.wanted->is_lost) return ReportSkip(pair);
    difference = absl::StrCat("it cannot be copied, as ", pair.wanted->skip);
  } else if (action == ImportAction::kOnlyInTarget && traits_.is_acl) {
    return Note(streams_.out, "Only in the target, and not compared: " + Describe(pair));
  } else if ((pair.wanted == nullptr) != (pair.existing == nullptr)) {
    difference = pair.wanted == nullptr ? "only the target has it" : "only the source has it";
  } else if (pair.wanted != nullptr && pair.wanted->digest != pair.existing->digest) {
    difference = "the clusters have different ones";
  }
  const ImportRecord* const found = journal_.Find(pair.record_key);
  const ImportRecord record = found == nullptr ? ImportRecord() : *found;
  // An item that changes all the time is never equal. It is in step if an import has meanwhile
  // written the target's version of it.
  const bool is_in_step = !is_first_ && action == ImportAction::kWrite && record.version != 0 &&
                          record.digest != earlier->second.record.digest &&
                          record.digest != kPartialWriteDigest && pair.existing != nullptr &&
                          record.version == pair.existing->version;
  if (difference.empty() || is_in_step) {
    ++counts_.same;
  } else {
    differences_[id] = {"Difference in " + Describe(pair) + ": " + difference,
                        is_first_ ? record : earlier->second.record};
  }
}

void KindCopier::PrintDifferences() {
  for (const auto& [id, difference] : differences_) streams_.out << difference.line << "\n";
  for (const std::string& id : shared_locks_) {
    streams_.out << "Difference in " << Describe({.id = id, .target_id = id}) << ": " << kSharedLock
                 << "\n";
  }
  counts_.different = differences_.size() + shared_locks_.size();
  PrintCounts();
}

void KindCopier::Remember(const ImportPair& pair, const ImportRecord& record) {
  if (pair.record_key != 0) journal_.Set(pair.record_key, record);
  if (traits_.is_linked_to && record.version != 0 && pair.wanted != nullptr) {
    context_.copies[pair.id] = record.target_id.empty() ? pair.id : record.target_id;
  }
}

// A name that the source has given to another item is not free until its holder is renamed, and two
// items may have swapped names. So such an item gets a temporary name, and a second pass follows.
bool KindCopier::MoveAsideBlockedRenames() {
  std::set<std::string> old_names;
  const auto is_renamed = [](const ImportPair& pair) {
    return pair.wanted != nullptr && pair.existing != nullptr &&
           pair.wanted->name != pair.existing->name;
  };
  for (const ImportPair& pair : changes_) {
    if (is_renamed(pair)) old_names.insert(pair.existing->name);
  }
  bool has_moved = false;
  for (ImportPair& pair : changes_) {
    if (!is_renamed(pair) || !old_names.contains(pair.wanted->name)) continue;
    std::optional<ImportItem> moved = kind_->Rename(*pair.wanted, "import-" + pair.id);
    if (!moved) continue;
    pair.wanted = &translated_.emplace_back(*std::move(moved));
    has_moved = true;
  }
  return has_moved;
}

// Those that neither side has any more.
void KindCopier::ForgetVanishedItems() {
  absl::flat_hash_set<uint64_t> present;
  ForEachPair([&present](const ImportPair& pair) { present.insert(pair.record_key); });
  std::vector<uint64_t> vanished;
  for (const auto& [key, record] : journal_.records()) {
    if (!present.contains(key)) vanished.push_back(key);
  }
  for (const uint64_t key : vanished) journal_.Set(key, {});
}

// Writing ----------------------------------------------------------------------------------------

// Items that depend on each other are tried again for as long as that helps. One pass may complete
// none, and yet prepare the next.
absl::Status KindCopier::WriteInPasses() {
  for (int idle_passes = 0; !changes_.empty();) {
    postponed_.clear();
    may_postpone_ = traits_.has_dependencies && idle_passes < 2;
    RETURN_IF_ERROR(WriteChanges());
    idle_passes = postponed_.size() < changes_.size() ? 0 : idle_passes + 1;
    changes_.swap(postponed_);
  }
  postponed_ = std::vector<ImportPair>();
  return absl::OkStatus();
}

void KindCopier::Postpone(ImportPair pair, std::optional<uint64_t> written_version) {
  if (written_version && pair.existing != nullptr) {
    ImportItem& existing = translated_.emplace_back(*pair.existing);
    existing.version = *written_version;
    pair.existing = &existing;
  }
  postponed_.push_back(std::move(pair));
}

absl::Status KindCopier::WriteChanges() {
  for (std::span<const ImportPair> rest = changes_; !rest.empty(); rest = rest.subspan(1)) {
    const ImportPair& pair = rest[0];
    if (HasProblem(pair)) {
      RETURN_IF_ERROR(Report(pair, absl::FailedPreconditionError(pair.wanted->problem)));
    } else if (options_.mode == CopyOptions::Mode::kDryRun) {
      const absl::Status checked = pair.wanted == nullptr ? absl::OkStatus() : kind_->Check(pair);
      if (checked.ok() && pair.wanted != nullptr && traits_.is_linked_to)
        Remember(pair, RecordOf(pair, 1, traits_));
      RETURN_IF_ERROR(Report(pair, checked));
    } else {
      ASSIGN_OR_RETURN(const size_t count, WriteTogether(rest));
      if (count == 0) RETURN_IF_ERROR(WriteAlone(pair));
      if (count > 1) rest = rest.subspan(count - 1);
    }
  }
  return absl::OkStatus();
}

absl::StatusOr<size_t> KindCopier::WriteTogether(std::span<const ImportPair> pairs) {
  std::vector<KeyOperation> operations;
  ImportJournal::Updates updates;
  size_t bytes = 0;
  for (const ImportPair& pair :
       pairs.first(std::min(pairs.size(), kBatchKeysMax - ImportJournal::kOperations))) {
    std::optional<KeyOperation> operation = kind_->AsOperation(pair);
    if (!operation || HasProblem(pair)) break;
    bytes += operation->key.size() + operation->value.size();
    if (bytes > kBatchBytesMax && !operations.empty()) break;
    operations.push_back(*std::move(operation));
    updates.emplace_back(pair.record_key, pair.wanted == nullptr
                                              ? ImportRecord()
                                              : RecordOf(pair, pair.wanted->version, traits_));
  }
  pairs = pairs.first(operations.size());
  if (pairs.empty()) return 0;
  absl::Status saved = journal_.Save(updates, std::move(operations));
  if (saved.ok()) {
    for (const ImportPair& pair : pairs) RETURN_IF_ERROR(Report(pair, saved));
    return pairs.size();
  }
  // After any other error, the transaction may have been applied.
  if (!absl::IsAborted(saved) && !absl::IsOutOfRange(saved)) return saved;
  if (pairs.size() == 1) return 0;
  for (const ImportPair& pair : pairs) {
    ASSIGN_OR_RETURN(const size_t count, WriteTogether({&pair, 1}));
    if (count == 0) RETURN_IF_ERROR(WriteAlone(pair));
  }
  return pairs.size();
}

// Most of Consul's API has no check-and-set, so the item is also read again just before.
absl::Status KindCopier::WriteAlone(const ImportPair& pair) {
  if (!pair.target_id.empty()) {
    ASSIGN_OR_RETURN(const std::optional<ImportItem> now, kind_->ReadOne(pair.target_id));
    if (!now && pair.wanted == nullptr) {  // As a binding rule, which goes with its auth method.
      Remember(pair, {});
      return Report(pair, absl::OkStatus());
    }
    if (now && pair.wanted != nullptr &&
        now->digest == pair.wanted->digest) {  // By another import.
      Remember(pair, RecordOf(pair, now->version, traits_));
      return absl::OkStatus();
    }
    const uint64_t planned = pair.existing == nullptr ? 0 : pair.existing->version;
    if ((now ? now->version : 0) != planned || (now && now->skip != nullptr))
      return ReportRace(pair);
  }
  const ImportRecord* const before = journal_.Find(pair.record_key);
  ImportRecord record = before == nullptr ? ImportRecord() : *before;
  if (pair.wanted != nullptr) {
    record.pending_digest = pair.wanted->digest;
    if (pair.existing == nullptr) record.version = 0;
    journal_.Set(pair.record_key, record);
  }
  RETURN_IF_ERROR(journal_.Save());
  const uint64_t version = record.version;
  const absl::Status written = kind_->Write(pair, record);
  if (written.ok()) {
    record.digest = pair.wanted == nullptr ? 0 : pair.wanted->digest;
    record.pending_digest = 0;
    record.source_index = pair.wanted == nullptr ? 0 : pair.wanted->index;
  } else if (record.version != version) {
    record.digest = kPartialWriteDigest;
  }
  const bool is_gone =
      pair.wanted == nullptr ? written.ok() : record.version == 0 && record.pending_digest == 0;
  Remember(pair, is_gone ? ImportRecord() : record);
  if (may_postpone_ && absl::IsInvalidArgument(written)) {
    Postpone(pair, record.version == version ? std::nullopt : std::optional(record.version));
    return absl::OkStatus();
  }
  return absl::IsAborted(written) ? ReportRace(pair) : Report(pair, written);
}

// Reporting --------------------------------------------------------------------------------------

absl::Status KindCopier::Report(const ImportPair& pair, const absl::Status& outcome) {
  constexpr size_t kProgressStep = 10'000;
  if (absl::IsUnavailable(outcome)) return outcome;
  const bool is_dry = options_.mode == CopyOptions::Mode::kDryRun;
  if (!outcome.ok()) {
    ++counts_.failed;
    failed_.insert(pair.id);
    // The outdated copy of a policy or role may lack a denial, so nothing that links to it is
    // written.
    if (traits_.is_linked_to && traits_.has_own_ids) context_.copies.erase(pair.id);
    Note(streams_.err,
         absl::StrFormat("%s %s: %s", is_dry ? "Cannot copy" : "Failed to copy", Describe(pair),
                         std::string(outcome.message())),
         true);
    return absl::OkStatus();
  }
  ++(pair.wanted == nullptr     ? counts_.deleted
     : pair.existing == nullptr ? counts_.created
                                : counts_.updated);
  const size_t done = counts_.deleted + counts_.created + counts_.updated;
  if (is_dry && pair.existing != nullptr) {
    streams_.out << "Would " << (pair.wanted == nullptr ? "delete " : "replace ") << Describe(pair)
                 << "\n";
  } else if (is_first_ && (options_.overwrites || options_.prunes) && pair.existing != nullptr) {
    Note(streams_.out, (pair.wanted == nullptr ? "Deleted " : "Replaced ") + Describe(pair));
  }
  if (!is_dry && done % kProgressStep == 0) {
    streams_.out << absl::StrFormat("%s: %d of %d\n", traits_.plural, done, changes_.size())
                 << std::flush;
  }
  return absl::OkStatus();
}

absl::Status KindCopier::ReportRace(const ImportPair& pair) {
  failed_.insert(pair.id);  // The next attempt finds out whether another import has done it.
  ReportConflict(pair, "it was changed in the target during the import");
  return absl::OkStatus();
}

absl::Status KindCopier::ReportSharedLocks() {
  constexpr absl::Duration kPauseMin = absl::Seconds(2);
  constexpr int kPauseFactor = 10;  // With many locks, copying still gets most of the time.
  const MonotonicTime began = MonotonicTime::Now();
  if (began < next_lock_check_) return absl::OkStatus();
  absl::StatusOr<ImportIds> locks = kind_->FindSharedLocks();
  if (!locks.ok()) {
    return absl::UnavailableError("cannot compare the locks: " +
                                  std::string(locks.status().message()));
  }
  const MonotonicTime now = MonotonicTime::Now();
  next_lock_check_ = now + std::max(kPauseMin, kPauseFactor * (now - began));
  if (options_.mode == CopyOptions::Mode::kVerify) {
    shared_locks_.merge(*locks);
    return absl::OkStatus();
  }
  for (const std::string& id : *locks) {
    if (shared_locks_.erase(id) > 0) continue;
    streams_.err << "Warning: " << Describe({.id = id, .target_id = id}) << ": " << kSharedLock
                 << ". Programs that share it must use the same cluster.\n";
  }
  for (const std::string& id : shared_locks_) {
    streams_.out << "No longer held in both clusters: " << Describe({.id = id, .target_id = id})
                 << "\n"
                 << std::flush;
  }
  shared_locks_ = *std::move(locks);
  return absl::OkStatus();
}

void KindCopier::ReportSkip(const ImportPair& pair) {
  ++counts_.skipped;
  if (!is_first_ && !pair.wanted->is_lost) return;
  const std::string why = pair.wanted->skip != nullptr
                              ? pair.wanted->skip
                              : absl::StrCat("in the target, ", pair.existing->skip);
  Note(streams_.out, "Skipped " + Describe(pair) + ": " + why, pair.wanted->is_lost);
}

void KindCopier::ReportConflict(const ImportPair& pair, const char* why) {
  ++counts_.conflicts;
  Note(streams_.err, absl::StrFormat("Conflict in %s, left alone: %s", Describe(pair), why), true);
}

void KindCopier::Note(std::ostream& stream, const std::string& line, bool is_important) {
  constexpr size_t kNotesMax = 20, kImportantNotesMax = 1000, kSaidMax = 100'000;
  if (is_important) {
    if (said_.size() >= kSaidMax) said_.clear();
    if (!said_.insert(ImportDigest(line)).second) return;
  }
  const size_t count = ++(is_important ? counts_.important_notes : counts_.notes);
  const size_t limit = is_important ? kImportantNotesMax : kNotesMax;
  if (options_.mode != CopyOptions::Mode::kCopy || count <= limit) {
    stream << line << "\n" << std::flush;
  } else if (count == limit + 1) {
    stream << "... and more " << traits_.plural << "; -dry-run lists them all\n";
  }
}

void KindCopier::PrintCounts() const {
  const Counts& n = counts_;
  if (options_.mode == CopyOptions::Mode::kVerify) {
    streams_.out << absl::StrFormat("%s: %d equal, %d different, %d skipped\n", traits_.plural,
                                    n.same, n.different, n.skipped);
  } else if (is_first_ || n.created + n.updated + n.deleted > 0) {
    streams_.out << absl::StrFormat(
        "%s: %d new, %d changed, %d deleted, %d skipped, %d failed%s\n", traits_.plural, n.created,
        n.updated, n.deleted, n.skipped, n.failed,
        n.conflicts == 0 ? "" : absl::StrFormat(", %d in conflict", n.conflicts));
  }
  streams_.out << std::flush;
}

std::string KindCopier::Describe(const ImportPair& pair) const {
  const ImportItem* const item = pair.wanted != nullptr ? pair.wanted : pair.existing;
  const std::string& name = traits_.has_own_ids && item != nullptr ? item->name : pair.id;
  return absl::StrFormat("%s \"%s\"", traits_.noun, absl::Utf8SafeCEscape(name));
}

}  // namespace pharos::agent
