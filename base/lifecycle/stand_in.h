// A child process that goes on serving while its parent executes a new program
// (docs/decisions/0052-no-event-slows-a-lookup.md). The two share a socket pair, whose one end is
// among the handed sockets. Every version closes those that it does not use, once it serves.
#pragma once

#include <functional>
#include <optional>
#include <utility>
#include <vector>

#include "absl/time/time.h"
#include "base/sockets/handed_sockets.h"
#include "base/sockets/socket.h"
#include "base/threads/loop.h"

namespace pharos {

// The child's view.
class StandIn {
 public:
  // Whether the limit on tasks allows a child with so many threads beside a whole agent. Call it
  // while the agent runs.
  static bool HasRoomFor(size_t threads);
  // Suspends the loops, forks, and calls `serve` in the child, which resumes them. The child exits
  // afterwards, or with its parent. Returns when it serves, or after a second; false if there is no
  // child, and the loops run here again. From the main thread.
  static bool Start(HandedSockets& sockets, const std::vector<Loop*>& loops,
                    const std::function<void(const StandIn&)>& serve);

  // Says that it serves, and returns when the successor does, or after `limit`.
  void WaitForSuccessor(absl::Duration limit) const;
  // Says that it takes no new requests.
  void Retire() const;

 private:
  explicit StandIn(Socket channel) : channel_(std::move(channel)) {}

  Socket channel_;
};

// The new program's view.
class Predecessor {
 public:
  // Empty if no stand-in was started.
  static std::optional<Predecessor> Find(HandedSockets& sockets);

  bool is_serving() const;
  // Returns when it takes no new requests, or after a second.
  void Dismiss() const;

 private:
  explicit Predecessor(Socket channel) : channel_(std::move(channel)) {}

  Socket channel_;
};

// Call it on the main thread, before any child is started. Several stand-ins may still be
// finishing.
void ReapInheritedChildren();

}  // namespace pharos
