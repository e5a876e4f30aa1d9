// What makes two records of an answer the same (RFC 2181 section 5). Instances with the same key
// share one record.
#pragma once

#include <algorithm>
#include <array>
#include <compare>
#include <cstdint>
#include <optional>
#include <string>
#include <tuple>
#include <utility>

#include "registry/records/records.h"
#include "registry/records/types.h"

namespace pharos::registry {

using AddressKey = std::tuple<AddressKind, std::array<uint8_t, 16>>;

inline std::optional<AddressKey> KeyOfAddress(const DnsAddresses& addresses, AddressKind kind) {
  std::array<uint8_t, 16> octets{};
  if (kind == AddressKind::kV4) {
    std::copy(addresses.v4.begin(), addresses.v4.end(), octets.begin());
  } else if (kind == AddressKind::kV6) {
    octets = addresses.v6;
  } else {
    return std::nullopt;
  }
  return AddressKey{kind, octets};
}

// The target and the port. The target is a node, an address or a host name in lower case.
struct SrvKey {
  SrvTarget target = SrvTarget::kNone;
  uint16_t port = 0;
  const Node* node = nullptr;
  std::array<uint8_t, 16> address{};
  std::string name;

  // NOLINTNEXTLINE(modernize-use-nullptr): it means the 0 that the compiler compares with.
  friend auto operator<=>(const SrvKey&, const SrvKey&) = default;
  template <typename H>
  friend H AbslHashValue(H h, const SrvKey& key) {
    return H::combine(std::move(h), key.target, key.port, key.node, key.address, key.name);
  }
};

inline std::optional<SrvKey> KeyOfSrv(const Instance& instance) {
  const DnsAddresses& dns = instance.dns;
  SrvKey key{.target = instance.srv_target, .port = instance.service->port, .name = {}};
  switch (instance.srv_target) {
    case SrvTarget::kNone:
      return std::nullopt;
    case SrvTarget::kNode:
      key.node = instance.node.get();
      break;
    case SrvTarget::kName:
      key.name = LowerCase(dns.name_wire);
      break;
    case SrvTarget::kAddr:
      if (dns.for_any == AddressKind::kV4) {
        std::copy(dns.v4.begin(), dns.v4.end(), key.address.begin());
      } else {
        key.address = dns.v6;
      }
      break;
  }
  return key;
}

}  // namespace pharos::registry
