// Session resumption for servers by tickets (RFC 8446 section 4.6.1, RFC 5077). The keys exist only
// in memory and belong to one context, so new certificates or CAs also end all earlier tickets.
#pragma once

#include <openssl/ssl.h>

#include <array>
#include <cstdint>
#include <optional>

#include "absl/time/time.h"
#include "base/mutex.h"
#include "base/octets.h"
#include "base/times.h"

namespace pharos {

// A key encrypts new tickets for this long, and is accepted for as long again.
inline constexpr absl::Duration kTicketKeyRotation = absl::Hours(1);

struct TicketKey {
  std::array<uint8_t, 16> name{};
  std::array<uint8_t, 32> cipher_key{}, mac_key{};
  MonotonicTime created = MonotonicTime::InfinitePast();
};

// Any thread.
class TicketKeys {
 public:
  // The key for new tickets.
  TicketKey Current(MonotonicTime now);
  // nullopt if the key is unknown or too old.
  std::optional<TicketKey> Find(Octets name, MonotonicTime now) const;

 private:
  mutable Mutex mutex_;
  TicketKey current_ ABSL_GUARDED_BY(mutex_), previous_ ABSL_GUARDED_BY(mutex_);
};

// Makes a server's context issue and accept tickets, without early data. A ticket is not accepted
// once the client certificate in it has expired.
void UseSessionTickets(SSL_CTX* context);

}  // namespace pharos
