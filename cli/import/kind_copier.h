// Copies one kind of data, in rounds. A round reads, so that the import can judge all kinds
// together, and then writes. The first compares all items, and the later ones those that have
// changed in the source.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "base/times.h"
#include "cli/client/command.h"
#include "cli/import/import_journal.h"
#include "cli/import/import_kind.h"

namespace pharos::agent {

// For a round that has failed, and for items that the target has refused.
inline constexpr absl::Duration kImportRetryInterval = absl::Seconds(5);

struct CopyOptions {
  enum class Mode : uint8_t { kCopy, kDryRun, kVerify };
  Mode mode = Mode::kCopy;
  bool follows = false, overwrites = false;
  bool prunes = false, forces = false;  // Only in the first round.
  bool has_whole_scope = true;          // No option leaves out some items of a kind.
};

class KindCopier {
 public:
  // `folder` is that of the source's journals, or empty. The references outlive this.
  KindCopier(std::unique_ptr<ImportKind> kind, const std::string& folder, ImportContext& context,
             const CopyOptions& options, const Streams& streams);

  // Returns whether Write has anything to look at.
  absl::StatusOr<bool> Read();
  struct Objection {
    std::string why;  // Why this round should not be written; empty if it may be.
    bool shows_restore = false;
  };
  Objection FindObjection() const;
  // For the round after a restore: whether writing it may bring back an older state.
  bool MayUndoChanges() const;
  // An error ends the round, and the next repeats it. Items that fail are only reported.
  absl::Status Write();

  // Prints the locks that have come to be held in both clusters. It looks only now and then.
  absl::Status ReportSharedLocks();

  // With kVerify: whether any difference of the first round is left. Later rounds look only at
  // those.
  bool differs() const { return !differences_.empty(); }
  void PrintDifferences();

  // As -only names it; "services" for all nodes.
  const std::string& group() const { return group_; }
  bool is_source_empty() const { return kind_->source().empty(); }
  // Of the last round. Problems are conflicts, failures, and with kVerify differences.
  size_t conflicts() const { return counts_.conflicts; }
  size_t problems() const { return counts_.conflicts + counts_.failed + counts_.different; }

 private:
  struct Counts {
    size_t created = 0, updated = 0, deleted = 0, skipped = 0, failed = 0, conflicts = 0;
    size_t same = 0, different = 0, notes = 0, important_notes = 0;
  };

  struct Difference {
    std::string line;
    ImportRecord record;  // When it was found.
  };

  // Copies of agents' nodes go on when only the external nodes have stopped.
  bool IsStopped() const;
  void ForEachPair(const std::function<void(ImportPair)>& visit) const;
  void ForEachPairByName(const std::function<void(ImportPair)>& visit) const;
  void FindOwnersInUse();
  ImportAction Decide(const ImportPair& pair) const;
  void Plan(ImportPair pair);
  void Verify(const ImportPair& pair, ImportAction action);
  void Remember(const ImportPair& pair, const ImportRecord& record);
  bool MoveAsideBlockedRenames();
  void ForgetVanishedItems();

  absl::Status WriteInPasses();
  absl::Status WriteChanges();
  // Handles the first pairs in a transaction, and returns how many; 0 if the first must go alone.
  absl::StatusOr<size_t> WriteTogether(std::span<const ImportPair> pairs);
  absl::Status WriteAlone(const ImportPair& pair);
  // `written_version` is set if the attempt has changed the target's item.
  void Postpone(ImportPair pair, std::optional<uint64_t> written_version);

  absl::Status Report(const ImportPair& pair, const absl::Status& outcome);
  absl::Status ReportRace(const ImportPair& pair);
  void ReportSkip(const ImportPair& pair);
  void ReportConflict(const ImportPair& pair, const char* why);
  // An important line is printed only once.
  void Note(std::ostream& stream, const std::string& line, bool is_important = false);
  void PrintCounts() const;
  std::string Describe(const ImportPair& pair) const;

  const std::unique_ptr<ImportKind> kind_;
  const ImportKind::Traits& traits_;
  const std::string group_;
  ImportContext& context_;
  const CopyOptions& options_;
  const Streams& streams_;
  ImportJournal journal_;
  bool is_first_ = true;
  ImportIds changed_, failed_;
  MonotonicTime next_retry_;
  std::set<uint64_t> said_;  // Digests of the important notes.
  ImportIds shared_locks_;
  MonotonicTime next_lock_check_;
  // By the source's ID, or else the target's.
  std::map<std::string, Difference> differences_, earlier_differences_;
  // Of this round.
  bool has_work_ = false;
  ImportItems target_;
  std::deque<ImportItem> translated_;
  std::vector<ImportPair> changes_, postponed_;
  bool may_postpone_ = false;
  Counts counts_;
};

}  // namespace pharos::agent
