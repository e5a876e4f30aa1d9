// Changes that a server has accepted and has not yet put into its log or sent to the leader. They
// leave in batches, in the order in which they came. It does no I/O and reads no clock.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "absl/status/statusor.h"
#include "base/times.h"
#include "cluster/compat/log_version.h"
#include "proto/log.pb.h"

namespace pharos::cluster {

// A request about keys or sessions, and its result once it has succeeded.
struct KeyCall {
  kv::v1::Request request;
  kv::v1::Result result;
  // The result has only the records that this author may read. Unset: it has all.
  std::optional<acl::v1::Author> reader;
};

// The outcome of a transaction whose result has outgrown the room that was taken for it.
absl::Status ResultTooLarge();

// A command, a call about keys, or an entry of its own for anything else.
struct Proposal {
  // OK with the index at which the change is visible on this server. InvalidArgument, NotFound,
  // Aborted: what the catalog says of it. Unavailable, ResourceExhausted: not done. Unknown: nobody
  // can say whether it was or will be done.
  using Done = std::function<void(absl::StatusOr<uint64_t>)>;

  catalog::v1::Command command;
  std::optional<log::v1::Entry> entry;
  Done done;
  uint32_t log_version = kLogVersionMin;  // What every server must read to apply it.
  std::shared_ptr<KeyCall> keys = nullptr;
  bool from_peer = false;  // Another server has forwarded it, so it is not forwarded again.
  MonotonicTime deadline = {};

  bool is_renewal() const { return keys != nullptr && keys->request.has_renew_session(); }
};

// Either commands, or calls about keys, or one entry.
using ProposalBatch = std::vector<Proposal>;

class WaitingProposals {
 public:
  static constexpr size_t kProposalsMax = 16384;
  // Of one batch, unless its only proposal is larger.
  static constexpr size_t kBatchCommandsMax = 512;
  static constexpr size_t kBatchBytesMax = size_t{64} << 10;
  // Batches that wait for their outcome.
  static constexpr size_t kInflightMax = 8;

  // Answers at once if there are too many, or after Close.
  void Add(Proposal proposal);
  bool empty() const { return waiting_.empty(); }
  ProposalBatch TakeBatch();
  // A batch that certainly had no effect goes back to the front.
  void PutBack(ProposalBatch batch);
  // Answers a batch whose outcome will never be known. Session renewals are safe to repeat, and
  // wait again.
  void OnLost(ProposalBatch batch);
  // Answers those of other servers, which may know the leader by now. If they were sent on, they
  // might take effect after a later change that was already acknowledged.
  void ReturnToPeers();
  void Expire(MonotonicTime now);
  void Close();

  uint64_t unknown_outcomes() const { return unknown_outcomes_; }

 private:
  std::deque<Proposal> waiting_;
  uint64_t unknown_outcomes_ = 0;
  bool is_closed_ = false;
};

}  // namespace pharos::cluster
