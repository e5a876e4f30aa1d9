// Keeps the catalog in step with what is registered at this agent. SyncPlanner decides what to
// write; this is its I/O: requests, timers, the log, and callers that wait. Of the control loop.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "agent/local/state/registration_tokens.h"
#include "agent/local/state/state.h"
#include "agent/local/sync/sync_planner.h"
#include "base/clock.h"
#include "base/random.h"
#include "base/threads/deadline_timer.h"
#include "base/threads/loop.h"
#include "base/threads/loop_mailbox.h"
#include "base/threads/work_queue.h"
#include "cluster/catalog/catalog_access.h"
#include "proto/catalog.pb.h"

namespace pharos::agent {

class CatalogSync {
 public:
  using Done = std::function<void(absl::Status)>;
  using Indexed = std::function<void(const absl::StatusOr<uint64_t>&)>;

  // What it works with; all is borrowed. `node` and `state` are what the catalog is to have.
  struct Parts {
    Loop& loop;
    cluster::CatalogAccess& catalog;
    const Clock& clock;
    const catalog::v1::Register& node;
    LocalState& state;
    RegistrationTokens& tokens;
    SyncPlanner::Adopt adopt;
  };
  // Outcomes come by `mailbox`, which is closed before this ends.
  CatalogSync(const Parts& parts, std::shared_ptr<LoopMailbox> mailbox);

  // Nothing is written before this is called, as the local state is still being loaded.
  void Start();
  // The local state, the tokens or this node in the catalog have changed. Acts in the next turn of
  // the loop, so that a change of several records is complete.
  void Wake();
  // The same, and calls `done` with the SyncPlanner::Outcome of what LocalState::changed has now.
  void Push(Done done);
  // Calls `then` once the catalog at this agent has the service and the node counts as alive. An
  // agent that has just connected may be ahead of gossip. Waits a few seconds at most.
  void WhenResolvable(std::string service_id, std::function<void()> then);
  // The catalog is the leader's again after it was not: syncs at once.
  void OnCaughtUp();
  // With access control, DNS answers from a filtered copy that another thread maintains. Outcomes
  // then pass through that thread's queue, so that DNS has a change before it is acknowledged.
  void AcknowledgeVia(std::shared_ptr<WorkQueue> dns) { dns_queue_ = std::move(dns); }
  TimedWaits& waits() { return waits_; }
  // Of the catalog at this agent.
  uint64_t index() const;
  // Compares the catalog with what is wanted and corrects it.
  void Sync(Done done);
  // The same, without being waited for, after about `delay`, or sooner if one is already due.
  void SyncIn(absl::Duration delay);
  // Tells the catalog nothing any more, as this node goes from it.
  void Leave();
  bool leaving() const { return leaving_; }
  // Calls `done` with the catalog's index once it has all that was registered here so far, except
  // for what does not fit into the servers' state.
  void WhenInStep(Indexed done);

  uint64_t failures() const { return planner_.failures() + failed_fetches_; }
  // Why the catalog last did not take what is registered here; empty: it has it.
  const std::string& error() const { return planner_.error(); }
  // When the catalog was last seen to be in step; InfinitePast if never.
  MonotonicTime last() const { return last_; }

 private:
  using Catalog = Published<registry::Snapshot>;

  void Step();
  void Send(SyncPlanner::Request request);
  void LogFailure(const absl::Status& status);
  // With what the catalog has of this node at hand.
  void Compare(Done done);
  void NoteSynced();
  bool IsResolvable(const std::string& service_id);
  void AnswerResolvable();

  const Parts parts_;
  const std::shared_ptr<LoopMailbox> mailbox_;
  std::shared_ptr<WorkQueue> dns_queue_;  // Null: DNS reads the catalog itself.
  Random random_;
  SyncPlanner planner_;
  Catalog::Pin seen_;  // By the last step. Empty before Start.
  bool is_step_due_ = false;
  bool leaving_ = false;
  std::string logged_error_;

  TimedWaits waits_;
  std::map<SyncPlanner::Id, Done> waiting_for_outcome_;
  std::vector<Indexed> waiting_for_step_;
  // Services, oldest first.
  std::map<uint64_t, std::pair<std::string, TimedWaits::Id>> unresolved_;
  uint64_t unresolved_count_ = 0;  // Ever added; the key of the newest.
  bool joining_ = true;  // The node has not been seen alive since the agent last connected.

  int syncs_ = 0;  // Comparisons whose outcome is awaited.
  // A comparison has ended, and `last_` is set once all that it found is acknowledged.
  bool has_compared_ = false;
  uint64_t failed_fetches_ = 0;
  MonotonicTime last_ = MonotonicTime::InfinitePast();
  MonotonicTime sync_due_ = MonotonicTime::InfiniteFuture();  // Of `sync_timer_`.
  LoopTimer sync_timer_, step_timer_;
};

// The answer to changes while the node is leaving.
absl::Status Leaving();

}  // namespace pharos::agent
