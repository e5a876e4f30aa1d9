#include "dns/forward/recent_replies.h"

#include <algorithm>
#include <cstring>

#include "absl/hash/hash.h"
#include "absl/strings/string_view.h"
#include "dns/wire/name.h"
#include "dns/wire/reply_writer.h"

namespace pharos::dns {
namespace {

constexpr size_t kIdOctets = 2;

struct Key {
  std::array<uint8_t, RecentReplies::kRequestOctetsMax> octets;
  size_t size;

  // Everything but the id. Lengths, types and the like are not letters, or if they are, two
  // requests that differ in them would be malformed or another question in both spellings; so the
  // question is all that is lowered.
  Key(Octets request, size_t question_end) : size(request.size() - kIdOctets) {
    std::memcpy(octets.data(), request.data() + kIdOctets, size);
    // Without type and class, which are no text.
    const size_t name_end = question_end - 4 - kIdOctets;
    for (size_t i = kHeaderOctets - kIdOctets; i < name_end; ++i) octets[i] = LowerOctet(octets[i]);
  }
  Octets view() const { return Octets(octets).first(size); }
  size_t slot() const {
    const absl::string_view text(reinterpret_cast<const char*>(octets.data()), size);
    return absl::HashOf(text) % RecentReplies::kSlots;
  }
};

// Where the first question ends; 0 if the message has none that is plain.
size_t QuestionEnd(Octets request) {
  size_t at = kHeaderOctets;
  while (at < request.size() && request[at] != 0) {
    if (request[at] > kLabelOctetsMax) return 0;
    at += request[at] + size_t{1};
  }
  return at + 5 <= request.size() ? at + 5 : 0;
}

bool IsSmall(Octets request) {
  return request.size() > kHeaderOctets && request.size() <= RecentReplies::kRequestOctetsMax;
}

}  // namespace

RecentReplies::Addresses RecentReplies::FindAddresses(Octets reply, size_t records_offset) {
  constexpr size_t kShortNameOctets = 2;
  Addresses found;
  size_t at = records_offset;
  for (int left = LoadU16(&reply[6]); left > 0; --left) {
    const size_t owner = at;
    while (at < reply.size() && reply[at] != 0 && reply[at] <= kLabelOctetsMax) {
      at += reply[at] + size_t{1};
    }
    // A name that ends with a pointer, or, uncompressed, with the root.
    const bool pointer = at < reply.size() && reply[at] != 0;
    at += pointer ? kShortNameOctets : 1;
    if (at + kRecordFixedOctets > reply.size()) return {};
    const size_t octets = kRecordFixedOctets + LoadU16(&reply[at + 8]);
    const auto type = static_cast<RrType>(LoadU16(&reply[at]));
    const bool address = type == RrType::kA || type == RrType::kAaaa;
    // Other names may point at one that is spelled out.
    if (address && pointer && at == owner + kShortNameOctets) {
      const size_t record_octets = kShortNameOctets + octets;
      const bool same = found.count > 0 && found.record_octets == record_octets &&
                        owner == found.offset + size_t{found.record_octets} * found.count &&
                        std::ranges::equal(reply.subspan(owner, 4), reply.subspan(found.offset, 4));
      if (same) {
        ++found.count;
      } else if (found.count < 2) {
        found = {static_cast<uint16_t>(owner), static_cast<uint16_t>(record_octets), 1};
      }
    }
    at += octets;
    if (at > reply.size()) return {};
  }
  return found;
}

RecentReplies::Found RecentReplies::Find(Octets request, int64_t second, uint32_t turn,
                                         MutableOctets reply) const {
  if (slots_.empty() || !IsSmall(request)) return {};
  const size_t question_end = QuestionEnd(request);
  if (question_end == 0) return {};
  const Key key(request, question_end);
  const Slot& slot = slots_[key.slot()];
  if (slot.second != second ||
      !std::ranges::equal(key.view(), Octets(slot.request).first(slot.request_octets))) {
    return {};
  }
  std::memcpy(reply.data(), slot.reply.data(), slot.reply_octets);
  std::memcpy(reply.data(), request.data(), kIdOctets);
  std::memcpy(&reply[kHeaderOctets], &request[kHeaderOctets], slot.question_octets);
  if (slot.addresses.count > 1) {
    const Addresses& addresses = slot.addresses;
    const auto begin = reply.begin() + addresses.offset;
    std::rotate(begin, begin + ptrdiff_t{addresses.record_octets} * (turn % addresses.count),
                begin + ptrdiff_t{addresses.record_octets} * addresses.count);
  }
  return {slot.reply_octets, static_cast<RrType>(LoadU16(&request[question_end - 4]))};
}

void RecentReplies::Add(Octets request, size_t question_octets, Octets reply, int64_t second) {
  if (!IsSmall(request) || reply.size() > kReplyOctetsMax) return;
  const size_t question_end = QuestionEnd(request);
  if (question_end == 0 || question_end != kHeaderOctets + question_octets) return;
  if (slots_.empty()) slots_.resize(kSlots);
  const Key key(request, question_end);
  Slot& slot = slots_[key.slot()];
  slot.second = second;
  slot.question_octets = static_cast<uint16_t>(question_octets);
  slot.reply_octets = static_cast<uint16_t>(reply.size());
  slot.request_octets = static_cast<uint16_t>(key.size);
  slot.addresses = FindAddresses(reply, kHeaderOctets + question_octets);
  std::memcpy(slot.request.data(), key.octets.data(), key.size);
  std::memcpy(slot.reply.data(), reply.data(), reply.size());
}

}  // namespace pharos::dns
