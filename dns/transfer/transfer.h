// Who may have the zone, and what they get for a question of theirs: from the question to the first
// octet of the answer. Pure but for what it counts.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "absl/time/time.h"
#include "base/clock.h"
#include "base/octets.h"
#include "base/sockets/cidr.h"
#include "base/sockets/ip_address.h"
#include "dns/transfer/zone_version.h"
#include "dns/transport/listener.h"
#include "dns/wire/query.h"
#include "dns/wire/tsig.h"
#include "dns/wire/types.h"

namespace pharos::dns {

// Transfers under way at once, of all clients; who comes then is refused, and tries again.
inline constexpr uint64_t kTransfersMax = 32;

// Immutable; a reload makes a new one with the same store.
struct TransferConfig {
  // From where the zone may be asked for; empty: from anywhere, with a key.
  std::vector<Cidr> allow;
  // One of them must have signed the question; empty: nobody needs to.
  std::vector<TsigKey> keys;
  std::shared_ptr<ZoneStore> store;

  const TsigKey* FindKey(const Name& name) const;
};

// The serial number that an IXFR question says the client has (RFC 1995 section 3); nullopt where
// it says none.
std::optional<uint32_t> ReadIxfrSerial(Octets request);

struct TransferAnswer {
  std::unique_ptr<MessageSource> messages;  // Or, if this is null,
  size_t reply_octets = 0;                  // so much was written into `reply`.
};
// Answers an AXFR or IXFR question for the zone. `config` is shared by the messages for as long as
// they last; the clock is borrowed for as long.
TransferAnswer AnswerTransfer(Octets request, const Query& query,
                              const std::shared_ptr<const TransferConfig>& config,
                              const IpAddress& client, Transport transport, const Clock& clock,
                              MutableOctets reply);

// The reply to a question that came with a signature: `reply_octets` of `reply`, signed in turn
// (RFC 8945 section 5.3); NOTAUTH where the signature is wrong; or TC where there is no room for
// both. Returns the length of what is in `reply` then.
size_t SignReply(Octets request, const Query& query, const TransferConfig& config,
                 const IpAddress& client, const Clock& clock, size_t octets_max,
                 MutableOctets reply, size_t reply_octets);

}  // namespace pharos::dns
