#include "cluster/raft/send_window.h"

namespace pharos::cluster {
namespace {

// The slowest link on which a probe has arrived before it is repeated.
constexpr uint64_t kProbeBytesPerMs = 1000;

}  // namespace

uint64_t SendWindow::Admit(const Append& append, uint64_t now_ms) {
  if (append.count == 0) return 0;
  const uint64_t acknowledged = append.probes ? append.previous_index : append.match_index;
  uint64_t count = acknowledged >= append.previous_index ? 1 : 0;
  while (count < append.count &&
         sizes_.Bytes(acknowledged, append.previous_index + count + 1) <= bytes_max_) {
    ++count;
  }
  const uint64_t bytes = sizes_.Bytes(acknowledged, acknowledged + count);
  if (!append.probes || bytes <= kBusyBytes) return count;
  // Copies of a large probe would pile up on a slow link.
  Follower& follower = followers_[append.to];
  if (follower.probed_index == append.previous_index && now_ms < follower.repeat_ms) return 0;
  follower.probed_index = append.previous_index;
  follower.repeat_ms = now_ms + bytes / kProbeBytesPerMs;
  return count;
}

bool SendWindow::TakeHeartbeat(const Append& append, uint64_t now_ms, uint64_t interval_ms) {
  const uint64_t bytes = sizes_.Bytes(append.match_index, append.previous_index + append.count);
  if (bytes <= kBusyBytes) return false;
  uint64_t& last_ms = followers_[append.to].heartbeat_ms;
  if (last_ms != 0 && now_ms - last_ms < interval_ms) return false;
  last_ms = now_ms;
  return true;
}

}  // namespace pharos::cluster
