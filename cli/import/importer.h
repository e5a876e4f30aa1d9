// One run of `pharos import`: its rounds over all kinds, and the checks that stop it.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <set>
#include <string>

#include "cli/import/import_heartbeat.h"
#include "cli/import/kind_copier.h"
#include "cli/import/source_record.h"
#include "cli/import/stored_reasons.h"

namespace pharos::agent {

enum class AclAccess : uint8_t { kDisabled, kManagement, kLimited };
absl::StatusOr<AclAccess> FindAclAccess(const ApiClient& client);

// As -only names them. Each stops as a whole.
using ImportGroups = std::set<std::string>;

class Importer {
 public:
  // The references outlive this. Which nodes are copied follows from the context.
  Importer(ImportContext& context, ImportGroups groups, const CopyOptions& options,
           const Streams& streams);

  // Finds what earlier imports from this source have recorded.
  absl::Status Start();
  // FailedPrecondition, with the way to go on, if the whole import must stop. Other errors may
  // pass.
  absl::Status Round();
  // Rounds, until every group has stopped.
  absl::Status Follow();
  // After the first round of kVerify: gives another import time to copy the differences, and then
  // prints those that are left.
  absl::Status FinishVerifying();

  // Of the last round.
  size_t conflicts() const;
  size_t problems() const;
  bool has_found_no_key() const;

 private:
  absl::Status ReadAndWrite();
  void MakeCopiers();
  // Reads the source's state with its servers, and stops what a change to it endangers.
  absl::StatusOr<SourceState> CheckSource();
  absl::Status CheckChanges();
  absl::Status WriteChanges();
  // Without -follow, it stops all groups.
  absl::Status Stop(const ImportGroups& groups, const std::string& why);
  absl::Status StopAfterRestore(const ImportGroups& groups, const std::string& why);
  absl::Status ResumeGroups();
  void SendHeartbeats();
  absl::Status SendHeartbeatToSource();
  void RaiseTargetIndex(const SourceState& state);

  ImportContext& context_;
  ImportGroups groups_;
  CopyOptions options_;
  const Streams& streams_;
  std::unique_ptr<SourceRecord> record_;
  std::deque<KindCopier> copiers_;
  bool needs_new_copiers_ = true, is_first_round_ = true;
  // By group, and by the index that has fallen. The latter stay until an import has -force.
  std::unique_ptr<StoredReasons> stops_, fallen_;
  bool must_check_fallen_ = false;
  // Until a round has been written after it: what shows that the source was restored.
  std::string restored_;
  MonotonicTime next_resume_;
  // Null unless agents' nodes are copied; the second unless this is the import back to the cluster
  // that the source imports from.
  std::unique_ptr<ImportHeartbeat> target_heartbeat_, source_heartbeat_;
  MonotonicTime next_heartbeat_;
  bool has_heartbeat_failed_ = false;
  uint64_t raised_index_ = 0;
  MonotonicTime next_raise_;
  bool has_failed_to_raise_ = false;
  bool would_stop_ = false;  // In a dry run.
};

}  // namespace pharos::agent
