#include "rpc/calls/call_memory.h"

#include <algorithm>
#include <optional>

#include "base/memory/wait_for_room.h"
#include "net/grpc/peer_address.h"
#include "rpc/requests/errors.h"

namespace pharos::rpc {
namespace {

// A stream's own share covers a message up to this size.
constexpr size_t kTinyMessageBytes = 4096;

}  // namespace

std::string ClientOf(const std::string& peer) {
  const std::optional<IpAddress> address = net::PeerAddress(peer);
  return address ? address->ToString() : "";
}

absl::Status CallMemory::Explain(const absl::Status& refusal, size_t bytes) const {
  return bytes <= budget_.LargestShare() ? WithRetry(refusal, absl::Seconds(1)) : refusal;
}

void CallMemory::Wait(const std::string& client, size_t bytes, size_t unshared_bytes,
                      Granted done) {
  const SharedShare share = NewShare(client);
  if (share->TryResize(bytes)) return done(share);
  if (unshared_bytes > 0 && unshared_bytes_ + unshared_bytes > budget_.LargestShare() / 2) {
    const absl::Status status = share->Resize(bytes);
    if (status.ok()) return done(share);
    return done(Explain(status, bytes));
  }
  unshared_bytes_ += unshared_bytes;
  WaitForRoom(mailbox_, share, bytes, [=, this, done = std::move(done)](const absl::Status& room) {
    unshared_bytes_ -= unshared_bytes;
    room.ok() ? done(share) : done(Explain(room, bytes));
  });
}

void CallMemory::Admit(const std::string& client, const google::protobuf::Descriptor& type,
                       const ::grpc::ByteBuffer& bytes, Arrival arrival, Granted done) {
  const absl::StatusOr<size_t> needed = RequestBytes(type, bytes);
  if (!needed.ok()) return done(needed.status());
  const size_t call_bytes = arrival == Arrival::kCall ? kCallBytes : 0;
  if (call_bytes + *needed <= kTinyMessageBytes) return done(SharedShare());
  Wait(client, call_bytes + *needed, arrival == Arrival::kChange ? 0 : call_bytes + bytes.Length(),
       std::move(done));
}

MemoryBudget::Figures CallMemory::Measure() {
  const MemoryBudget::Figures figures = budget_.Read();
  const bool has_refused = std::exchange(refused_, figures.refused) != figures.refused;
  is_short_ = has_refused_watch_.exchange(false) || has_refused || figures.waiting > 0;
  return figures;
}

void WatchMemory::Admit(std::weak_ptr<void> owner, size_t request_bytes,
                        std::function<void(const absl::Status&)> done) {
  // A stream keeps what it derives from its request.
  const size_t bytes = kCallBytes + 2 * request_bytes;
  if (Set(bytes, Growth::kIfRoom).ok()) return done(absl::OkStatus());
  // It waits for a large share, because the client's watches together may be too large for the
  // reserve.
  memory_.Wait(client_, std::max(bytes, kSmallShareBytes + 1), kCallBytes + request_bytes,
               [this, owner = std::move(owner), bytes,
                done = std::move(done)](const absl::StatusOr<SharedShare>& granted) {
                 const std::shared_ptr<void> alive = owner.lock();
                 if (alive == nullptr) return;
                 done(granted.ok() ? Set(bytes, Growth::kForced) : granted.status());
               });
}

absl::Status WatchMemory::Resize(size_t bytes) { return Set(bytes, Growth::kBeforeRequests); }

absl::Status WatchMemory::Set(size_t bytes, Growth growth) {
  if (bytes == bytes_) return absl::OkStatus();
  const MutexLock lock(memory_.mutex_);
  MemoryBudget& budget = memory_.budget_;
  MemoryShare& share = memory_.watch_shares_.try_emplace(client_, client_, budget).first->second;
  const size_t of_client = share.bytes() - bytes_ + bytes;
  const size_t of_all = memory_.watch_bytes_ - bytes_ + bytes;
  absl::Status status;
  if (growth == Growth::kForced) {
    share.ForceResize(of_client);
  } else if (!share.TryResize(of_client)) {
    if (growth == Growth::kIfRoom) {
      status = absl::ResourceExhaustedError("no room yet");
    } else if (of_client <= budget.LargestShare() &&
               of_all <= budget.Read().max_bytes[static_cast<size_t>(MemoryPart::kLarge)]) {
      share.ForceResize(of_client);
    } else {
      memory_.has_refused_watch_ = true;
      status = memory_.Explain(
          absl::ResourceExhaustedError("the agent's memory for watches is in use; watch less, use "
                                       "another agent, or give this one more memory"),
          bytes);
    }
  }
  if (status.ok()) {
    memory_.watch_bytes_ = of_all;
    bytes_ = bytes;
  }
  if (share.bytes() == 0) memory_.watch_shares_.erase(client_);
  return status;
}

}  // namespace pharos::rpc
