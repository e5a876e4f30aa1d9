// DNS over HTTPS (RFC 8484) as framings of a DNS listener's connection. They serve /dns-query and
// nothing else. The clock, for the Date header, is borrowed.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>

#include "base/clock.h"
#include "dns/transport/framing.h"

namespace pharos::http {

// Limits of one connection.
inline constexpr size_t kDohHeadBytesMax = size_t{96} * 1024;  // Any query fits, in base64.
inline constexpr uint32_t kDohStreamsMax = 100;
// Streams that end without their response, beyond one for each that has had it.
inline constexpr uint64_t kDohResetsMax = 500;
// Of requests, beyond which a stream is refused; and of responses that wait for flow control,
// beyond which no query is handled.
inline constexpr size_t kDohBufferedBytesMax = size_t{256} * 1024;

// One request at a time, as responses must keep their order.
std::unique_ptr<dns::Framing> MakeDohHttp1Framing(const dns::HttpsPeer& peer, const Clock& clock);
std::unique_ptr<dns::Framing> MakeDohHttp2Framing(const dns::HttpsPeer& peer, const Clock& clock);

// For the protocol that ALPN has selected, if any.
inline std::unique_ptr<dns::Framing> MakeDohFraming(std::string_view protocol,
                                                    const dns::HttpsPeer& peer,
                                                    const Clock& clock) {
  return protocol == "h2" ? MakeDohHttp2Framing(peer, clock) : MakeDohHttp1Framing(peer, clock);
}

}  // namespace pharos::http
