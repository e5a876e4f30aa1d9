#include "dns/wire/name.h"

#include <algorithm>
#include <bit>
#include <cstring>

#include "absl/strings/ascii.h"
#include "absl/strings/str_format.h"

namespace pharos::dns {
namespace {

// A name has at most 127 labels, so one that follows more pointers is made to cost us time.
constexpr int kPointersMax = 127;

bool SameIgnoringCase(const uint8_t* a, const uint8_t* b, size_t size) {
  // The size of `consul.`. With a constant size the comparison needs no call.
  constexpr size_t kUsualSize = 8;
  if (size == kUsualSize && std::memcmp(a, b, kUsualSize) == 0) return true;
  // Equal names nearly always have the same case, and others differ early.
  return std::memcmp(a, b, size) == 0 || std::equal(a, a + size, b, [](uint8_t x, uint8_t y) {
           return LowerOctet(x) == LowerOctet(y);
         });
}

}  // namespace

std::optional<Name> Name::FromText(std::string_view text) {
  Name name;
  if (text == "." || text.empty()) return text.empty() ? std::nullopt : std::optional(name);
  size_t label_at = 0;  // Where the length octet of the current label is.
  size_t end = 1;       // Where its next octet goes.
  for (size_t i = 0; i < text.size(); ++i) {
    if (text[i] == '.') {
      if (end == label_at + 1) return std::nullopt;
      name.octets_[label_at] = static_cast<uint8_t>(end - label_at - 1);
      label_at = end++;
      if (end > kNameOctetsMax) return std::nullopt;
      continue;
    }
    uint8_t octet = static_cast<uint8_t>(text[i]);
    if (text[i] == '\\') {
      if (++i == text.size()) return std::nullopt;
      octet = static_cast<uint8_t>(text[i]);
      if (absl::ascii_isdigit(text[i])) {
        if (text.size() - i < 3 || !absl::ascii_isdigit(text[i + 1]) ||
            !absl::ascii_isdigit(text[i + 2])) {
          return std::nullopt;
        }
        const int value = (text[i] - '0') * 100 + (text[i + 1] - '0') * 10 + (text[i + 2] - '0');
        if (value > 255) return std::nullopt;
        octet = static_cast<uint8_t>(value);
        i += 2;
      }
    }
    // One octet stays free for the root label.
    if (end - label_at - 1 == kLabelOctetsMax || end >= kNameOctetsMax - 1) return std::nullopt;
    name.octets_[end++] = octet;
  }
  if (end > label_at + 1) {
    name.octets_[label_at] = static_cast<uint8_t>(end - label_at - 1);
    label_at = end;
  }
  name.octets_[label_at] = 0;
  name.size_ = static_cast<uint8_t>(label_at + 1);
  return name;
}

std::optional<Name> Name::FromWire(Octets wire) {
  Name name;
  if (!name.ReadUncompressed(wire) || name.size() != wire.size()) return std::nullopt;
  return name;
}

size_t Name::CountLabels() const {
  size_t count = 0;
  for (size_t at = 0; octets_[at] != 0; at += octets_[at] + size_t{1}) ++count;
  return count;
}

std::string Name::ToText() const {
  if (is_root()) return ".";
  std::string text;
  for (size_t at = 0; octets_[at] != 0; at += octets_[at] + size_t{1}) {
    for (const uint8_t octet : Octets(octets_).subspan(at + 1, octets_[at])) {
      const char c = static_cast<char>(octet);
      if (octet <= 0x20 || octet >= 0x7f) {
        absl::StrAppendFormat(&text, "\\%03d", octet);
      } else {
        if (std::string_view(".\\\"();@$").find(c) != std::string_view::npos) text.push_back('\\');
        text.push_back(c);
      }
    }
    text.push_back('.');
  }
  return text;
}

void Name::Capitalize(const std::array<uint8_t, 32>& bits) {
  for (size_t begin = 0; begin < size_; begin += 32) {
    uint32_t set = 0;
    for (size_t i = 0; i < 4; ++i) set |= uint32_t{bits[begin / 8 + i]} << (8 * i);
    if (size_ - begin < 32) set &= (uint32_t{1} << (size_ - begin)) - 1;
    for (; set != 0; set &= set - 1) {
      uint8_t& octet = octets_[begin + static_cast<size_t>(std::countr_zero(set))];
      if (octet >= 'a' && octet <= 'z') octet ^= 32;
    }
  }
}

bool Name::IsAtOrBelow(const Name& ancestor) const {
  if (ancestor.size_ > size_) return false;
  const size_t start = size_ - ancestor.size_;
  // The ancestor must begin at a label, whose length rules out most names.
  if (octets_[start] != ancestor.octets_[0]) return false;
  size_t at = 0;
  while (at < start) at += octets_[at] + size_t{1};
  return at == start && SameIgnoringCase(&octets_[start], ancestor.octets_.data(), ancestor.size_);
}

Name Name::Parent() const {
  Name parent;
  if (is_root()) return parent;
  const size_t skip = octets_[0] + size_t{1};
  parent.size_ = static_cast<uint8_t>(size_ - skip);
  std::copy(octets_.begin() + static_cast<ptrdiff_t>(skip), octets_.begin() + size_,
            parent.octets_.begin());
  return parent;
}

bool operator==(const Name& a, const Name& b) {
  return a.size_ == b.size_ && SameIgnoringCase(a.octets_.data(), b.octets_.data(), a.size_);
}

std::optional<size_t> ReadName(Octets message, size_t offset, Name& name) {
  size_t size = 0;
  size_t past_end = 0;
  // Each round copies the labels from `begin` up to the root label or a pointer.
  size_t begin = offset;
  for (int pointers = 0; pointers <= kPointersMax; ++pointers) {
    size_t at = begin;
    while (at < message.size() && message[at] != 0 && message[at] <= kLabelOctetsMax) {
      at += message[at] + size_t{1};
    }
    if (at >= message.size() || size + (at - begin) >= kNameOctetsMax) return std::nullopt;
    PutBytes(&name.octets_[size], message.subspan(begin, at - begin));
    size += at - begin;
    if (message[at] == 0) {
      name.octets_[size] = 0;
      name.size_ = static_cast<uint8_t>(size + 1);
      return pointers > 0 ? past_end : at + 1;
    }
    if (message[at] < 0xc0 || at + 1 >= message.size()) return std::nullopt;
    const size_t target = LoadU16(&message[at]) & kPointerTargetMax;
    // A pointer must lead to before where its labels began.
    if (target >= begin) return std::nullopt;
    if (pointers == 0) past_end = at + 2;
    begin = target;
  }
  return std::nullopt;
}

}  // namespace pharos::dns
