#include "dns/dnssec/nsec.h"

#include <algorithm>
#include <string>
#include <string_view>

#include "base/check.h"
#include "dns/dnssec/key.h"
#include "dns/wire/rdata.h"
#include "dns/wire/unchecked_write.h"

namespace pharos::dns {
namespace {

Name Prepend(std::string_view label, const Name& parent) {
  std::array<uint8_t, kNameOctetsMax> wire;
  CHECK(1 + label.size() + parent.size() <= wire.size());
  wire[0] = static_cast<uint8_t>(label.size());
  std::ranges::copy(parent.wire(), std::ranges::copy(AsOctets(label), &wire[1]).out);
  Name name;
  name.ReadUncompressed(wire);
  return name;
}

std::string FirstLabel(const Name& name) {
  return std::string(AsText(name.wire().subspan(1, name.wire()[0])));
}

bool CanExtendFirstLabel(const Name& name) {
  return name.wire()[0] < kLabelOctetsMax && name.size() < kNameOctetsMax;
}

// A name that sorts before `name` (RFC 4034 section 6.1). The names between them have a byte 255,
// which does not occur in UTF-8, so nothing can be registered under them.
Name JustBefore(const Name& name) {
  std::string label = FirstLabel(name);
  if (label.back() == '\0') {
    label.pop_back();
    if (label.empty()) return name.Parent();
  } else {
    // Capital letters sort as small ones.
    label.back() =
        label.back() == 'Z' + 1 ? 'A' - 1 : static_cast<char>(AsOctets(label).back() - 1);
    if (CanExtendFirstLabel(name)) return Prepend(label + '\xff', name.Parent());
  }
  // This sibling may exist, so the range begins after the names below it.
  const Name sibling = Prepend(label, name.Parent());
  return sibling.size() + 2 <= kNameOctetsMax ? Prepend("\xff", sibling) : sibling;
}

// The first name after `name` and all names below it. The zone's name if there is none.
Name AfterSubtree(Name name, const Name& zone) {
  for (; name.size() > zone.size(); name = name.Parent()) {
    std::string label = FirstLabel(name);
    if (CanExtendFirstLabel(name)) return Prepend(label + '\0', name.Parent());
    label.erase(label.find_last_not_of('\xff') + 1);
    if (label.empty()) continue;
    label.back() =
        label.back() == 'A' - 1 ? 'Z' + 1 : static_cast<char>(AsOctets(label).back() + 1);
    return Prepend(label, name.Parent());
  }
  return zone;
}

Name JustAfter(const Name& name, const Name& zone) {
  const bool can_have_child = name.size() + 2 <= kNameOctetsMax;
  return can_have_child ? Prepend({"\0", 1}, name) : AfterSubtree(name, zone);
}

}  // namespace

Nsec::Nsec(const Name& owner, const Name& next, RrType absent, bool lists_cname, const Name& zone)
    : owner_(owner) {
  const auto bits = [](auto... types) {
    return ((uint64_t{1} << (63 - static_cast<uint16_t>(types))) | ...);
  };
  uint64_t types = bits(RrType::kA, RrType::kTxt, RrType::kAaaa, RrType::kSrv);
  if (absent <= kTypeDnskey) types &= ~bits(absent);
  types |= bits(kTypeRrsig, kTypeNsec);
  const bool is_apex = owner.size() == zone.size();
  if (is_apex) {
    types |= bits(RrType::kNs, RrType::kSoa, kTypeDnskey);
  } else if (lists_cname) {
    types |= bits(RrType::kCname);
  }
  // One window, without trailing zero bytes (RFC 4034 section 4.1.2).
  const size_t bytes = is_apex ? kBitmapBytes : kBitmapBytes - 1;
  uint8_t* at = Put16(PutBytes(rdata_.data(), next.wire()), static_cast<uint16_t>(bytes));
  for (size_t i = 0; i < bytes; ++i) *at++ = static_cast<uint8_t>(types >> (56 - 8 * i));
  size_ = static_cast<size_t>(at - rdata_.data());
}

Nsec Nsec::WithoutType(const Name& name, RrType type, const Name& zone) {
  return {name, JustAfter(name, zone), type, false, zone};
}

Nsec Nsec::At(const Name& name, bool is_alias, const Name& zone) {
  return {name, JustAfter(name, zone), RrType::kAny, is_alias, zone};
}

Nsec Nsec::Covering(const Name& name, const Name& zone) {
  const Name owner = JustBefore(name);
  // Only the parent is a real name, which may be an alias.
  return {owner, AfterSubtree(name, zone), RrType::kAny, name.IsAtOrBelow(owner), zone};
}

Name WildcardBelow(const Name& name) { return Prepend("*", name); }

}  // namespace pharos::dns
