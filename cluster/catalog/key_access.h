// Keys and sessions as a server has them: to read, to change and to wait for. Client agents have
// none. Any thread.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <optional>
#include <utility>

#include "absl/status/statusor.h"
#include "base/counter.h"
#include "base/subscription.h"
#include "base/threads/published.h"
#include "cluster/catalog/proposal_queue.h"
#include "kv/store.h"
#include "proto/kv.pb.h"

namespace pharos::cluster {

// Of the requests that came to this server and succeeded, until their answer.
struct KeyCounters {
  DurationHistogram writes, transactions, session_changes, renewals;
};

class KeyAccess {
 public:
  // Borrows both.
  KeyAccess(const Published<kv::Store>& published, ProposalQueue& proposals)
      : published_(published), proposals_(proposals) {}

  // CatalogAccess::WhenReadable covers this too.
  const Published<kv::Store>& published() const { return published_; }

  // The caller has checked the permissions. `done` is called as for CatalogAccess::Propose, with
  // the same errors; what the request itself comes to is in its result.
  using Done = std::function<void(absl::StatusOr<kv::v1::Result>)>;
  // `reader` is as in KeyCall.
  void Submit(kv::v1::Request request, Done done, std::optional<acl::v1::Author> reader = {});

  // Calls `observer` on the raft thread after each publication.
  Subscription Subscribe(std::function<void(const kv::Changes&)> observer) {
    return changes_.Add(std::move(observer));
  }
  void OnPublished(const kv::Changes& changes) { changes_.Emit(changes); }

  const KeyCounters& counters() const { return counters_; }
  // Blocking reads in progress on all threads, including those that other agents forward.
  std::atomic<size_t>& waiting() { return waiting_; }

 private:
  const Published<kv::Store>& published_;
  ProposalQueue& proposals_;
  Signal<const kv::Changes&> changes_;
  KeyCounters counters_;
  std::atomic<size_t> waiting_ = 0;
};

}  // namespace pharos::cluster
