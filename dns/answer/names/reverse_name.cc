#include "dns/answer/names/reverse_name.h"

#include <algorithm>
#include <array>
#include <cstring>
#include <optional>
#include <span>
#include <string_view>
#include "base/text/text.h"

namespace pharos::dns {
namespace {

constexpr size_t kReverseLabelsMax = kNameOctetsMax / 2;

// Points at a label's length byte. Unlike spans, an array of these needs no initialization.
using LabelStart = const uint8_t*;
Octets TextOf(LabelStart label) { return {label + 1, *label}; }

bool IsLabel(LabelStart label, std::string_view lower) {
  if (*label != lower.size()) return false;
  return std::memcmp(label + 1, lower.data(), lower.size()) == 0 ||
         std::ranges::equal(TextOf(label), AsOctets(lower), {}, LowerOctet);
}

std::optional<uint8_t> DecimalLabel(Octets label) {
  if (label.empty() || label.size() > 3 || (label.size() > 1 && label[0] == '0')) {
    return std::nullopt;
  }
  int value = 0;
  for (const uint8_t c : label) {
    if (c < '0' || c > '9') return std::nullopt;
    value = value * 10 + (c - '0');
  }
  if (value > 255) return std::nullopt;
  return static_cast<uint8_t>(value);
}

std::optional<uint8_t> HexLabel(Octets label) {
  return label.size() == 1 ? HexDigit(static_cast<char>(label[0])) : std::nullopt;
}

constexpr size_t kDomainLabels = 2;  // Of in-addr.arpa and of ip6.arpa.

// The labels are those left of the reverse domain, the ones next to it (the first of the address)
// last.
ReverseName ReadV4(std::span<const LabelStart> labels) {
  constexpr size_t kAddressLabels = 4;
  constexpr size_t kNetworkLabels = 3;
  std::array<uint8_t, kAddressLabels> octets{};
  size_t read = 0;
  while (read < std::min(labels.size(), kAddressLabels)) {
    const std::optional<uint8_t> octet = DecimalLabel(TextOf(labels[labels.size() - 1 - read]));
    if (!octet) break;
    octets[read++] = *octet;
  }
  ReverseName name{ReverseName::kMalformed, IpAddress::V4(octets), 8 * read,
                   kDomainLabels + std::min(read, kNetworkLabels)};
  if (read == labels.size()) {
    name.kind = read == kAddressLabels ? ReverseName::kAddress : ReverseName::kPart;
  }
  return name;
}

ReverseName ReadV6(std::span<const LabelStart> labels) {
  constexpr size_t kAddressLabels = 32;
  constexpr size_t kNetworkLabels = 16;
  std::array<uint8_t, kAddressLabels / 2> octets{};
  size_t read = 0;
  while (read < std::min(labels.size(), kAddressLabels)) {
    const std::optional<uint8_t> nibble = HexLabel(TextOf(labels[labels.size() - 1 - read]));
    if (!nibble) break;
    octets[read / 2] |= static_cast<uint8_t>(read % 2 == 0 ? *nibble << 4 : *nibble);
    ++read;
  }
  ReverseName name{ReverseName::kMalformed, IpAddress::V6(octets), 4 * read,
                   kDomainLabels + std::min(read, kNetworkLabels)};
  if (read == labels.size()) {
    name.kind = read == kAddressLabels ? ReverseName::kAddress : ReverseName::kPart;
  }
  return name;
}

}  // namespace

[[gnu::flatten]] ReverseName ReadReverseName(const Name& qname) {
  std::array<LabelStart, kReverseLabelsMax> labels;
  size_t count = 0;
  for (LabelStart at = qname.wire().data(); *at != 0; at += *at + 1) labels[count++] = at;
  if (count < kDomainLabels || !IsLabel(labels[count - 1], "arpa")) return {};
  const std::span<const LabelStart> left = std::span(labels).first(count - kDomainLabels);
  if (IsLabel(labels[count - 2], "in-addr")) return ReadV4(left);
  if (IsLabel(labels[count - 2], "ip6")) return ReadV6(left);
  return {};
}

bool IsAboveRegistered(const Name& qname, const registry::Snapshot& snapshot) {
  const ReverseName name = ReadReverseName(qname);
  return name.kind == ReverseName::kPart && snapshot.HasAddressNear(name.address, name.prefix_bits);
}

}  // namespace pharos::dns
