// One run of `pharos import`: its rounds over all kinds, and the checks that stop it.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <string>

#include "cli/import/kind_copier.h"
#include "cli/import/source_record.h"

namespace pharos::agent {

enum class AclAccess : uint8_t { kDisabled, kManagement, kLimited };
absl::StatusOr<AclAccess> FindAclAccess(const ApiClient& client);

class Importer {
 public:
  // The references outlive this. With `forces`, the first round is not stopped.
  Importer(ImportContext& context, const CopyOptions& options, bool forces, const Streams& streams)
      : context_(context), options_(options), streams_(streams), forces_(forces) {}

  // Finds what earlier imports from this source have recorded.
  absl::Status Start(ImportKinds kinds, bool copies_keys);
  // FailedPrecondition, with the way to go on, if the import must stop. Other errors may pass.
  absl::Status Round();
  // Rounds, until one must stop.
  absl::Status Follow();

  // Of the last round.
  size_t conflicts() const;
  size_t problems() const;

 private:
  // Reads the source's state with its servers, and records it unless the import must stop.
  absl::StatusOr<SourceState> CheckSource();
  absl::Status Stop(const std::string& why);
  void RaiseTargetIndex(const SourceState& state);

  ImportContext& context_;
  const CopyOptions& options_;
  const Streams& streams_;
  bool forces_;
  bool copies_keys_ = false;
  std::unique_ptr<SourceRecord> record_;
  std::deque<KindCopier> copiers_;
  uint64_t raised_index_ = 0;
  MonotonicTime next_raise_;
  bool has_failed_to_raise_ = false;
  bool would_stop_ = false;  // In a dry run.
};

}  // namespace pharos::agent
