// Memory that one thread reuses from answer to answer, so that none allocates in the common case.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "base/octets.h"
#include "registry/records/types.h"

namespace pharos::dns {

class PreparedChoiceCache;

// An SRV record that is about to be written (dns/answer/srv_records.h).
struct SrvRecord {
  // In wire format: what precedes the zone's `node` or `addr` suffix, or the whole host name.
  Octets labels;
  Octets address;              // Of the target; empty for a host name.
  const registry::Node* node;  // Set only while node metadata is written.
  uint32_t position;           // Of the instance.
  uint16_t weight;
  uint16_t port;
  uint16_t target_offset;  // Where the target is in the message; 0: no pointer reaches it.
  registry::SrvTarget target;
  bool repeats_target;  // An earlier record has the same target, and so the same address record.
  // Holds `labels` where that is an address in hexadecimal: a length and up to 32 digits.
  std::array<uint8_t, 33> spelled;
};

struct AnswerScratch {
  std::array<uint32_t, 64> few;  // What is drawn from so few or fewer.
  std::vector<uint32_t> order;
  std::vector<uint32_t> stamps;
  uint32_t stamp = 0;
  std::vector<std::pair<double, uint32_t>> keys;
  std::vector<std::pair<uint64_t, uint64_t>> cuts;
  std::vector<uint8_t> ranks;
  std::vector<uint32_t> ranked, positions_of_rank;
  std::vector<uint64_t> sums_of_rank;
  std::vector<SrvRecord> srv;
  // The number that last chose a target of a split. With `repeats_draw`, the next answer uses it
  // too.
  std::optional<uint64_t> draw;
  bool repeats_draw = false;
  PreparedChoiceCache* prepared_choices = nullptr;  // Borrowed; null: nothing is cached.
};

}  // namespace pharos::dns
