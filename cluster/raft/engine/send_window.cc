#include "cluster/raft/engine/send_window.h"

namespace pharos::cluster {
namespace {

// The slowest link on which entries have arrived before they are sent again.
constexpr uint64_t kSlowBytesPerMs = 1000;

}  // namespace

uint64_t SendWindow::Admit(const Append& append, uint64_t now_ms) {
  if (append.count == 0) return 0;
  const uint64_t acknowledged = append.probes ? append.previous_index : append.match_index;
  uint64_t count = acknowledged >= append.previous_index ? 1 : 0;
  while (count < append.count &&
         log_.Bytes(acknowledged, append.previous_index + count + 1) <= bytes_max_) {
    ++count;
  }
  const uint64_t end = append.previous_index + count;
  const uint64_t bytes = log_.Bytes(acknowledged, end);
  if (count == 0 || bytes <= kBusyBytes) return count;
  // Copies of large entries would pile up on a slow link. libraft probes with entries that are
  // still in flight as soon as one reply takes longer than its tick.
  Follower& follower = followers_[append.to];
  const bool in_flight = now_ms < follower.arrival_ms && follower.sent_after <= acknowledged &&
                         acknowledged < follower.sent_until;
  if (append.probes && in_flight) return 0;
  follower.sent_after = acknowledged;
  follower.sent_until = end;
  follower.arrival_ms = now_ms + bytes / kSlowBytesPerMs;
  return count;
}

bool SendWindow::TakeHeartbeat(const Append& append, uint64_t now_ms, uint64_t interval_ms) {
  const uint64_t bytes = log_.Bytes(append.match_index, append.previous_index + append.count);
  Follower& follower = followers_[append.to];
  // A second copy of acknowledged entries may still occupy the connection.
  if (bytes <= kBusyBytes && now_ms >= follower.arrival_ms) return false;
  uint64_t& last_ms = follower.heartbeat_ms;
  if (last_ms != 0 && now_ms - last_ms < interval_ms) return false;
  last_ms = now_ms;
  return true;
}

}  // namespace pharos::cluster
