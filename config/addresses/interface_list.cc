#include "config/addresses/interface_list.h"

#include <ifaddrs.h>
#include <net/if.h>
#include <re2/re2.h>
#include <sys/socket.h>

#include <algorithm>
#include <bit>
#include <cerrno>
#include <cstring>
#include <functional>
#include <iterator>
#include <memory>
#include <optional>
#include <sstream>
#include <system_error>

#include "absl/cleanup/cleanup.h"
#include "absl/numeric/int128.h"
#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "base/files/file.h"
#include "base/sockets/cidr.h"
#include "base/status_macros.h"

namespace pharos::agent {
namespace {

constexpr size_t kRouteOctetsMax = size_t{1} << 20;

int AddressBits(const IpAddress& address) { return address.is_v4() ? 32 : 128; }

int PrefixBits(const InterfaceAddress& entry) {
  return entry.prefix_bits < 0 ? AddressBits(entry.address) : entry.prefix_bits;
}

absl::uint128 ToNumber(const IpAddress& address) {
  absl::uint128 number = 0;
  for (const uint8_t octet : address.octets()) number = number << 8 | octet;
  return number;
}

// Of the family of `like`; what goes beyond it is cut off.
IpAddress FromNumber(absl::uint128 number, const IpAddress& like) {
  std::array<uint8_t, 16> octets{};
  for (size_t i = octets.size(); i > 0; --i, number >>= 8) {
    octets[i - 1] = static_cast<uint8_t>(absl::Uint128Low64(number) & 0xff);
  }
  if (like.is_v6()) return IpAddress::V6(octets);
  return IpAddress::V4({octets[12], octets[13], octets[14], octets[15]});
}

// The part of an address that counts hosts, all ones.
absl::uint128 HostMask(const IpAddress& address, int prefix_bits) {
  const int host_bits = AddressBits(address) - prefix_bits;
  return host_bits >= 128 ? absl::Uint128Max() : (absl::uint128(1) << host_bits) - 1;
}

std::vector<std::string> Split(std::string_view text, char at) {
  return absl::StrSplit(std::string(text), at);
}

bool IsInAny(const IpAddress& address, std::string_view blocks) {
  for (const std::string& block : Split(blocks, ' ')) {
    if (const std::optional<Cidr> cidr = Cidr::Parse(block); cidr && cidr->Contains(address))
      return true;
  }
  return false;
}

// What no router sends on (RFC 6890), but for the networks of documents, which stand for public
// ones where things are tried out.
constexpr std::string_view kNotForwardable =
    "0.0.0.0/8 127.0.0.0/8 169.254.0.0/16 192.0.0.0/24 224.0.0.0/4 240.0.0.0/4 ::/128 ::1/128 "
    "fe80::/10 ff00::/8";

bool IsPrivateFor(AddressUse use, const IpAddress& address) {
  return address.IsPrivate() ||
         (use == AddressUse::kAdvertised && IsInAny(address, "198.18.0.0/15"));
}

// The blocks that an RFC sets aside.
constexpr std::pair<int, std::string_view> kRfcs[] = {
    {919, "255.255.255.255/32"},
    {1112, "224.0.0.0/4"},
    {1122, "0.0.0.0/8 127.0.0.0/8"},
    {1918, "10.0.0.0/8 172.16.0.0/12 192.168.0.0/16"},
    {2544, "198.18.0.0/15"},
    {2928, "2001::/16"},
    {3056, "2002::/16"},
    {3068, "192.88.99.0/24 2002:c058:6301::/120"},
    {3171, "224.0.0.0/4"},
    {3330,
     "0.0.0.0/8 10.0.0.0/8 127.0.0.0/8 169.254.0.0/16 172.16.0.0/12 192.0.2.0/24 192.88.99.0/24 "
     "192.168.0.0/16 198.18.0.0/15 224.0.0.0/4 240.0.0.0/4"},
    {3849, "2001:db8::/32"},
    {3927, "169.254.0.0/16"},
    {4193, "fc00::/7"},
    {4291, "::/96 fe80::/10 fec0::/10 ff00::/8"},
    {4380, "2001::/32"},
    {4773, "2001::/23"},
    {4843, "2001:10::/28"},
    {5180, "2001:2::/48"},
    {5735, "192.0.2.0/24 198.18.0.0/15 198.51.100.0/24 203.0.113.0/24"},
    {5737, "192.0.2.0/24 198.51.100.0/24 203.0.113.0/24"},
    {6052, "64:ff9b::/96"},
    {6333, "192.0.0.0/29"},
    {6598, "100.64.0.0/10"},
    {6666, "100::/64"},
    {6890,
     "0.0.0.0/8 10.0.0.0/8 100.64.0.0/10 127.0.0.0/8 169.254.0.0/16 172.16.0.0/12 192.0.0.0/24 "
     "192.0.2.0/24 192.88.99.0/24 192.168.0.0/16 198.18.0.0/15 198.51.100.0/24 203.0.113.0/24 "
     "240.0.0.0/4 ::/128 ::1/128 64:ff9b::/96 100::/64 2001::/23 2001:db8::/32 2002::/16 fc00::/7 "
     "fe80::/10"},
    {7335, "192.0.0.0/29"},
};

// Interfaces by the flag's name; nullopt for a name that is none.
std::optional<bool> HasFlag(const InterfaceAddress& entry, std::string_view flag) {
  const IpAddress& address = entry.address;
  const auto has = [&entry](uint32_t bit) { return (entry.flags & bit) != 0; };
  if (flag == "up") return entry.up;
  if (flag == "down") return !entry.up;
  if (flag == "broadcast") return has(IFF_BROADCAST);
  if (flag == "point-to-point") return has(IFF_POINTOPOINT);
  if (flag == "loopback") return has(IFF_LOOPBACK) || address.IsLoopback();
  if (flag == "multicast") return has(IFF_MULTICAST) || IsInAny(address, "224.0.0.0/4 ff00::/8");
  if (flag == "forwardable") return IsForwardable(address);
  if (flag == "unspecified") return address.IsUnspecified();
  if (flag == "link-local unicast") return IsLinkLocal(address);
  if (flag == "link-local multicast") return IsInAny(address, "224.0.0.0/24 ff02::/16");
  if (flag == "interface-local multicast") return IsInAny(address, "ff01::/16");
  if (flag == "global unicast") {
    return !address.IsUnspecified() && !address.IsLoopback() &&
           !IsInAny(address, "169.254.0.0/16 fe80::/10 224.0.0.0/4 ff00::/8 255.255.255.255/32");
  }
  return std::nullopt;
}

std::string WithPrefix(const IpAddress& address, int prefix_bits) {
  if (prefix_bits == AddressBits(address)) return address.ToString();
  return absl::StrCat(address.ToString(), "/", prefix_bits);
}

absl::Status BadArgument(std::string_view what, std::string_view given, std::string_view expected) {
  return absl::InvalidArgumentError(
      absl::StrFormat("unknown %s \"%s\"; expected %s", what, given, expected));
}

// What a selector asks of an interface.
using Wanted = std::function<bool(const InterfaceAddress&)>;

absl::StatusOr<Wanted> MatchExpression(std::string_view pattern, bool by_name) {
  const auto expression =
      std::make_shared<re2::RE2>(re2::StringPiece(pattern.data(), pattern.size()), RE2::Quiet);
  if (!expression->ok()) {
    return absl::InvalidArgumentError(absl::StrFormat(
        "\"%s\" is not a valid regular expression: %s", pattern, expression->error()));
  }
  return [expression, by_name](const InterfaceAddress& entry) {
    const std::string text = by_name ? entry.name : WithPrefix(entry.address, PrefixBits(entry));
    return RE2::PartialMatch(text, *expression) ||
           (by_name && !entry.label.empty() && RE2::PartialMatch(entry.label, *expression));
  };
}

absl::StatusOr<Wanted> MatchRfc(std::string_view number) {
  for (const auto& [rfc, blocks] : kRfcs) {
    if (absl::StrCat(rfc) != std::string(number)) continue;
    return
        [blocks = blocks](const InterfaceAddress& entry) { return IsInAny(entry.address, blocks); };
  }
  return BadArgument("RFC", number, "an RFC that reserves addresses, such as 1918 or 6890");
}

absl::StatusOr<Wanted> MatchNetwork(std::string_view text) {
  const std::optional<IpAddress> ip = IpAddress::Parse(text);
  const std::optional<Cidr> block =
      Cidr::Parse(ip ? absl::StrCat(ip->ToString(), "/", AddressBits(*ip)) : std::string(text));
  if (!block) return BadArgument("network", text, "one such as 10.0.0.0/8");
  return [block = *block](const InterfaceAddress& entry) { return block.Contains(entry.address); };
}

absl::StatusOr<Wanted> MatchSize(std::string_view text) {
  int bits = 0;
  if (!absl::SimpleAtoi(std::string(text), &bits) || bits < 0 || bits > 128) {
    return BadArgument("size", text, "a prefix length, such as 24");
  }
  return [bits](const InterfaceAddress& entry) { return PrefixBits(entry) == bits; };
}

absl::StatusOr<Wanted> MatchType(std::string_view text) {
  const std::string type = absl::AsciiStrToLower(std::string(text));
  if (type != "ip" && type != "ipv4" && type != "ipv6" && type != "unix") {
    return BadArgument("type", text, "IP, IPv4 or IPv6");
  }
  return [type](const InterfaceAddress& entry) {
    return type == "ip" || type == (entry.address.is_v4() ? "ipv4" : "ipv6");
  };
}

absl::StatusOr<Wanted> MatchFlag(std::string_view text) {
  const std::string flag = absl::AsciiStrToLower(std::string(text));
  if (!HasFlag(InterfaceAddress(), flag)) {
    return BadArgument("flag", text,
                       "up, down, forwardable, loopback, broadcast, multicast, point-to-point, "
                       "global unicast, link-local unicast or unspecified");
  }
  return [flag](const InterfaceAddress& entry) { return HasFlag(entry, flag).value_or(false); };
}

// Below 0, 0 or above it, as `a` comes before, beside or behind `b`; nullopt for an unknown key.
std::optional<int> Compare(const InterfaceAddress& a, const InterfaceAddress& b,
                           std::string_view key) {
  const auto order = [](const auto& x, const auto& y) { return x < y ? -1 : y < x ? 1 : 0; };
  // What is true comes first.
  const auto first = [](bool x, bool y) { return static_cast<int>(y) - static_cast<int>(x); };
  if (key == "address") {
    return a.address.is_v4() != b.address.is_v4() ? 0
                                                  : order(ToNumber(a.address), ToNumber(b.address));
  }
  if (key == "default") return first(a.default_route, b.default_route);
  if (key == "name") return order(a.name, b.name);
  if (key == "port") return 0;
  if (key == "private") return first(a.address.IsPrivate(), b.address.IsPrivate());
  if (key == "size") {
    return a.address.is_v4() != b.address.is_v4() ? 0 : order(PrefixBits(a), PrefixBits(b));
  }
  if (key == "type") return first(a.address.is_v4(), b.address.is_v4());
  return std::nullopt;
}

InterfaceList SelectUp(const InterfaceList& list, const Wanted& wanted) {
  InterfaceList found;
  std::copy_if(list.begin(), list.end(), std::back_inserter(found),
               [&wanted](const InterfaceAddress& entry) { return entry.up && wanted(entry); });
  return SortInterfaces(std::move(found), "default,type,size").value_or(InterfaceList());
}

std::string FlagNames(const InterfaceAddress& entry) {
  std::vector<std::string> names;
  for (const std::string_view flag :
       {"up", "broadcast", "loopback", "point-to-point", "multicast"}) {
    if (HasFlag(entry, flag).value_or(false)) names.emplace_back(flag);
  }
  return absl::StrJoin(names, "|");
}

std::string ToText(absl::uint128 number) {
  std::ostringstream text;
  text << number;
  return text.str();
}

std::string JoinOctets(const IpAddress& address, const char* form, std::string_view between) {
  std::string text;
  for (const uint8_t octet : address.octets()) {
    if (!text.empty()) text.append(between);
    absl::StrAppend(&text, std::string_view(form) == "02x" ? absl::StrFormat("%02x", octet)
                                                           : absl::StrCat(octet));
  }
  return text;
}

std::string BinaryText(const IpAddress& address) {
  std::string text;
  for (const uint8_t octet : address.octets()) {
    for (int bit = 7; bit >= 0; --bit) text.push_back((octet >> bit & 1) != 0 ? '1' : '0');
  }
  return text;
}

// The interface that the default route leaves by; IPv4's if there is one. Empty: there is none.
std::string DefaultRouteInterface() {
  const auto v4 = ReadFile("/proc/net/route", kRouteOctetsMax);
  if (v4.ok()) {
    std::string best;
    int best_metric = 0;
    for (const absl::string_view line : absl::StrSplit(*v4, '\n')) {
      // Iface Destination Gateway Flags RefCnt Use Metric Mask ...
      const std::vector<std::string> cells =
          absl::StrSplit(line, absl::ByAnyChar(" \t"), absl::SkipEmpty());
      int metric = 0;
      if (cells.size() < 8 || cells[1] != "00000000" || cells[7] != "00000000") continue;
      if (!absl::SimpleAtoi(cells[6], &metric)) continue;
      if (best.empty() || metric < best_metric) {
        best = cells[0];
        best_metric = metric;
      }
    }
    if (!best.empty()) return best;
  }
  const auto v6 = ReadFile("/proc/net/ipv6_route", kRouteOctetsMax);
  if (!v6.ok()) return {};
  for (const absl::string_view line : absl::StrSplit(*v6, '\n')) {
    // Destination and its prefix first, the interface last. Refused routes are on lo.
    const std::vector<std::string> cells = absl::StrSplit(line, ' ', absl::SkipEmpty());
    if (cells.size() < 10 || cells[1] != "00" || cells.back() == "lo") continue;
    if (cells[0].find_first_not_of('0') == std::string::npos) return cells.back();
  }
  return {};
}

int CountMaskBits(const sockaddr* mask, bool v4) {
  if (mask == nullptr) return -1;
  sockaddr_storage storage{};
  std::memcpy(&storage, mask, v4 ? sizeof(sockaddr_in) : sizeof(sockaddr_in6));
  // The kernel leaves the family of a mask empty at times.
  storage.ss_family = v4 ? AF_INET : AF_INET6;
  int bits = 0;
  const IpAddress address = SocketAddress::FromSockaddr(storage).ip;
  for (const uint8_t octet : address.octets()) bits += std::popcount(octet);
  return bits;
}

}  // namespace

InterfaceList WithAliasesOnTheirLinks(InterfaceList list) {
  for (InterfaceAddress& entry : list) {
    const size_t colon = entry.name.find(':');
    if (colon == std::string::npos) continue;
    entry.label = entry.name;
    entry.name.resize(colon);
    entry.default_route = entry.link_has_default_route;
  }
  return list;
}

bool IsForwardable(const IpAddress& address) { return !IsInAny(address, kNotForwardable); }

bool IsLinkLocal(const IpAddress& address) { return IsInAny(address, "169.254.0.0/16 fe80::/10"); }

absl::StatusOr<InterfaceList> ReadInterfaceAddresses() {
  ifaddrs* first = nullptr;
  if (getifaddrs(&first) != 0) {
    return absl::InvalidArgumentError(absl::StrFormat("cannot read the network interfaces: %s",
                                                      std::generic_category().message(errno)));
  }
  absl::Cleanup free_list = [first] { freeifaddrs(first); };
  const std::string default_route = DefaultRouteInterface();
  InterfaceList interfaces;
  for (const ifaddrs* entry = first; entry != nullptr; entry = entry->ifa_next) {
    if (entry->ifa_addr == nullptr) continue;
    const bool v4 = entry->ifa_addr->sa_family == AF_INET;
    if (!v4 && entry->ifa_addr->sa_family != AF_INET6) continue;
    sockaddr_storage storage{};
    std::memcpy(&storage, entry->ifa_addr, v4 ? sizeof(sockaddr_in) : sizeof(sockaddr_in6));
    const std::string name = entry->ifa_name;
    interfaces.push_back({.name = name,
                          .address = SocketAddress::FromSockaddr(storage).ip,
                          .up = (entry->ifa_flags & IFF_UP) != 0,
                          .prefix_bits = CountMaskBits(entry->ifa_netmask, v4),
                          .flags = entry->ifa_flags,
                          .default_route = default_route == name,
                          .link_has_default_route = name.starts_with(default_route + ":")});
  }
  return interfaces;
}

InterfaceList PrivateInterfaces(const InterfaceList& list, AddressUse use) {
  return SelectUp(
      list, [use](const InterfaceAddress& entry) { return IsPrivateFor(use, entry.address); });
}

InterfaceList PublicInterfaces(const InterfaceList& list, AddressUse use) {
  return SelectUp(list, [use](const InterfaceAddress& entry) {
    return !IsPrivateFor(use, entry.address) && IsForwardable(entry.address);
  });
}

absl::StatusOr<InterfaceList> FilterInterfaces(const InterfaceList& list, std::string_view selector,
                                               std::string_view argument, bool include) {
  const std::string name = absl::AsciiStrToLower(std::string(selector));
  std::vector<Wanted> alternatives;
  const auto add = [&](const absl::StatusOr<Wanted>& wanted) {
    if (wanted.ok()) alternatives.push_back(*wanted);
    return wanted.status();
  };
  if (name == "address" || name == "name") {
    RETURN_IF_ERROR(add(MatchExpression(argument, name == "name")));
  } else {
    for (const std::string& word : Split(argument, '|')) {
      if (name == "flag" || name == "flags") {
        RETURN_IF_ERROR(add(MatchFlag(word)));
      } else if (name == "network") {
        RETURN_IF_ERROR(add(MatchNetwork(word)));
      } else if (name == "rfc" || name == "rfcs") {
        RETURN_IF_ERROR(add(MatchRfc(word)));
      } else if (name == "size") {
        RETURN_IF_ERROR(add(MatchSize(word)));
      } else if (name == "type") {
        RETURN_IF_ERROR(add(MatchType(word)));
      } else if (name == "port") {
        RETURN_IF_ERROR(add([word](const InterfaceAddress&) { return word == "0"; }));
      } else {
        return BadArgument("selector", selector,
                           "address, flags, name, network, port, rfc, size or type");
      }
    }
  }
  // Several flags are wanted all, of anything else one is enough.
  const bool all = name == "flag" || name == "flags";
  InterfaceList found;
  for (const InterfaceAddress& entry : list) {
    const auto fits = [&entry](const Wanted& wanted) { return wanted(entry); };
    const bool matches =
        all ? std::ranges::all_of(alternatives, fits) : std::ranges::any_of(alternatives, fits);
    if (matches == include) found.push_back(entry);
  }
  return found;
}

absl::StatusOr<InterfaceList> SortInterfaces(InterfaceList list, std::string_view keys) {
  struct SortKey {
    std::string name;
    int sign;
  };
  std::vector<SortKey> order;
  for (const std::string& word : Split(keys, ',')) {
    std::string name = absl::AsciiStrToLower(absl::StripAsciiWhitespace(word));
    const int sign = name.starts_with('-') ? -1 : 1;
    if (name.starts_with('-') || name.starts_with('+')) name.erase(0, 1);
    if (!Compare(InterfaceAddress(), InterfaceAddress(), name)) {
      return BadArgument("sort key", word,
                         "address, default, name, port, private, size or type, optionally prefixed "
                         "with - to reverse the order");
    }
    order.push_back({std::move(name), sign});
  }
  std::stable_sort(list.begin(), list.end(), [&order](const auto& a, const auto& b) {
    for (const SortKey& key : order) {
      const int difference = key.sign * Compare(a, b, key.name).value_or(0);
      if (difference != 0) return difference < 0;
    }
    return false;
  });
  return list;
}

absl::StatusOr<InterfaceList> UniqueInterfaces(const InterfaceList& list,
                                               std::string_view attribute) {
  const std::string by = absl::AsciiStrToLower(std::string(attribute));
  if (by != "address" && by != "name") return BadArgument("unique", attribute, "address or name");
  InterfaceList found;
  for (const InterfaceAddress& entry : list) {
    const bool again = !found.empty() && (by == "name" ? found.back().name == entry.name
                                                       : found.back().address == entry.address);
    if (!again) found.push_back(entry);
  }
  return found;
}

absl::StatusOr<InterfaceList> MoveAddresses(InterfaceList list, std::string_view operation,
                                            std::string_view value) {
  const std::string name = absl::AsciiStrToLower(std::string(operation));
  const bool is_mask = name == "mask";
  if (!is_mask && name != "address" && name != "network") {
    return BadArgument("math", operation, "address, mask or network");
  }
  int64_t number = 0;
  const bool has_sign = value.starts_with('+') || value.starts_with('-');
  const std::string_view digits = value.starts_with('+') ? value.substr(1) : value;
  if (has_sign == is_mask || !absl::SimpleAtoi(std::string(digits), &number)) {
    return BadArgument(
        "value", value,
        is_mask ? "a prefix length, such as 24" : "a signed number, such as +1 or -1");
  }
  for (InterfaceAddress& entry : list) {
    const IpAddress address = entry.address;
    const absl::uint128 hosts = HostMask(address, PrefixBits(entry));
    const auto distance = static_cast<absl::uint128>(absl::int128(number));
    if (name == "address") {
      entry.address = FromNumber(ToNumber(address) + distance, address);
    } else if (name == "network") {
      // Within the network: -1 is its last address.
      entry.address = FromNumber((ToNumber(address) & ~hosts) + (distance & hosts), address);
    } else if (number > AddressBits(address)) {
      return BadArgument("value", value, absl::StrFormat("at most %d", AddressBits(address)));
    } else {
      const int bits = static_cast<int>(number);
      entry.address = FromNumber(ToNumber(address) & ~HostMask(address, bits), address);
      entry.prefix_bits = std::min(bits, PrefixBits(entry));
    }
  }
  return list;
}

absl::StatusOr<std::string> InterfaceAttribute(const InterfaceAddress& entry,
                                               std::string_view name) {
  const std::string attribute = absl::AsciiStrToLower(std::string(name));
  const IpAddress& address = entry.address;
  const int bits = PrefixBits(entry);
  const int host_bits = AddressBits(address) - bits;
  const absl::uint128 hosts = HostMask(address, bits);
  const absl::uint128 network = ToNumber(address) & ~hosts;
  const auto at = [&address](absl::uint128 number) {
    return FromNumber(number, address).ToString();
  };
  if (attribute == "address" || attribute == "host") return address.ToString();
  if (attribute == "name") return entry.name;
  if (attribute == "string") return WithPrefix(address, bits);
  if (attribute == "type") return address.is_v4() ? "IPv4" : "IPv6";
  if (attribute == "flags") return FlagNames(entry);
  if (attribute == "mask_bits") return absl::StrCat(bits);
  if (attribute == "netmask") return at(~hosts);
  if (attribute == "network") return WithPrefix(FromNumber(network, address), bits);
  if (attribute == "size")
    return host_bits >= 128 ? "340282366920938463463374607431768211456" : ToText(hosts + 1);
  if (attribute == "first_usable") return at(host_bits < 2 ? network : network + 1);
  // Of IPv4 the very last address is the broadcast one.
  if (attribute == "last_usable")
    return at(network + hosts - (address.is_v4() && host_bits > 1 ? 1 : 0));
  if (attribute == "broadcast" && address.is_v4()) return at(network + hosts);
  if (attribute == "uint32" && address.is_v4()) return ToText(ToNumber(address));
  if (attribute == "uint128" && address.is_v6()) return ToText(ToNumber(address));
  if (attribute == "hex") return JoinOctets(address, "02x", "");
  if (attribute == "octets") return JoinOctets(address, "d", " ");
  if (attribute == "binary") return BinaryText(address);
  if (attribute == "port") return "0";
  return BadArgument("attribute", name,
                     "an attribute such as address, name, network, netmask, string or type");
}

std::string DescribeInterface(const InterfaceAddress& entry) {
  return absl::StrCat(entry.name, " ", WithPrefix(entry.address, PrefixBits(entry)),
                      entry.up ? "" : " (down)");
}

}  // namespace pharos::agent
