#include "cluster/parts/part_session.h"

#include <algorithm>
#include <bit>
#include <utility>

#include "base/status_macros.h"
#include "cluster/raft/peer_status.h"

namespace pharos::cluster {
namespace {

// A call costs gRPC's own state, its free keys, and a small response. Subscriptions add to that in
// steps, and the first step comes with the call.
constexpr size_t kFreeResponseBytes = size_t{8} << 10;
constexpr size_t kPartsCallBytes =
    (size_t{16} << 10) + PartAudience::kFreeKeyBytes + kFreeResponseBytes;
constexpr size_t kSubscriptionBytes = 704, kSubscriptionsStep = size_t{16} << 10;

size_t BytesOfCall(size_t subscription_bytes) {
  return kPartsCallBytes + (subscription_bytes / kSubscriptionsStep + 1) * kSubscriptionsStep;
}

}  // namespace

PartSession::PartSession(OpenPart open, PartAudience::Options audience, const std::string& client,
                         MemoryBudget& budget)
    : open_(std::move(open)),
      audience_(std::make_shared<PartAudience>(std::move(audience), budget)),
      share_(client, budget),
      response_share_(client, budget) {}

absl::Status PartSession::Take(const peer::v1::PartsRequest& request) {
  if (share_.bytes() == 0) RETURN_IF_ERROR(share_.Resize(BytesOfCall(0)));
  pieces_in_flight_ -= std::min<size_t>(pieces_in_flight_, request.acknowledged());
  for (const uint64_t id : request.unsubscribe()) Unsubscribe(id);
  for (const auto& each : request.subscribe()) {
    if (each.id() <= std::exchange(last_id_, each.id()))
      return absl::InvalidArgumentError("the IDs of subscriptions must increase");
    if (const absl::Status status = Subscribe(each); !status.ok()) End(each.id(), status, false);
  }
  // Only now, so that a caller that gives up one part for another keeps the room.
  share_.ForceResize(BytesOfCall(subscription_bytes_));
  return absl::OkStatus();
}

absl::Status PartSession::Subscribe(const peer::v1::PartsRequest::Subscribe& request) {
  const size_t bytes = kSubscriptionBytes + request.datacenter().size() + request.topic().size();
  const size_t needed = BytesOfCall(subscription_bytes_ + bytes);
  if (needed > share_.bytes()) RETURN_IF_ERROR(share_.Resize(needed));
  ASSIGN_OR_RETURN(auto reader, open_(request.datacenter(), registry::Topic(request.topic()),
                                      audience_, request.id()));
  subscriptions_[request.id()] = {std::move(reader), bytes};
  subscription_bytes_ += bytes;
  unserved_.insert(request.id());
  return absl::OkStatus();
}

void PartSession::Unsubscribe(uint64_t id) {
  const auto found = subscriptions_.find(id);
  if (found == subscriptions_.end()) return;
  subscription_bytes_ -= found->second.bytes;
  subscriptions_.erase(found);
  for (std::set<uint64_t>* const ids : {&unserved_, &changed_.ids, &continued_.ids}) ids->erase(id);
}

void PartSession::End(uint64_t id, const absl::Status& why, bool is_relayed) {
  Unsubscribe(id);
  peer::v1::PartsResponse::End& end = *response_.add_ends();
  end.set_id(id);
  *end.mutable_status() = ToProto(why);
  end.set_is_relayed(is_relayed);
  response_bytes_ += end.ByteSizeLong();
}

uint64_t PartSession::Turns::Pop() {
  const auto next = ids.upper_bound(last);
  return last = ids.extract(next == ids.end() ? ids.begin() : next).value();
}

bool PartSession::ReserveResponse(size_t bytes) {
  return bytes <= std::max(kFreeResponseBytes, response_share_.bytes()) ||
         response_share_.TryResize(std::bit_ceil(bytes));
}

void PartSession::Serve(uint64_t id, uint64_t now_ms) {
  const auto has_room = [this](size_t bytes, bool is_whole) {
    return bytes < (is_whole ? kPieceBytes : kChangeBytesMax) &&
           ReserveResponse(response_bytes_ + bytes);
  };
  peer::v1::PartUpdate update;
  const absl::StatusOr<bool> has_news =
      subscriptions_.at(id).reader->Next(now_ms, has_room, update);
  if (!has_news.ok()) return End(id, has_news.status(), true);
  if (!*has_news) return;
  if (update.more()) {
    ++pieces_in_flight_;
    continued_.ids.insert(id);
  }
  response_bytes_ += update.ByteSizeLong();
  *response_.add_updates() = std::move(update);
}

std::optional<peer::v1::PartsResponse> PartSession::Next(uint64_t now_ms) {
  for (const uint64_t id : audience_->TakeMarked()) {
    if (!unserved_.contains(id) && !continued_.ids.contains(id)) changed_.ids.insert(id);
  }
  // Each of the three kinds gets a turn in every response, so that none can starve another.
  const auto has_turn = [this](size_t start) {
    return response_bytes_ == start ||
           (response_bytes_ - start < kPieceBytes && ReserveResponse(response_bytes_));
  };
  // The newest first, because a lookup is more likely to wait for it.
  for (const size_t start = response_bytes_; !unserved_.empty() && has_turn(start);)
    Serve(unserved_.extract(std::prev(unserved_.end())).value(), now_ms);
  for (const size_t start = response_bytes_; !changed_.ids.empty() && has_turn(start);)
    Serve(changed_.Pop(), now_ms);
  for (const size_t start = response_bytes_;
       !continued_.ids.empty() && pieces_in_flight_ < kPiecesInFlight && has_turn(start);)
    Serve(continued_.Pop(), now_ms);
  // A single record is sent whatever its size.
  response_share_.ForceResize(response_bytes_ > kFreeResponseBytes ? response_bytes_ : 0);
  if (std::exchange(response_bytes_, 0) == 0) return std::nullopt;
  return std::exchange(response_, {});
}

}  // namespace pharos::cluster
