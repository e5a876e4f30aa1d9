// The way of a proposed change from any thread to the catalog's, which takes all that wait at once.
#pragma once

#include <atomic>
#include <cstddef>
#include <functional>
#include <memory>
#include <vector>

#include "base/clock.h"
#include "base/mutex.h"
#include "base/threads/executor.h"
#include "cluster/catalog/catalog_access.h"
#include "cluster/peer/byte_limits.h"
#include "cluster/raft/waiting_proposals.h"
#include "proto/catalog.pb.h"

namespace pharos::cluster {

class ProposalQueue {
 public:
  // Proposals without an outcome, taken or not; one more is refused.
  static constexpr size_t kProposalsMax = 16384;

  struct Proposal {
    catalog::v1::Command command;
    CatalogAccess::Author author;
    CatalogAccess::Done done;  // To be called once, on the loop's thread; counts what was made.
    std::shared_ptr<KeyCall> keys = nullptr;  // Instead of a command and its author.
  };

  // `drain` runs on the loop after something was added, and is to call TakeAll. The loop, the clock
  // and the counters are borrowed. `bytes_max` limits the encoded size of proposals without an
  // outcome; a single larger one is accepted while no other waits.
  ProposalQueue(Executor& loop, const Clock& clock, ConsensusCounters& counters,
                std::function<void()> drain, uint64_t bytes_max = kDefaultQueueBytes);

  // Does what CatalogAccess::Propose says, up to the outcome. From any thread.
  void Add(catalog::v1::Command command, CatalogAccess::Author author, CatalogAccess::Done done);
  void Add(std::shared_ptr<KeyCall> keys, CatalogAccess::Done done);
  // In the order in which they were added. On the loop's thread.
  std::vector<Proposal> TakeAll();
  // What is added after this is refused. From any thread.
  void Close();

 private:
  void Enqueue(Proposal proposal, size_t bytes);
  CatalogAccess::Done Counted(const catalog::v1::Command& command, size_t bytes,
                              CatalogAccess::Done done);

  Executor& loop_;
  const Clock& clock_;
  ConsensusCounters& counters_;
  const std::function<void()> drain_;
  const uint64_t bytes_max_;
  std::atomic<size_t> outstanding_{0};
  Mutex mutex_;
  std::vector<Proposal> waiting_ ABSL_GUARDED_BY(mutex_);
  bool closed_ ABSL_GUARDED_BY(mutex_) = false;
};

}  // namespace pharos::cluster
