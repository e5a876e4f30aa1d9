// How gRPC calls draw on the memory budget (base/memory/memory_budget.h).
//
// A unary call, a Hold stream and each message have a share of their own, so small ones use the
// reserve. All watches of one client have one share together, so that many of them are large work
// and cannot crowd out leases.
#pragma once

#include <grpcpp/support/byte_buffer.h>

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "absl/container/node_hash_map.h"
#include "absl/status/statusor.h"
#include "base/memory/memory_budget.h"
#include "base/mutex.h"
#include "base/threads/loop_mailbox.h"
#include "rpc/requests/request_message.h"

namespace pharos::rpc {

// What gRPC and the agent hold for an open call or stream, without its messages.
inline constexpr size_t kCallBytes = size_t{20} << 10;

// Shared by the bytes that it counts, which gRPC releases on any thread.
using SharedShare = std::shared_ptr<MemoryShare>;

// The budget's name for a peer as gRPC names it.
std::string ClientOf(const std::string& peer);

// Thread-safe. Callbacks run before the call returns, or later on the thread `grpc`, or never if
// the server ends first. A refusal is ResourceExhausted, with RetryInfo if a retry can succeed.
class CallMemory {
 public:
  CallMemory(std::shared_ptr<LoopMailbox> mailbox, MemoryBudget& budget)
      : mailbox_(std::move(mailbox)), budget_(budget) {}

  MemoryBudget& budget() const { return budget_; }
  SharedShare NewShare(const std::string& client) const {
    return std::make_shared<MemoryShare>(client, budget_);
  }
  // Adds RetryInfo to the budget's refusal of `bytes`, unless they can never fit.
  absl::Status Explain(const absl::Status& refusal, size_t bytes) const;

  // Waits briefly for a share. `unshared_bytes` is what the caller holds meanwhile without a share.
  // It is refused at once if the waiting calls hold too much.
  using Granted = std::function<void(const absl::StatusOr<SharedShare>&)>;
  void Wait(const std::string& client, size_t bytes, size_t unshared_bytes, Granted done);

  enum class Arrival : uint8_t {
    kCall,     // The request of a unary call. Its share covers the call too.
    kMessage,  // A message on a stream.
    kChange,   // The same, for a lease. It is never refused without waiting.
  };
  // Parses a request once there is room for it. The message holds its share. InvalidArgument if it
  // is not a `Message`.
  template <typename Message>
  void Receive(const std::string& client, const ::grpc::ByteBuffer& bytes, Arrival arrival,
               std::function<void(const absl::StatusOr<std::shared_ptr<Message>>&)> done) {
    Admit(client, *Message::descriptor(), bytes, arrival,
          [bytes, done = std::move(done)](const absl::StatusOr<SharedShare>& share) {
            if (!share.ok()) return done(share.status());
            const auto held = std::make_shared<std::pair<SharedShare, Message>>(*share, Message());
            const absl::Status parsed = ParseRequest(bytes, held->second);
            if (!parsed.ok()) return done(parsed);
            done(std::shared_ptr<Message>(held, &held->second));
          });
  }

  // Call it about once a second, on the thread `grpc`, as is_short().
  MemoryBudget::Figures Measure();
  // Whether any work had to wait or was refused at the last measurement.
  bool is_short() const { return is_short_; }

 private:
  friend class WatchMemory;

  void Admit(const std::string& client, const google::protobuf::Descriptor& type,
             const ::grpc::ByteBuffer& bytes, Arrival arrival, Granted done);

  const std::shared_ptr<LoopMailbox> mailbox_;
  MemoryBudget& budget_;
  std::atomic<size_t> unshared_bytes_ = 0;  // Of the calls that wait.
  uint64_t refused_ = 0;
  std::atomic<bool> has_refused_watch_ = false;
  bool is_short_ = false;
  Mutex mutex_;
  absl::node_hash_map<std::string, MemoryShare> watch_shares_
      ABSL_GUARDED_BY(mutex_);  // By client.
  size_t watch_bytes_ ABSL_GUARDED_BY(mutex_) = 0;
};

// What one stream or view holds of its client's share for watches. One thread at a time.
class WatchMemory {
 public:
  WatchMemory(CallMemory& memory, std::string client)
      : memory_(memory), client_(std::move(client)) {}
  ~WatchMemory() { Set(0, Growth::kForced).IgnoreError(); }
  WatchMemory(const WatchMemory&) = delete;
  WatchMemory& operator=(const WatchMemory&) = delete;

  const std::string& client() const { return client_; }

  // Waits briefly for the room of a new stream with this request. `owner` owns this; `done` is not
  // called once it is gone.
  void Admit(std::weak_ptr<void> owner, size_t request_bytes,
             std::function<void(const absl::Status&)> done);
  // For a watch that was admitted. Only other watches can keep it from growing, so that a burst of
  // large requests does not end it.
  absl::Status Resize(size_t bytes);

 private:
  enum class Growth : uint8_t { kIfRoom, kBeforeRequests, kForced };
  absl::Status Set(size_t bytes, Growth growth);

  CallMemory& memory_;
  const std::string client_;
  size_t bytes_ = 0;
};

}  // namespace pharos::rpc
