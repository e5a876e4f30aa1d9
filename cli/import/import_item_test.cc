#include "cli/import/import_item.h"

#include <gmock/gmock.h>
#include <optional>

namespace pharos::agent {
namespace {

// An item whose content and version are both `number`; 0 stands for none.
std::optional<ImportItem> NumberedItem(uint64_t number) {
  if (number == 0) return std::nullopt;
  return ImportItem{.digest = number, .version = number};
}

ImportAction DecideFor(const std::optional<ImportItem>& wanted,
                       const std::optional<ImportItem>& existing,
                       const std::optional<ImportRecord>& record,
                       bool may_be_half_written = false) {
  return DecideImport({"id", "id", 1, wanted ? &*wanted : nullptr, existing ? &*existing : nullptr},
                      record ? &*record : nullptr, may_be_half_written);
}

TEST(DecideImport, ChangesOnlyWhatItHasWritten) {
  const ImportRecord wrote_one{.digest = 1, .version = 1};
  const ImportRecord writing_two{.digest = 1, .version = 1, .pending_digest = 2};
  const struct {
    const char* shows;
    uint64_t source, target;
    std::optional<ImportRecord> record;
    ImportAction want;
  } kRows[] = {
      {"a new item", 1, 0, {}, ImportAction::kWrite},
      {"equal without a record", 1, 1, {}, ImportAction::kSame},
      {"different without a record", 1, 2, {}, ImportAction::kConflict},
      {"the target's own", 0, 2, {}, ImportAction::kOnlyInTarget},
      {"changed in the source", 2, 1, wrote_one, ImportAction::kWrite},
      {"deleted in the source", 0, 1, wrote_one, ImportAction::kDelete},
      {"changed in the target", 1, 2, wrote_one, ImportAction::kConflict},
      {"deleted in the target", 1, 0, wrote_one, ImportAction::kConflict},
      {"changed in both", 3, 2, wrote_one, ImportAction::kConflict},
      {"changed alike in both", 2, 2, wrote_one, ImportAction::kSame},
      {"deleted in the source, changed in the target", 0, 2, wrote_one, ImportAction::kConflict},
      {"deleted in both", 0, 0, wrote_one, ImportAction::kSame},
      {"a crash before the write", 3, 1, writing_two, ImportAction::kWrite},
      {"a crash after the write", 3, 2, writing_two, ImportAction::kWrite},
      {"a crash, then a change in the target", 2, 4, writing_two, ImportAction::kConflict},
      {"a crash before the creation", 2, 0, ImportRecord{.pending_digest = 2},
       ImportAction::kWrite},
      {"stored in another form", 1, 5, ImportRecord{.digest = 1, .version = 5},
       ImportAction::kSame},
  };
  for (const auto& row : kRows) {
    EXPECT_EQ(DecideFor(NumberedItem(row.source), NumberedItem(row.target), row.record), row.want)
        << row.shows;
  }
  EXPECT_EQ(DecideFor(NumberedItem(2), NumberedItem(4), writing_two, true), ImportAction::kWrite);
}

TEST(DecideImport, LeavesLocksAloneAndRestoresMirrors) {
  const ImportRecord wrote_one{.digest = 1, .version = 1};
  const ImportItem lock{.digest = 1, .version = 1, .skip = "a session holds it"};
  EXPECT_EQ(DecideFor(NumberedItem(2), lock, wrote_one), ImportAction::kSkip);
  EXPECT_EQ(DecideFor({}, lock, wrote_one), ImportAction::kSkip);
  EXPECT_EQ(DecideFor(lock, {}, {}), ImportAction::kSkip);
  const ImportItem mirror{.digest = 1, .version = 1, .is_mirror = true};
  EXPECT_EQ(DecideFor(mirror, {}, wrote_one), ImportAction::kWrite);
  EXPECT_EQ(DecideFor(mirror, NumberedItem(2), {}), ImportAction::kConflict);
}

TEST(IsMassDeletion, NeedsTenItemsAndAThird) {
  EXPECT_FALSE(IsMassDeletion(9, 9));
  EXPECT_TRUE(IsMassDeletion(10, 29));
  EXPECT_FALSE(IsMassDeletion(10, 30));
}

TEST(ImportDigest, NeverChanges) {
  EXPECT_EQ(ImportDigest(""), 0x1e924b9d737700d7U);  // SipHash-2-4 with a key of zeros.
}

}  // namespace
}  // namespace pharos::agent
