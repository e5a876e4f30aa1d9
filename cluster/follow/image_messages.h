// An image of the catalog as the messages that bring it to who follows the catalog.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "base/memory/memory_budget.h"
#include "base/storage/blob.h"
#include "cluster/follow/change_ring.h"

namespace pharos::cluster {

// A serialized FollowResponse for each part of a blob, read when it is needed. All followers share
// one copy of a message. One thread at a time.
class StreamedImage {
 public:
  explicit StreamedImage(std::shared_ptr<const Blob> bytes,
                         MemoryBudget& budget = MemoryBudget::Shared());

  size_t size() const { return in_flight_.size(); }
  // Null if the budget has no room for it now. A few messages may always be in flight.
  absl::StatusOr<SharedOctets> Message(size_t number);

 private:
  const std::shared_ptr<const Blob> bytes_;
  MemoryBudget& budget_;
  std::vector<std::weak_ptr<const std::string>> in_flight_;
  std::vector<SharedOctets> cached_;  // The first few, which are all that most catalogs have.
};

}  // namespace pharos::cluster
