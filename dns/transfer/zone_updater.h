// Keeps a zone of somebody else's primary as the registry is, by dynamic updates (RFC 2136), where
// zones cannot be transferred. Pure: it says which message is next and is given the reply.
//
// Whoever writes into the zone besides keeps what is theirs: for each record that is written there
// is a marker, a TXT record below `_pharos-*` in the same update, and what has no marker is never
// deleted. The markers are all that is remembered, so any server can go on where another one
// stopped.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "absl/time/time.h"
#include "base/octets.h"
#include "base/random.h"
#include "dns/transfer/zone_content.h"
#include "dns/wire/name.h"
#include "dns/wire/tsig.h"
#include "dns/wire/types.h"

namespace pharos::dns {

inline constexpr Opcode kOpcodeUpdate = Opcode{5};

// One record that is ours, as a marker names it: the labels of its owner below the domain, its type
// and its RDATA.
struct MarkedRecord {
  std::string labels;  // Wire form without a root label.
  RrType type = RrType::kA;
  std::string rdata;

  // Text for a TXT record, and back; nullopt for what is no marker.
  std::string ToMarker() const;
  static std::optional<MarkedRecord> FromMarker(std::string_view text);
  // NOLINTNEXTLINE(modernize-use-nullptr): it means the 0 that the compiler compares with.
  friend auto operator<=>(const MarkedRecord&, const MarkedRecord&) = default;
  template <typename H>
  friend H AbslHashValue(H h, const MarkedRecord& record) {
    return H::combine(std::move(h), record.labels, record.type, record.rdata);
  }
};

class ZoneUpdater {
 public:
  // How often the primary is asked whether somebody else has changed its zone, and how long at
  // least all is left as it is after it was put right.
  static constexpr absl::Duration kWatchInterval = absl::Seconds(2);
  static constexpr absl::Duration kRepairInterval = absl::Seconds(10);
  // How often all is looked at whatever the serial number says: a change just before one of ours
  // does not show in that. Records that were refused are then tried again.
  static constexpr absl::Duration kAuditInterval = absl::Minutes(10);
  // After a failure; doubles up to the second.
  static constexpr absl::Duration kRetryInterval = absl::Seconds(1);
  static constexpr absl::Duration kRetryIntervalMax = absl::Seconds(15);

  struct Counts {
    uint64_t updates = 0, records_added = 0, records_removed = 0;
    uint64_t refused_records = 0;  // Which the primary does not take.
    uint64_t failures = 0, repairs = 0;
  };

  // `domain` is at or below `zone`.
  ZoneUpdater(const Name& zone, const Name& domain, std::optional<TsigKey> key, uint64_t seed);
  ZoneUpdater(const ZoneUpdater&) = delete;
  ZoneUpdater& operator=(const ZoneUpdater&) = delete;

  // What is to be there changes so; at first nothing is.
  void Change(const ZoneChange& change);
  // Everything about the primary is forgotten, as another server may write to it meanwhile.
  void Forget();

  // The next message, to be sent by TCP; nullopt while there is nothing to do, or a reply is
  // awaited.
  std::optional<std::vector<uint8_t>> TakeMessage(absl::Time now);
  // When to call it again, unless something happens before.
  absl::Time next_due() const;
  // What became of the last message.
  void OnReply(Octets reply, absl::Time now);
  void OnFailure(std::string why, absl::Time now);

  const Counts& counts() const { return counts_; }
  // For the log: why the last try failed, empty once one has gone through; and the record that the
  // primary refused last, with its answer.
  const std::string& failure() const { return failure_; }
  const std::string& last_refusal() const { return last_refusal_; }
  // Records that are still to be written or removed.
  size_t backlog() const { return to_do_.size(); }

 private:
  enum class Phase : uint8_t { kReadIndex, kReadBuckets, kWrite, kReadSerial, kWatch };
  // The messages of Phase::kWrite.
  enum class Request : uint8_t {
    kUpdate,
    kProbe,      // Whether the primary takes any update, after it has refused one.
    kTestRrset,  // Whether it exists: a question would be answered from a wildcard too.
    kReadRrset,
  };
  using RrsetKey = std::pair<std::string, RrType>;  // With labels as a MarkedRecord has them.
  struct Step {
    MarkedRecord record;
    std::optional<uint32_t> ttl_s;  // nullopt: removed.
  };

  std::vector<uint8_t> MakeQuestion(const std::string& labels, RrType type);
  bool IsTaken(const MarkedRecord& record) const;
  void ChooseSteps();
  std::vector<uint8_t> MakeUpdate();
  std::string WhyNotProven(Octets reply, absl::Time now);
  void OnRrsetTested(uint16_t rcode, absl::Time now);
  void OnProbed(uint16_t rcode, absl::Time now);
  void Fail(std::string why, absl::Time now);
  void OnRrset(Octets reply);
  void OnTexts(Octets reply);
  void OnSerial(Octets reply, absl::Time now);
  void OnWritten(uint16_t rcode, absl::Time now);
  void FinishReading();
  std::vector<uint8_t> Seal(std::vector<uint8_t> message, absl::Time now);

  const Name zone_, domain_;
  const std::string domain_labels_;  // Of the domain below the zone.
  const std::optional<TsigKey> key_;
  Random random_;
  Phase phase_ = Phase::kReadIndex;
  Request request_ = Request::kUpdate;
  bool awaiting_ = false;
  uint16_t id_ = 0;
  std::optional<TsigContext> context_;
  absl::Time due_ = absl::InfinitePast();
  absl::Duration retry_ = kRetryInterval;
  absl::Time repaired_ = absl::InfinitePast();
  absl::Time read_ = absl::InfinitePast();           // When the markers last were.
  absl::Time first_refused_ = absl::InfinitePast();  // Of `refused_`.
  std::optional<uint32_t> serial_;                   // Of the zone when we had last written.

  absl::flat_hash_map<MarkedRecord, uint32_t> wanted_;  // With their TTL.
  // What has a marker, with the TTL that was written; kUnknownTtl where that was not by us.
  absl::flat_hash_map<MarkedRecord, uint32_t> known_;
  std::set<MarkedRecord> to_do_;               // Name by name.
  absl::flat_hash_set<MarkedRecord> refused_;  // Until they are wanted anew, or an audit.
  std::vector<Step> steps_;                    // Of the update under way.
  size_t steps_max_;                           // Fewer after a refusal, to find whose it is.
  int trusted_refusals_ = 0;                   // Until the next probe.
  std::vector<std::string> buckets_;           // And groups, to be read, the last first.
  // The RDATA without a marker, of the RRsets that were read or made since the markers were read.
  absl::flat_hash_map<RrsetKey, std::vector<std::string>> foreign_;
  absl::flat_hash_set<RrsetKey> unread_;  // What the update under way takes not to exist.
  std::vector<RrsetKey> to_read_;         // Before the next update, the last first.
  Counts counts_;
  std::string failure_, last_refusal_;
};

}  // namespace pharos::dns
