// How DNS messages travel in the bytes of one connection. Bytes in, bytes out; no sockets or TLS.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/counter.h"
#include "base/octets.h"
#include "base/sockets/cidr.h"
#include "base/sockets/ip_address.h"

namespace pharos::dns {

// Stands for a client whose address a trusted proxy does not report, so that it does not get the
// proxy's permissions. It is 0.0.0.0, which is in no network that a client could be in.
inline constexpr IpAddress kUnknownClient;

struct FramedQuery {
  Octets message;  // Valid until the next call of the framing, and as long as its input.
  uint32_t request_id = 0;
  std::optional<IpAddress> client = std::nullopt;  // If a trusted proxy has named one.
};

// The other end of an HTTPS connection. What is borrowed outlives the framing.
struct HttpsPeer {
  IpAddress address;
  const std::vector<Cidr>& trusted_proxies;
  Counter& rejected;  // Requests that got an HTTP error.
};

// One thread. Each method appends to `output` what is to be sent.
class Framing {
 public:
  virtual ~Framing() = default;

  // Removes what it reads from the front of `input`. nullopt: no query can be handled now.
  virtual std::optional<FramedQuery> Next(std::string_view& input, std::string& output) = 0;
  // Follows each query, at once or later. An empty message: DNS has no response to it.
  virtual void Respond(uint32_t request_id, Octets message, std::string& output) = 0;
  // Before `output` is sent.
  virtual void Flush(std::string& output) { static_cast<void>(output); }
  // Before the connection is closed.
  virtual void SayGoodbye(std::string& output) { static_cast<void>(output); }
  // Whether no more queries will be read.
  virtual bool ended() const = 0;
  // About how much memory it holds for requests and responses.
  virtual size_t held_bytes() const { return 0; }
};

// TCP and TLS: each message follows its length (RFC 1035 section 4.2.2, RFC 7858 section 3.3).
class LengthFraming : public Framing {
 public:
  std::optional<FramedQuery> Next(std::string_view& input, std::string& output) override;
  void Respond(uint32_t request_id, Octets message, std::string& output) override;
  bool ended() const override { return ended_; }

 private:
  bool ended_ = false;
};

}  // namespace pharos::dns
