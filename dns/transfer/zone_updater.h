// Keeps the catalog's records in another server's zone by dynamic updates (RFC 2136). Pure: it says
// which messages to send, and is given the responses.
//
// Records without a marker (update_markers.h) are never deleted. The markers are the only state, so
// any server can continue where another stopped.
//
// Several datacenters may write to one domain. The TXT record `_pharos-owner` names the one that
// writes names without a datacenter label; the others write only below their own label.
//
// An audit compares the primary with the plan (update_plan.h). It only reads, in pipelined batches,
// and any update goes before its next batch.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/octets.h"
#include "base/random.h"
#include "dns/transfer/update_plan.h"
#include "dns/transfer/zone_content.h"
#include "dns/wire/name.h"
#include "dns/wire/tsig.h"
#include "dns/wire/types.h"

namespace pharos::dns {

inline constexpr Opcode kOpcodeUpdate = Opcode{5};

class ZoneUpdater {
 public:
  // How often the primary is asked whether others have changed its zone, and the shortest pause
  // between the audits that this causes.
  static constexpr absl::Duration kWatchInterval = absl::Seconds(2);
  static constexpr absl::Duration kRepairInterval = absl::Seconds(10);
  // How often there is an audit whatever the serial number says: a change just before one of ours
  // does not show in that.
  static constexpr absl::Duration kAuditInterval = absl::Minutes(10);
  // After a failure; doubles up to the second.
  static constexpr absl::Duration kRetryInterval = absl::Seconds(1);
  static constexpr absl::Duration kRetryIntervalMax = absl::Seconds(15);

  struct Counts {
    uint64_t updates = 0, records_added = 0, records_removed = 0;
    uint64_t refused_records = 0;  // Retries do not count.
    uint64_t failures = 0, repairs = 0;
  };

  // `domain` is at or below `zone`; `datacenter` is in lower case.
  ZoneUpdater(const Name& zone, const Name& domain, const std::string& datacenter,
              std::optional<TsigKey> key, const Clock& clock, uint64_t seed);
  ZoneUpdater(const ZoneUpdater&) = delete;
  ZoneUpdater& operator=(const ZoneUpdater&) = delete;

  // What is to be there changes so; at first nothing is.
  void Change(const ZoneChange& change) { plan_.Change(change); }
  // Everything about the primary is forgotten, as another server may write to it meanwhile.
  void Forget();

  // The messages to send on one new TCP connection; none while there is nothing to do or
  // is_waiting().
  std::vector<std::vector<uint8_t>> TakeMessages(MonotonicTime now);
  bool is_waiting() const { return !requests_.empty(); }
  // When to call TakeMessages again, unless something happens before.
  MonotonicTime next_due() const;
  // Responses may come in any order.
  void OnResponse(Octets response, MonotonicTime now);
  // The connection failed, closed or timed out.
  void OnFailure(std::string why, MonotonicTime now);

  const Counts& counts() const { return counts_; }
  // Why the last attempt failed; empty once one has succeeded.
  const std::string& failure() const { return failure_; }
  // Whether zone_update.zone or zone_update.key may be the cause of that.
  bool suspects_settings() const { return suspects_settings_; }
  // The record that the primary refused last, with its response.
  const std::string& last_refusal() const { return last_refusal_; }
  size_t refused_now() const { return plan_.refused().size(); }
  // Records that are still to be written or removed.
  size_t backlog() const { return plan_.backlog(); }
  // The datacenter that owns the domain; empty while that is unknown.
  const std::string& owner() const { return owner_; }

 private:
  enum class Audit : uint8_t { kOwner, kMarkers, kClaim, kRecords, kDone };
  enum class Kind : uint8_t {
    kUpdate,
    kProbe,      // Whether the primary takes any update, after it has refused one.
    kTestRrset,  // Whether it exists: a query would be answered from a wildcard too.
    kClaim,      // Writes the owner. This and those above are updates, the rest are queries.
    kReadRrset,
    kOwner,
    kMarkers,
    kVerify,
    kSerial,
  };
  struct Request {
    Kind kind;
    RrsetKey rrset = {};
    size_t tree = 0;  // For kMarkers, with the node's digits.
    std::string digits = {};
    std::optional<TsigContext> signer = std::nullopt;
  };
  using Messages = std::vector<std::vector<uint8_t>>;

  static bool IsUpdate(Kind kind) { return kind <= Kind::kClaim; }
  void AddWrites(MonotonicTime now, Messages& messages);
  void AddAudit(MonotonicTime now, Messages& messages);
  void Add(Request request, MonotonicTime now, Messages& messages);
  std::vector<uint8_t> MakeUpdate(uint16_t id, const Request& request);
  void StartAudit();
  void AfterMarkers();
  void StartVerifying();

  void OnAnswer(const Request& request, Octets response, MonotonicTime now);
  void OnUpdateResult(const Request& request, Rcode rcode, MonotonicTime now);
  void OnOwner(const ZoneRecords& texts, MonotonicTime now);
  void OnSerial(std::optional<uint32_t> serial, MonotonicTime now);
  void OnWritten(Rcode rcode, MonotonicTime now);
  void OnRefused(Rcode rcode, MonotonicTime now);
  void Fail(std::string why, MonotonicTime now, bool suspects_settings = false);

  const Name zone_, domain_;
  const std::string domain_labels_;  // Of the domain below the zone.
  const std::string datacenter_;
  const std::optional<TsigKey> key_;
  const Clock& clock_;  // For the dates in signatures.
  Random random_;
  UpdatePlan plan_;
  std::string owner_;

  std::map<uint16_t, Request> requests_;  // Unanswered, by ID.
  bool any_answered_ = false;             // On this connection.
  bool pipelines_ = true;
  MonotonicTime not_before_ = MonotonicTime::InfinitePast();
  absl::Duration retry_ = kRetryInterval;

  PlannedUpdate update_;                      // The last one sent.
  size_t steps_max_ = UpdatePlan::kStepsMax;  // Fewer after a refusal, to find its cause.
  int trusted_refusals_ = 0;                  // Until the next probe.
  bool needs_probe_ = false;
  std::set<RrsetKey> to_test_, to_read_;  // Before the next update.

  Audit audit_ = Audit::kOwner;
  bool needs_claim_ = false;
  bool wiped_ = false;  // No update can succeed before the markers have been read again.
  std::optional<RrsetKey> verified_to_;  // nullopt: the end has been reached.
  std::set<RrsetKey> to_verify_;
  absl::Duration audit_time_;  // Spent waiting for this audit's responses.
  MonotonicTime last_event_;   // When the last request was sent or answered.
  MonotonicTime next_audit_ = MonotonicTime::InfiniteFuture();
  MonotonicTime earliest_repair_ = MonotonicTime::InfinitePast();
  MonotonicTime handover_ends_ = MonotonicTime::InfinitePast();
  MonotonicTime next_watch_ = MonotonicTime::InfinitePast();
  std::optional<uint32_t> serial_;  // nullopt: not read since the last update.

  Counts counts_;
  std::string failure_, last_refusal_;
  bool suspects_settings_ = false;
};

}  // namespace pharos::dns
