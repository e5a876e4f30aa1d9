#include "cluster/catalog/proposal_queue.h"

#include <uv.h>

#include <algorithm>
#include <string>
#include <utility>

#include "base/memory/usable_memory.h"
#include "base/text/utf8.h"
#include "registry/command.h"

namespace pharos::cluster {
namespace {

constexpr size_t kSmallProposalBytes = size_t{64} << 10;

uint64_t QueueBytesFor(uint64_t configured) {
  return configured == kDefaultQueueBytes ? std::min(configured, UsableMemoryBytes() / 16)
                                          : configured;
}

}  // namespace

ProposalQueue::ProposalQueue(Executor& loop, const Clock& clock, ConsensusCounters& counters,
                             std::function<void()> drain, uint64_t bytes_max)
    : loop_(loop),
      clock_(clock),
      counters_(counters),
      drain_(std::move(drain)),
      bytes_max_(QueueBytesFor(bytes_max)) {}

void ProposalQueue::Add(catalog::v1::Command command, CatalogAccess::Author author,
                        CatalogAccess::Done done) {
  command.set_time_unix_ms(absl::ToUnixMillis(clock_.Now()));
  if (absl::Status valid = registry::PrepareCommand(command); !valid.ok()) {
    loop_.Post([done = std::move(done), valid] { done(valid); });
    return;
  }
  if (author) {
    // Secrets come from HTTP headers, and share a message to the server with other proposals.
    for (std::string& secret : *author->mutable_secrets()) {
      if (!IsUtf8(secret)) secret = ToUtf8(secret);
    }
  }
  const size_t bytes = command.ByteSizeLong();
  Enqueue({std::move(command), std::move(author), std::move(done)}, bytes);
}

void ProposalQueue::Add(std::shared_ptr<KeyCall> keys, CatalogAccess::Done done) {
  keys->request.set_time_unix_ms(absl::ToUnixMillis(clock_.Now()));
  const size_t bytes = keys->request.ByteSizeLong();
  Enqueue({{}, std::nullopt, std::move(done), std::move(keys)}, bytes);
}

void ProposalQueue::Enqueue(Proposal proposal, size_t bytes) {
  MutexLock lock(mutex_);
  const uint64_t waiting_bytes = counters_.proposal_bytes.load(std::memory_order_relaxed);
  // Large proposals cannot fill the room of small ones, such as renewals and health changes.
  const uint64_t bytes_max = bytes_max_ + (bytes <= kSmallProposalBytes ? bytes_max_ / 4 : 0);
  absl::Status refused;
  if (closed_) {
    refused = absl::UnavailableError("the agent is stopping; nothing was changed");
  } else if (outstanding_.load(std::memory_order_relaxed) >= kProposalsMax ||
             (waiting_bytes > 0 && waiting_bytes + bytes > bytes_max)) {
    ++counters_.refused;
    refused =
        absl::ResourceExhaustedError("too many pending changes; nothing was changed, try again");
  }
  if (!refused.ok()) {
    lock.Unlock();
    return proposal.done(refused);
  }
  ++counters_.proposals;
  outstanding_.fetch_add(1, std::memory_order_relaxed);
  counters_.proposal_bytes.fetch_add(bytes, std::memory_order_relaxed);
  const bool wake = waiting_.empty();
  proposal.done = Counted(proposal.command, bytes, std::move(proposal.done));
  waiting_.push_back(std::move(proposal));
  lock.Unlock();
  // Whoever finds the queue empty wakes the thread; those who come before it runs join in. Without
  // the lock, which the thread that is woken takes at once.
  if (wake) loop_.Post(drain_);
}

CatalogAccess::Done ProposalQueue::Counted(const catalog::v1::Command& command, size_t bytes,
                                           CatalogAccess::Done done) {
  // A batch is made by an agent about its own registrations; what it begins with says which way.
  const catalog::v1::Command& first =
      command.batch().commands_size() > 0 ? command.batch().commands(0) : command;
  return [this, bytes, registers = first.has_register_(), deregisters = first.has_deregister(),
          added_ns = uv_hrtime(), done = std::move(done)](absl::StatusOr<uint64_t> outcome) {
    outstanding_.fetch_sub(1, std::memory_order_relaxed);
    counters_.proposal_bytes.fetch_sub(bytes, std::memory_order_relaxed);
    if (outcome.ok()) {
      const uint64_t took_ns = uv_hrtime() - added_ns;
      counters_.commit.Add(took_ns);
      if (registers) counters_.registration.Add(took_ns);
      if (deregisters) counters_.deregistration.Add(took_ns);
    }
    done(std::move(outcome));
  };
}

std::vector<ProposalQueue::Proposal> ProposalQueue::TakeAll() {
  std::vector<Proposal> taken;
  const MutexLock lock(mutex_);
  taken.swap(waiting_);
  return taken;
}

void ProposalQueue::Close() {
  const MutexLock lock(mutex_);
  closed_ = true;
}

}  // namespace pharos::cluster
