// The forwarder that ours is compared with. It has no state: it asks the recursors in order, waits
// for each until the timeout, and takes the first usable reply.
#pragma once

#include <cstdint>
#include <optional>
#include <span>

#include "absl/time/time.h"

namespace pharos::dns {

// What one recursor does with a query.
struct RecursorReply {
  enum Kind : uint8_t { kRecords, kDenial, kError, kSilence };

  bool is_usable() const { return kind == kRecords || kind == kDenial; }
  absl::Duration Costs(absl::Duration timeout) const { return kind == kSilence ? timeout : delay; }

  Kind kind = kSilence;
  absl::Duration delay = {};  // At most; less than the timeout for each message.
  bool may_be_lost = false;
};

struct ReferenceResult {
  std::optional<size_t> source;  // Whose reply it takes; nobody's for SERVFAIL.
  absl::Duration took;           // At most.
  bool is_certain = true;        // No reply that it waits for may be lost.
};

inline ReferenceResult AskInOrder(std::span<const RecursorReply> replies, absl::Duration timeout) {
  ReferenceResult result;
  for (size_t i = 0; i < replies.size() && !result.source; ++i) {
    result.took += replies[i].Costs(timeout);
    if (replies[i].may_be_lost) result.is_certain = false;
    if (replies[i].is_usable()) result.source = i;
  }
  return result;
}

}  // namespace pharos::dns
