// Telling secondaries that there is a newer zone (NOTIFY, RFC 1996): whom, when, and until they
// have answered. Pure: it is given the time and what came, and says what to send.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "base/clock.h"
#include "base/octets.h"
#include "base/random.h"
#include "base/sockets/ip_address.h"
#include "dns/wire/name.h"
#include "dns/wire/tsig.h"

namespace pharos::dns {

// Every secondary is told of every version. One that does not answer is told again after a second,
// then after twice as long, and so on up to this.
inline constexpr absl::Duration kNotifyIntervalMax = absl::Seconds(10);
// For a secondary that uses only other zones of this agent.
inline constexpr absl::Duration kUnusedNotifyInterval = absl::Minutes(1);

struct NotifyTarget {
  // Reads `ADDRESS[:PORT] [KEY]`: port 53 unless given, and the name of one of `keys` where the
  // secondary wants the message signed. InvalidArgument says what was given and expected.
  static absl::StatusOr<NotifyTarget> Parse(std::string_view text,
                                            const std::vector<TsigKey>& keys);

  SocketAddress address;
  std::optional<TsigKey> key;
  friend bool operator==(const NotifyTarget&, const NotifyTarget&) = default;
};

class Notifier {
 public:
  struct Outgoing {
    SocketAddress to;
    std::vector<uint8_t> message;
  };
  struct Counts {
    uint64_t sent = 0, answered = 0, refused = 0;
  };

  struct Status {
    bool accepted = false;  // Whether its last response did.
    std::string refusal;    // Otherwise, why not.
    MonotonicTime refused_since = MonotonicTime::InfiniteFuture();
    MonotonicTime silent_since = MonotonicTime::InfiniteFuture();
  };

  Notifier(const Name& zone, const std::vector<NotifyTarget>& targets, const Clock& clock,
           uint64_t seed);

  // There is a newer zone; `soa_rdata` is its SOA record's.
  void Announce(const std::string& soa_rdata, MonotonicTime now);
  // Transfers have failed until now, so each secondary is told once more after it has answered:
  // BIND answers a NOTIFY that comes during a failing transfer, and then waits for its own timer.
  void RepeatOnce();
  // What is to be sent now.
  std::vector<Outgoing> TakeDue(MonotonicTime now);
  // When something next is; InfiniteFuture while everybody knows.
  MonotonicTime next_due() const;
  // What came from an address; ignored unless it answers what was sent there.
  void OnMessage(const SocketAddress& from, Octets message, MonotonicTime now);
  const Counts& counts() const { return counts_; }
  // `target` is an index of the constructor's list.
  const Status& StatusOf(size_t target) const { return targets_[target].status; }
  // An unused target is notified every kUnusedNotifyInterval, however often the zone changes.
  void SetUnused(size_t target, bool unused);

 private:
  struct Target {
    NotifyTarget target;
    bool waiting = false;
    bool repeat = false;
    bool unused = false;
    Status status;
    std::optional<uint16_t> id;  // Of what was sent last, if that is about the newest zone.
    absl::Duration interval;
    MonotonicTime due = MonotonicTime::InfiniteFuture();
    std::optional<TsigContext> context;
  };

  const Name zone_;
  std::string soa_rdata_;
  std::vector<Target> targets_;
  const Clock& clock_;  // For the dates in signatures.
  Random random_;
  Counts counts_;
};

}  // namespace pharos::dns
