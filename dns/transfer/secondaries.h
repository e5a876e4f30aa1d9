// The secondaries in `zone_transfer.notify`: sends them NOTIFY for each zone, asks for their serial
// numbers, and says which have a problem. Pure: it is given the time and the responses.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/clock.h"
#include "dns/transfer/notify.h"
#include "dns/transfer/zone_problem.h"
#include "dns/transfer/zone_version.h"

namespace pharos::dns {

class Secondaries {
 public:
  // A secondary lags once it has lacked a version for this long.
  static constexpr absl::Duration kLagMax = absl::Seconds(10);
  // How often it is asked for its serial number while it may be behind, and otherwise.
  static constexpr absl::Duration kPollBehind = absl::Seconds(3);
  static constexpr absl::Duration kPollCurrent = absl::Seconds(30);

  // `store` is borrowed. A secondary need not have all of `zones`.
  Secondaries(const std::vector<Name>& zones, const std::vector<NotifyTarget>& targets,
              const ZoneStore& store, const Clock& clock, uint64_t seed);

  // The store has a newer version. `is_first`: it had none (see Notifier::RepeatOnce).
  void Announce(bool is_first, MonotonicTime now);
  std::vector<Notifier::Outgoing> TakeDue(MonotonicTime now);
  MonotonicTime next_due() const;
  void OnMessage(const SocketAddress& from, Octets message, MonotonicTime now);

  Notifier::Counts counts() const;
  std::vector<ZoneProblem> Problems(MonotonicTime now) const;

 private:
  // A secondary that signs counts its own serial numbers, so only a change of one says anything.
  struct OwnSerials {
    uint32_t last = 0;
    MonotonicTime changed = MonotonicTime::InfinitePast();
    uint32_t loaded = 0;             // Our serial number of the version that it is taken to serve.
    bool has_other_primary = false;  // It has followed a change without a transfer from here.
  };

  // One zone at one secondary.
  struct Copy {
    size_t zone = 0, target = 0;
    MonotonicTime next_poll = MonotonicTime::InfiniteFuture();
    std::optional<uint16_t> poll_id = std::nullopt;  // Of the unanswered SOA query.
    std::string poll_error = {};                     // Empty: the last one was answered.
    MonotonicTime poll_error_since = MonotonicTime::InfiniteFuture();
    std::optional<uint32_t> serial = std::nullopt;  // nullopt: unknown.
    MonotonicTime serial_time = MonotonicTime::InfinitePast();
    uint32_t missing_serial = 0;  // The oldest version that it may lack.
    MonotonicTime missing_since = MonotonicTime::InfiniteFuture();
    std::optional<OwnSerials> own = std::nullopt;  // Only if it signs.
  };

  std::vector<uint8_t> MakePoll(Copy& copy, MonotonicTime now);
  void OnPollFailed(Copy& copy, std::string why, MonotonicTime now);
  void OnSerial(Copy& copy, uint32_t serial, MonotonicTime now);
  // Returns which of our serial numbers that of a signing secondary stands for.
  uint32_t TranslateOwnSerial(Copy& copy, uint32_t serial, MonotonicTime now) const;
  // Whether the secondary is configured for another of the zones, and not for this one.
  bool IsUnused(const Copy& copy) const;
  std::optional<ZoneProblem> JudgeSerial(const Copy& copy, MonotonicTime now) const;
  // Appends to `what` why the secondary is behind.
  ZoneProblem DescribeBehind(const Copy& copy, std::string_view kind,
                             const std::string& what) const;
  ZoneProblem Describe(const Copy& copy, std::string_view kind, const std::string& what) const;

  const std::vector<Name> zones_;
  const std::vector<NotifyTarget> targets_;
  const ZoneStore& store_;
  const Clock& clock_;  // For the dates in signatures and serial numbers.
  Random random_;
  std::vector<Notifier> notifiers_;  // By zone.
  std::vector<Copy> copies_;
  uint32_t serial_ = 0;
  int64_t serial_unix_s_ = 0;
  MonotonicTime announced_ = MonotonicTime::InfinitePast();
};

}  // namespace pharos::dns
