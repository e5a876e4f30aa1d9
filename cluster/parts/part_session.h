// A server's side of one WatchParts call: the caller's subscriptions, their memory, and the order
// in which their updates are sent. It uses no socket and no clock. One thread at a time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "absl/status/status.h"
#include "base/memory/memory_budget.h"
#include "cluster/parts/part_feed.h"
#include "proto/peer.pb.h"

namespace pharos::cluster {

class PartSession {
 public:
  // A whole part is sent in pieces of this size, of which only a few are unacknowledged at a time.
  // That is all that can be ahead of another part's first update.
  static constexpr size_t kPieceBytes = size_t{32} << 10, kPiecesInFlight = 8;
  // Changes up to this size arrive together.
  static constexpr size_t kChangeBytesMax = size_t{256} << 10;

  // `client` is as in MemoryShare.
  PartSession(OpenPart open, PartAudience::Options audience, const std::string& client,
              MemoryBudget& budget = MemoryBudget::Shared());

  // An error ends the call: ResourceExhausted if there is no room even for a few subscriptions.
  absl::Status Take(const peer::v1::PartsRequest& request);
  // Whether the next request has to wait for a call of Next.
  bool is_backlogged() const { return response_.ends_size() > 0; }
  // Call it when the last response has been written. nullopt: there is nothing to send.
  std::optional<peer::v1::PartsResponse> Next(uint64_t now_ms);

 private:
  struct Subscribed {
    std::unique_ptr<PartReader> reader;
    size_t bytes = 0;
  };
  // Readers that have something to send, and take turns.
  struct Turns {
    uint64_t Pop();

    std::set<uint64_t> ids;
    uint64_t last = 0;
  };

  absl::Status Subscribe(const peer::v1::PartsRequest::Subscribe& request);
  void Unsubscribe(uint64_t id);
  void End(uint64_t id, const absl::Status& why, bool is_relayed);
  void Serve(uint64_t id, uint64_t now_ms);
  bool ReserveResponse(size_t bytes);

  const OpenPart open_;
  const std::shared_ptr<PartAudience> audience_;
  MemoryShare share_, response_share_;
  std::map<uint64_t, Subscribed> subscriptions_;
  size_t subscription_bytes_ = 0;
  uint64_t last_id_ = 0;
  std::set<uint64_t> unserved_;
  Turns changed_, continued_;
  size_t pieces_in_flight_ = 0;
  peer::v1::PartsResponse response_;
  size_t response_bytes_ = 0;
};

}  // namespace pharos::cluster
