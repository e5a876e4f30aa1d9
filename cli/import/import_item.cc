#include "cli/import/import_item.h"

#include <algorithm>

#include "base/siphash.h"

namespace pharos::agent {

uint64_t ImportDigest(std::string_view bytes) {
  return std::max<uint64_t>(SipHash24({}, AsOctets(bytes)), 1);
}

ImportAction DecideImport(const ImportPair& pair, const ImportRecord* record,
                          bool may_be_half_written) {
  const ImportItem* const wanted = pair.wanted;
  const ImportItem* const existing = pair.existing;
  if ((wanted != nullptr && wanted->skip != nullptr) ||
      (existing != nullptr && existing->skip != nullptr)) {
    return ImportAction::kSkip;
  }
  if (existing == nullptr) {
    if (wanted == nullptr) return ImportAction::kSame;
    const bool was_deleted = record != nullptr && record->version != 0 && !wanted->is_mirror;
    return was_deleted ? ImportAction::kConflict : ImportAction::kWrite;
  }
  if (wanted != nullptr && wanted->digest == existing->digest) return ImportAction::kSame;
  const ImportAction change = wanted == nullptr ? ImportAction::kDelete : ImportAction::kWrite;
  // An agent has had the node since the record was made, and has handed it over.
  if (wanted != nullptr && existing->is_mirror && existing->is_default) return change;
  if (record == nullptr) {
    // Only an import makes a mirror, so one without a record is a copy too. Another source's is
    // kept.
    if (wanted == nullptr) return ImportAction::kOnlyInTarget;
    return existing->is_mirror || existing->is_default ? change : ImportAction::kConflict;
  }
  if (existing->version == record->version) {
    // The target may store the same item in another form.
    return wanted != nullptr && wanted->digest == record->digest ? ImportAction::kSame : change;
  }
  const bool was_interrupted = record->pending_digest != 0 &&
                               (may_be_half_written || record->pending_digest == existing->digest);
  return was_interrupted ? change : ImportAction::kConflict;
}

bool IsMassDeletion(size_t deleted, size_t maintained) {
  constexpr size_t kDeletedMin = 10;
  return deleted >= kDeletedMin && deleted * 3 > maintained;
}

}  // namespace pharos::agent
