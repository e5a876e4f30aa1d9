#include "cluster/catalog/state_limit_watch.h"

#include <algorithm>

#include "absl/strings/str_format.h"
#include "base/times.h"
#include "base/trouble.h"
#include "base/usable_memory.h"
#include "cluster/raft/raft_node.h"

namespace pharos::cluster {
namespace {

constexpr uint64_t kProgramBytes = uint64_t{64} << 20;
constexpr uint64_t kStateBytesLeast = uint64_t{8} << 20;
constexpr uint64_t kStatePercentOfMemory = 60;
// The warning ends lower than it begins, so that a state near the threshold does not flood the log.
constexpr uint64_t kWarnFromPercent = 80, kWarnDownToPercent = 78;
// A container's limit can change while it runs.
constexpr uint64_t kReadMemoryEveryMs = 1000;

}  // namespace

uint64_t DefaultStateBytesMax(uint64_t usable_memory_bytes) {
  const uint64_t left = usable_memory_bytes - std::min(usable_memory_bytes, kProgramBytes);
  return std::max(left / 100 * kStatePercentOfMemory, kStateBytesLeast);
}

uint64_t StateLimitWatch::OwnBytesMax() const {
  return configured_bytes_ != 0 ? configured_bytes_ : DefaultStateBytesMax(UsableMemoryBytes());
}

void StateLimitWatch::Tick(RaftNode& node) {
  StateLimit& limit = node.state_limit();
  if (NowMs() >= read_memory_at_ms_) {
    read_memory_at_ms_ = NowMs() + kReadMemoryEveryMs;
    limit.SetOwn(OwnBytesMax());
  }
  limit.Measure(node.engine().last_applied(), node.engine().last_index());
  const uint64_t percent = 100 * limit.bytes() / limit.bytes_max();
  is_warning_ = percent >= (is_warning_ ? kWarnDownToPercent : kWarnFromPercent);
  if (!is_warning_) refused_before_ = limit.refused();
  const bool refuses = percent >= 100 || limit.refused() > refused_before_;
  ReportTrouble("agent.server", kStateNearlyFull,
                is_warning_ ? absl::ResourceExhaustedError(absl::StrFormat(
                                  "it takes %d of %d bytes (%d%% of limits.state_max_bytes)%s",
                                  limit.bytes(), limit.bytes_max(), percent,
                                  refuses ? "; writes that do not fit are refused" : ""))
                            : absl::OkStatus(),
                LogLevel::kWarn);
}

}  // namespace pharos::cluster
