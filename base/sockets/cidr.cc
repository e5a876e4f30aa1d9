#include "base/sockets/cidr.h"
#include "base/text/text.h"

namespace pharos {

std::optional<Cidr> Cidr::Parse(std::string_view text) {
  const size_t slash = text.find('/');
  if (slash == std::string_view::npos) return std::nullopt;
  const std::optional<IpAddress> address = IpAddress::Parse(text.substr(0, slash));
  const std::string_view bits = text.substr(slash + 1);
  Cidr block;
  if (!address || !ParseInteger(bits, block.bits_) || block.bits_ < 0) return std::nullopt;
  block.address_ = *address;
  if (block.bits_ > static_cast<int>(address->octets().size()) * 8) return std::nullopt;
  return block;
}

bool Cidr::Contains(const IpAddress& address) const {
  if (address.is_v4() != address_.is_v4()) return false;
  const Octets ours = address_.octets(), theirs = address.octets();
  const auto whole = static_cast<size_t>(bits_) / 8;
  for (size_t i = 0; i < whole; ++i) {
    if (ours[i] != theirs[i]) return false;
  }
  const int rest = bits_ % 8;
  return rest == 0 || (ours[whole] ^ theirs[whole]) >> (8 - rest) == 0;
}

}  // namespace pharos
