// Reads a frame that program.bpf.c has redirected, and turns it into the response in place. Pure.
#pragma once

#include <cstddef>
#include <cstdint>

#include "base/octets.h"
#include "base/sockets/ip_address.h"

namespace pharos::dns {

class QueryFrame {
 public:
  // No frame: only to be assigned to.
  QueryFrame() = default;
  // `buffer` is the whole space that the response may use. The frame is its first `length` bytes.
  // Returns false if the headers do not fit into those. The program has verified the checksums.
  bool Read(MutableOctets buffer, size_t length);

  Octets message() const { return buffer_.subspan(header_bytes_, message_bytes_); }
  // The length of the longest response that fits both the buffer and the next hop's MTU.
  size_t capacity() const { return capacity_; }
  SocketAddress client() const;
  SocketAddress local() const;
  uint16_t client_port() const;
  // Whether local(), or the IP address of client(), is the same. Much cheaper than to read them.
  bool HasLocalOf(const QueryFrame& other) const;
  bool HasClientIpOf(const QueryFrame& other) const;

  // Overwrites the frame and returns its new length. `response` is at most capacity() long.
  size_t WriteResponse(Octets response);

 private:
  bool is_v4() const;
  uint8_t* udp() const;
  // Index 0 is the source address, and 1 the destination.
  IpAddress ReadIp(size_t index) const;
  bool HasIpOf(const QueryFrame& other, size_t index) const;

  MutableOctets buffer_;
  size_t header_bytes_ = 0;
  size_t message_bytes_ = 0;
  size_t capacity_ = 0;
};

}  // namespace pharos::dns
