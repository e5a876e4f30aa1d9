// Decides what this agent writes to the catalog (decision 0048). A state machine without I/O: the
// local state, the catalog as this agent has it and the requests in flight give the next request.
//
// It tracks which records must be written, never their content: a request is built from the state
// at the time it is sent. A changed record stays tracked until a server acknowledges a request that
// was built after the change. The cost of each step depends on what has changed. One thread.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "agent/local/state/registration_tokens.h"
#include "agent/local/state/state.h"
#include "base/random.h"
#include "base/times.h"
#include "cluster/catalog/catalog_access.h"
#include "proto/catalog.pb.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::agent {

class SyncPlanner {
 public:
  // Changes wait this long at most for a request in flight, and then share the next one.
  static constexpr absl::Duration kBatchDelay = absl::Milliseconds(20);
  static constexpr absl::Duration kRetryMin = absl::Seconds(1);
  static constexpr absl::Duration kRetryMax = absl::Minutes(1);
  // For this long, a request with an unknown outcome is expected to take effect late.
  static constexpr absl::Duration kLateRequestMax = absl::Minutes(1);

  using Id = uint64_t;
  struct Request {
    Id id = 0;
    catalog::v1::Command command;
    cluster::CatalogAccess::Author author;
    bool is_split = false;  // It repeats one record of a request that was refused.
  };
  // Each record of a change was acknowledged, was denied by ACLs, or has failed and will be
  // retried. The status is an error only for InvalidArgument and cluster::IsStateFull.
  struct Outcome {
    Id change = 0;
    absl::Status status;
  };
  struct Plan {
    std::vector<Request> requests;  // Each needs one call of OnResult.
    std::vector<Outcome> outcomes;
    size_t repairs = 0;  // Records that another writer had removed or changed.
    MonotonicTime next = MonotonicTime::InfiniteFuture();  // When to call Next at the latest.
  };
  // Lets the local state take over the tags of a service in the catalog before both are compared.
  using Adopt = std::function<void(const registry::Service&)>;

  // All references are borrowed. `node` and `state` are what the catalog is to have.
  SyncPlanner(const catalog::v1::Register& node, LocalState& state, RegistrationTokens& tokens,
              Adopt adopt, uint64_t seed)
      : node_(node), state_(state), tokens_(tokens), adopt_(std::move(adopt)), random_(seed) {}

  // Inputs. Call Next after any of them, and after a change of the state, catalog or tokens.

  // Makes LocalState::changed one change, whose outcome a later plan has.
  Id TrackChange();
  // The same for every record that differs from the catalog.
  Id CompareAll(const registry::Snapshot& catalog);
  void OnResult(Id request, const absl::Status& status, MonotonicTime now);
  // The servers are reachable again.
  void OnCaughtUp();

  // `before` is the `catalog` of the last call.
  Plan Next(const registry::Snapshot& before, const registry::Snapshot& catalog, MonotonicTime now,
            WallTime date);

  // Whether the catalog at this agent lacks a change that has failed, but that the servers have
  // room for. An agent that is cut off is not behind once its own copy has the change.
  bool is_behind() const { return !behind_.empty(); }
  // The last error, while any record that has failed is not acknowledged; else empty.
  const std::string& error() const { return error_; }
  uint64_t failures() const { return failures_; }

 private:
  // Records, each with the changes that wait for it.
  using Records = std::map<RecordKey, std::vector<Id>>;
  struct Sent {
    Records records;
    std::set<RecordKey> written;  // Also has what these brought with them.
    bool registers = false;
    uint64_t generation = 0;
  };
  struct InFlight {
    int requests = 0;
    bool changed_here = false;  // So the requests may differ, and be applied in any order.
    bool changed_there = false;
  };
  struct Change {
    size_t records = 0;
    absl::Status status;
  };

  Id Track(const std::set<RecordKey>& keys);
  std::set<RecordKey> TakeChanged();
  void Settle(const std::vector<Id>& changes, const absl::Status& status);
  // The record needs no retry.
  void ClearFailure(const RecordKey& key);
  void Fail(const Sent& sent, const absl::Status& status, MonotonicTime now);
  void Requeue(std::set<RecordKey>& keys);
  bool IsTracked(const RecordKey& key) const;
  // Whether the state lacks the record, but an unread registration may have it.
  bool MayBeUnread(const RecordKey& key) const;

  void Observe(const registry::NodeEntry* before, const registry::NodeEntry* entry);
  void OnRecordChanged(const RecordKey& key);
  bool NeedsRepair(const RecordKey& key, bool has_changed, const registry::NodeEntry* entry,
                   MonotonicTime now) const;
  void Repair(const registry::NodeEntry* entry, MonotonicTime now);
  // Sends the first records of `queue`, at most `count`, as one request.
  void Send(Records& queue, size_t count, const registry::NodeEntry* entry,
            RegistrationTokens::Review& review);

  const catalog::v1::Register& node_;
  LocalState& state_;
  RegistrationTokens& tokens_;
  const Adopt adopt_;
  Random random_;
  Id last_id_ = 0;
  Plan plan_;
  std::map<Id, Change> changes_;

  // Where a record that must be written is.
  Records queued_;
  Records split_;  // Of a refused request. Each is sent alone, so that none holds back another.
  std::map<Id, Sent> sent_;
  std::map<RecordKey, InFlight> in_flight_;
  std::set<RecordKey> denied_;  // By ACLs, until the tokens or the record in the catalog change.
  std::set<RecordKey> failed_;  // Until `retry_at_`.
  MonotonicTime batch_sent_at_ = MonotonicTime::InfinitePast();

  // From a failure until the acknowledgement. The second has those that is_behind counts.
  std::set<RecordKey> failing_, behind_;
  MonotonicTime retry_at_ = MonotonicTime::InfiniteFuture();
  int retries_ = 0;
  // Grows with each change of the tokens or of the node in the catalog.
  uint64_t generation_ = 0;
  // A server has refused what the catalog at this agent allows, so that is about to change.
  bool awaits_catalog_ = false;
  uint64_t failures_ = 0;
  std::string error_;

  // Records to compare with the catalog, and whether they have changed there.
  std::map<RecordKey, bool> unverified_;
  MonotonicTime late_requests_until_ = MonotonicTime::InfinitePast();
  std::set<RecordKey> damaged_;  // By another writer; until `repair_at_`.
  MonotonicTime repair_at_ = MonotonicTime::InfiniteFuture();
  MonotonicTime repaired_at_ = MonotonicTime::InfinitePast();
  int repairs_ = 0;  // In a row, without a pause of kRetryMax.
};

}  // namespace pharos::agent
