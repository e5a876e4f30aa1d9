#include "cluster/catalog/state_limit_watch.h"

#include <malloc.h>

#include <algorithm>

#include "absl/strings/str_format.h"
#include "base/log/cause_code.h"
#include "base/log/fault.h"
#include "base/memory/usable_memory.h"
#include "base/times.h"
#include "cluster/raft/raft_node.h"
#include "registry/copies/filtered_catalog.h"

namespace pharos::cluster {
namespace {

constexpr uint64_t kProgramBytes = uint64_t{64} << 20;
constexpr uint64_t kStateBytesLeast = uint64_t{8} << 20;
constexpr uint64_t kStatePercentOfMemory = 60;
constexpr uint64_t kStatePercentOfDisk = 40;
// The reserve, the write-ahead log and the free space below which changes are refused.
constexpr uint64_t kDiskOverheadBytes = uint64_t{28} << 20;
// The warning ends lower than it begins, so that a state near the threshold does not flood the log.
constexpr uint64_t kWarnFromPercent = 80, kWarnDownToPercent = 78;
// A container's limit can change while it runs.
constexpr uint64_t kReadMemoryEveryMs = 1000;
constexpr uint64_t kWatchAfterLogBytes = uint64_t{1} << 20;
constexpr uint64_t kSpareMemoryBytesMax = uint64_t{256} << 20;

bool IsShortOfMemory() {
  const uint64_t usable = UsableMemoryBytes();
  return UsedMemoryBytes() > usable - std::min(usable / 6, kSpareMemoryBytesMax);
}

}  // namespace

StateLimit::Limit DefaultStateLimit(uint64_t usable_memory_bytes, uint64_t disk_bytes,
                                    uint64_t copy_bytes) {
  const uint64_t left = usable_memory_bytes - std::min(usable_memory_bytes, kProgramBytes);
  const uint64_t disk_left = disk_bytes - std::min(disk_bytes, kDiskOverheadBytes);
  const uint64_t with_copies = left / 100 * kStatePercentOfMemory;
  const uint64_t by_memory = with_copies - std::min(with_copies, copy_bytes),
                 by_disk = disk_left / 100 * kStatePercentOfDisk;
  // A restore is brief, and may take half as much again: the backup's state may exceed the limit.
  return {.bytes = std::max(std::min(by_memory, by_disk), kStateBytesLeast),
          .cause = by_disk < by_memory ? peer::v1::LIMIT_CAUSE_DISK : peer::v1::LIMIT_CAUSE_MEMORY,
          .restore_bytes = std::max(by_memory, kStateBytesLeast) / 2 * 3};
}

StateLimit::Limit StateLimitWatch::OwnLimit(uint64_t disk_bytes) const {
  StateLimit::Limit limit =
      DefaultStateLimit(UsableMemoryBytes(), disk_bytes, registry::FilteredCatalog::AllBytes());
  if (configured_bytes_ != 0) {
    limit.bytes = configured_bytes_;
    limit.cause = peer::v1::LIMIT_CAUSE_SETTING;
  }
  return limit;
}

// Only under heavy writes, since it reads several files.
void StateLimitWatch::WatchMemory(RaftNode& node) {
  const uint64_t applied = node.engine().last_applied();
  watched_index_ = std::min(watched_index_, applied);
  if (node.engine().log().Bytes(watched_index_, applied) >= kWatchAfterLogBytes) {
    watched_index_ = applied;
    node.state_machine().RefreshChecksum();
  } else if (!node.state_limit().is_short_of_memory()) {
    return;
  }
  // Freed memory that the allocator keeps would count as used.
  if (NowMs() >= trim_at_ms_ && IsShortOfMemory()) {
    trim_at_ms_ = NowMs() + kReadMemoryEveryMs;
    malloc_trim(0);
  }
  node.state_limit().SetShortOfMemory(IsShortOfMemory());
}

void StateLimitWatch::Tick(RaftNode& node, uint64_t disk_bytes) {
  StateLimit& limit = node.state_limit();
  if (NowMs() >= read_memory_at_ms_) {
    read_memory_at_ms_ = NowMs() + kReadMemoryEveryMs;
    limit.SetOwn(OwnLimit(disk_bytes));
  }
  WatchMemory(node);
  limit.Measure(node.engine().last_applied(), node.engine().last_index());
  const uint64_t percent = 100 * limit.bytes() / limit.bytes_max();
  is_warning_ = percent >= (is_warning_ ? kWarnDownToPercent : kWarnFromPercent);
  if (!is_warning_) refused_before_ = limit.refused();
  const bool refuses = percent >= 100 || limit.refused() > refused_before_;
  if (!is_warning_) return ReportFault(FaultKind::kStateNearlyFull, absl::OkStatus());
  const absl::Status cause = absl::ResourceExhaustedError(
      absl::StrFormat("it takes %d of %d bytes (%d%% of limits.state_max_bytes); for more, %s%s",
                      limit.bytes(), limit.bytes_max(), percent, limit.lowest().HowToRaise(),
                      refuses ? "; writes that do not fit are refused" : ""));
  ReportFault(FaultKind::kStateNearlyFull,
              WithCauseCode(cause, refuses ? cause_code::kStateFull : ""));
}

}  // namespace pharos::cluster
