#include "dns/xdp/frame.h"

#include <netinet/in.h>

#include <algorithm>
#include <array>
#include <cstring>

#include "base/check.h"

namespace pharos::dns {
namespace {

constexpr size_t kMacBytes = 6, kEtherTypeAt = 12, kEthernetBytes = 14;
constexpr size_t kIpv4Bytes = 20, kIpv6Bytes = 40, kUdpBytes = 8;
constexpr size_t kIpv4SourceAt = 12, kIpv6SourceAt = 8;
constexpr uint16_t kEtherTypeIpv4 = 0x0800, kEtherTypeIpv6 = 0x86dd;
constexpr uint16_t kDoNotFragment = 0x4000;
constexpr size_t kHopLimitAt = 1;  // In the IP header, where the program has put it.

template <typename T>
T LoadRaw(const uint8_t* at) {
  T value;
  std::memcpy(&value, at, sizeof value);
  return value;
}

template <size_t kBytes>
void SwapWithNext(uint8_t* at) {
  const auto first = LoadRaw<std::array<uint8_t, kBytes>>(at);
  std::memcpy(at, at + kBytes, kBytes);
  std::memcpy(at + kBytes, first.data(), kBytes);
}

// The sums are in network byte order (RFC 1071 section 2B).
uint64_t SumBytes(const uint8_t* at, size_t count) {
  uint64_t sum = 0;
  for (; count >= 8; at += 8, count -= 8) {
    const auto words = LoadRaw<uint64_t>(at);
    sum += (words & 0xffffffff) + (words >> 32);
  }
  for (; count >= 2; at += 2, count -= 2) sum += LoadRaw<uint16_t>(at);
  return count == 0 ? sum : sum + htons(static_cast<uint16_t>(*at << 8));
}

uint16_t ChecksumOf(uint64_t sum) {
  sum = (sum & 0xffffffff) + (sum >> 32);
  for (int i = 0; i < 3; ++i) sum = (sum & 0xffff) + (sum >> 16);
  return ntohs(static_cast<uint16_t>(~sum));
}

// Both return the sum of the two addresses. They sum before they write: to read what was just
// written in smaller pieces would stall the processor.
uint64_t TurnIpv4Header(uint8_t* ip, uint16_t udp_bytes) {
  const uint64_t addresses = SumBytes(ip + kIpv4SourceAt, 8);
  const std::array<uint16_t, 5> words = {0x4500, static_cast<uint16_t>(kIpv4Bytes + udp_bytes), 0,
                                         kDoNotFragment,
                                         static_cast<uint16_t>(ip[kHopLimitAt] << 8 | IPPROTO_UDP)};
  uint64_t sum = addresses;
  for (size_t i = 0; i < words.size(); ++i) {
    StoreU16(ip + 2 * i, words[i]);
    sum += htons(words[i]);
  }
  StoreU16(ip + 10, ChecksumOf(sum));
  SwapWithNext<4>(ip + kIpv4SourceAt);
  return addresses;
}

uint64_t TurnIpv6Header(uint8_t* ip, uint16_t udp_bytes) {
  const uint64_t addresses = SumBytes(ip + kIpv6SourceAt, 32);
  ip[7] = ip[kHopLimitAt];
  StoreU32(ip, 6U << 28);
  StoreU16(ip + 4, udp_bytes);
  ip[6] = IPPROTO_UDP;
  SwapWithNext<16>(ip + kIpv6SourceAt);
  return addresses;
}

}  // namespace

bool QueryFrame::is_v4() const { return header_bytes_ == kEthernetBytes + kIpv4Bytes + kUdpBytes; }

bool QueryFrame::Read(MutableOctets buffer, size_t length) {
  if (length > buffer.size() || length <= kEthernetBytes) return false;
  const size_t ip_bytes = buffer[kEthernetBytes] >> 4 == 4 ? kIpv4Bytes : kIpv6Bytes;
  const size_t udp_at = kEthernetBytes + ip_bytes;
  if (length < udp_at + kUdpBytes) return false;
  const size_t udp_bytes = LoadU16(&buffer[udp_at + 4]);
  if (udp_bytes < kUdpBytes || udp_bytes > length - udp_at) return false;
  buffer_ = buffer;
  header_bytes_ = udp_at + kUdpBytes;
  message_bytes_ = udp_bytes - kUdpBytes;
  const size_t mtu = LoadU16(&buffer[kEtherTypeAt]);
  capacity_ = std::clamp(kEthernetBytes + mtu, header_bytes_, buffer.size()) - header_bytes_;
  return true;
}

uint8_t* QueryFrame::udp() const { return &buffer_[header_bytes_ - kUdpBytes]; }

// In both versions, the source and destination addresses end the header.
IpAddress QueryFrame::ReadIp(size_t index) const {
  return is_v4() ? IpAddress::V4(LoadRaw<std::array<uint8_t, 4>>(udp() - 8 + 4 * index))
                 : IpAddress::V6(LoadRaw<std::array<uint8_t, 16>>(udp() - 32 + 16 * index));
}

uint16_t QueryFrame::client_port() const { return LoadU16(udp()); }
SocketAddress QueryFrame::client() const { return {.ip = ReadIp(0), .port = client_port()}; }
SocketAddress QueryFrame::local() const { return {.ip = ReadIp(1), .port = LoadU16(udp() + 2)}; }

bool QueryFrame::HasIpOf(const QueryFrame& other, size_t index) const {
  if (header_bytes_ != other.header_bytes_) return false;
  const auto same = [&]<typename Word>(Word, size_t before_udp) {
    return LoadRaw<Word>(udp() - before_udp) == LoadRaw<Word>(other.udp() - before_udp);
  };
  return is_v4() ? same(uint32_t(), 8 - 4 * index)
                 : same(uint64_t(), 32 - 16 * index) && same(uint64_t(), 24 - 16 * index);
}

bool QueryFrame::HasClientIpOf(const QueryFrame& other) const { return HasIpOf(other, 0); }

bool QueryFrame::HasLocalOf(const QueryFrame& other) const {
  return HasIpOf(other, 1) && LoadU16(udp() + 2) == LoadU16(other.udp() + 2);
}

size_t QueryFrame::WriteResponse(Octets response) {
  CHECK(response.size() <= capacity_);
  uint8_t* const frame = buffer_.data();
  uint8_t* const udp = this->udp();
  const auto udp_bytes = static_cast<uint16_t>(kUdpBytes + response.size());
  uint64_t sum = LoadRaw<uint32_t>(udp) + SumBytes(response.data(), response.size()) +
                 htons(IPPROTO_UDP) + uint64_t{2} * htons(udp_bytes);
  sum += is_v4() ? TurnIpv4Header(frame + kEthernetBytes, udp_bytes)
                 : TurnIpv6Header(frame + kEthernetBytes, udp_bytes);
  SwapWithNext<kMacBytes>(frame);
  StoreU16(frame + kEtherTypeAt, is_v4() ? kEtherTypeIpv4 : kEtherTypeIpv6);
  SwapWithNext<2>(udp);
  StoreU16(udp + 4, udp_bytes);
  const uint16_t checksum = ChecksumOf(sum);
  StoreU16(udp + 6, checksum == 0 ? 0xffff : checksum);  // 0 would mean "none" (RFC 768).
  std::ranges::copy(response, udp + kUdpBytes);
  return header_bytes_ + response.size();
}

}  // namespace pharos::dns
