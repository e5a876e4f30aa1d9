// Keeps the catalog in step with what is registered at this agent: tells it of each change,
// compares both again and again, and puts back what others took away. Of the thread `checks`. Start
// reading at Propose and Sync.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "agent/local/registration_tokens.h"
#include "agent/local/state.h"
#include "base/clock.h"
#include "base/deadline_timer.h"
#include "base/loop.h"
#include "base/loop_mailbox.h"
#include "base/random.h"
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
    const LocalState& state;
    RegistrationTokens& tokens;
    // Called before both are compared, with what the catalog has.
    std::function<void(const registry::NodeEntry&)> adopt;
  };
  // Outcomes come by `mailbox`, which is closed before this ends.
  CatalogSync(const Parts& parts, std::shared_ptr<LoopMailbox> mailbox);

  // Proposes a change, behind all that was proposed before. A failure is said in the log, and a
  // full comparison follows; `done` hears of it only where the change itself is wrong
  // (InvalidArgument), or is a registration that does not fit (cluster::IsStateFull).
  // `synced` is a line of the log for when a server has acknowledged it.
  void Propose(catalog::v1::Command command, Done done, std::string synced = "");
  // Calls `then` once all that was proposed so far has its outcome, at the latest after `limit`.
  void AfterProposed(absl::Duration limit, std::function<void()> then);
  // Calls `then` once the catalog at this agent has the service and the node counts as alive. An
  // agent that has just connected may be ahead of gossip. Waits a few seconds at most.
  void WhenResolvable(std::string service_id, std::function<void()> then);
  // The catalog is the leader's again after it was not: syncs at once.
  void OnCaughtUp();
  // With access control, DNS answers from a filtered copy that another thread maintains. Outcomes
  // then pass through that thread's mailbox, so that DNS has a change before it is acknowledged.
  void AcknowledgeVia(std::shared_ptr<LoopMailbox> dns) { dns_mailbox_ = std::move(dns); }
  TimedWaits& waits() { return waits_; }
  // Of the catalog at this agent.
  uint64_t index() const;
  // Compares the catalog with what is wanted and corrects it.
  void Sync(Done done);
  // The same, without being waited for, after about `delay`, or sooner if one is already due.
  void SyncIn(absl::Duration delay);
  // The node's entry has changed: syncs soon if it lacks something, as others have taken it away,
  // or if others have written over what a lease holds.
  void OnEntryChanged();
  // Another catalog has come, which may have anything of this node: syncs soon.
  void OnCatalogReplaced();
  // Tells the catalog nothing any more, as this node goes from it.
  void Leave();
  bool leaving() const { return leaving_; }
  // Calls `done` with the catalog's index once it has all that was registered here so far, except
  // for what does not fit into the servers' state.
  void WhenInStep(Indexed done);

  uint64_t failures() const { return failures_; }
  // Why the catalog last did not take what is registered here; empty: it has it.
  const std::string& error() const { return error_; }
  // When the catalog was last seen to be in step; InfinitePast if never.
  MonotonicTime last() const { return last_; }

 private:
  enum class Loss { kNone, kPart, kNode };

  const std::string& node_name() const { return parts_.node.node().name(); }
  void OnProposed(uint64_t number, const absl::Status& status, const std::string& synced,
                  const Done& done);
  // With what the catalog has of this node at hand.
  void Compare(Done done);
  void OnCompared(const absl::Status& status, const std::vector<std::string>& synced);
  // The command that makes the catalog have what is wanted; nullopt if it does.
  std::optional<catalog::v1::Command> MakeCorrection(bool may_grow);
  // A service that does not fit must not hold back the health and the removal of others.
  void SyncWithoutGrowth();
  void FoundInStep();
  bool IsResolvable(const std::string& service_id);
  void AnswerResolvable();
  bool is_quiet() const {
    return proposed_ == answered_ && syncs_ == 0 && !out_of_step_ && !repairing_;
  }
  Loss FindLoss() const;
  void RepairLoss();
  void RepairOverwritten();

  const Parts parts_;
  const std::shared_ptr<LoopMailbox> mailbox_;
  std::shared_ptr<LoopMailbox> dns_mailbox_;  // Null: DNS reads the catalog itself.
  Random random_;
  // Changes proposed, and those of them that were answered; who waits for one to be.
  uint64_t proposed_ = 0;
  uint64_t answered_ = 0;
  TimedWaits waits_;
  std::deque<std::pair<uint64_t, TimedWaits::Id>> waiting_for_answer_;
  std::map<uint64_t, std::pair<std::string, TimedWaits::Id>>
      unresolved_;                 // Services, oldest first.
  uint64_t unresolved_count_ = 0;  // Ever added; the key of the newest.
  bool joining_ = true;  // The node has not been seen alive since the agent last connected.
  // A change was lost on its way to the catalog, and no comparison has made up for it yet.
  bool out_of_step_ = false;
  bool is_state_full_ = false;   // The last comparison that was answered did not fit.
  bool is_refusal_due_ = false;  // `refusal_timer_` runs.
  std::vector<Indexed> waiting_for_step_;
  int syncs_ = 0;           // Comparisons whose outcome is awaited.
  bool repairing_ = false;  // One is about to begin, for what the catalog lacks.
  bool leaving_ = false;
  // An older server refused a change. Until then, services go without long tags and named ports.
  MonotonicTime older_servers_until_ = MonotonicTime::InfinitePast();
  bool replaced_ = false;         // The catalog, since it was last compared.
  bool look_due_ = false;         // `look_timer_` runs.
  uint64_t held_seen_index_ = 0;  // Of the catalog when RepairOverwritten last looked.
  MonotonicTime last_repair_ = MonotonicTime::InfinitePast();
  MonotonicTime sync_due_ = MonotonicTime::InfiniteFuture();  // Of `sync_timer_`.
  absl::Duration repair_delay_;
  absl::Duration backoff_;
  MonotonicTime last_ = MonotonicTime::InfinitePast();
  uint64_t failures_ = 0;
  std::string error_;
  LoopTimer sync_timer_, repair_timer_, look_timer_, refusal_timer_;
};

// The answer to changes while the node is leaving.
absl::Status Leaving();

}  // namespace pharos::agent
