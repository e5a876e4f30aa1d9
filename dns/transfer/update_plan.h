// Which records a zone_update primary should have, which it is known to have, and so what the next
// update should contain. ZoneUpdater exchanges the messages.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "absl/container/flat_hash_map.h"
#include "base/times.h"
#include "dns/transfer/refused_records.h"
#include "dns/transfer/update_markers.h"
#include "dns/transfer/zone_content.h"

namespace pharos::dns {

using RrsetKey = std::pair<std::string, RrType>;  // With labels as a MarkedRecord has them.

// The contents of one update.
struct PlannedUpdate {
  struct Step {
    MarkedRecord record;
    std::optional<uint32_t> ttl_s;  // nullopt: the record is removed.
    size_t tree = 0;                // Of its marker, in UpdatePlan::trees().
  };
  std::vector<Step> steps;
  std::set<RrsetKey> assumed_absent;  // Prerequisites: most RRsets are new, and need not be read.
};

class UpdatePlan {
 public:
  static constexpr size_t kStepsMax = 128;

  // `domain_bytes` is the length of the domain's labels below the zone.
  UpdatePlan(std::string datacenter, size_t domain_bytes);

  // Changes the wanted records. They are written before any repair.
  void Change(const ZoneChange& change);

  // Forgets all that is known about the primary. Only a datacenter that owns the domain writes
  // names without a datacenter label.
  void Reset(bool owns_domain);
  bool owns_domain() const { return owns_domain_; }
  // New markers go into the first.
  std::vector<MarkerTree>& trees() { return trees_; }
  void OnMarkersRead(size_t tree, const std::string& digits, const ZoneRecords& texts);
  // The datacenter that wrote the domain's markers; empty if there are none.
  std::string FindAuthorOfMarkers() const;
  // Call once all markers have been read after Reset. Next returns nothing before.
  void StartWriting();
  bool is_writing() const { return is_writing_; }

  // Has no steps if there is nothing to write now.
  PlannedUpdate Next(size_t steps_max, MonotonicTime now);
  void OnAccepted(const PlannedUpdate& update, MonotonicTime now);
  void OnRefused(const MarkedRecord& record, MonotonicTime now);
  // The primary's records in an RRset that is known to exist, or none if it does not.
  void OnRrsetRead(const RrsetKey& rrset, const ZoneRecords& records);

  // For an audit: the wanted RRset that follows `after`, of those with a marker.
  std::optional<RrsetKey> NextToVerify(const RrsetKey& after);
  // The answer to a query for such an RRset, which may come from a wildcard.
  void Verify(const RrsetKey& rrset, const ZoneRecords& answer);

  size_t backlog() const { return to_do_.size(); }
  const RefusedRecords& refused() const { return refused_; }

 private:
  // The records of an RRset that have no marker.
  struct Foreign {
    std::set<std::string> rdata;  // With names in lower case.
    uint32_t ttl_s = 0;
  };

  bool IsInScope(const std::string& labels) const;
  std::optional<size_t> FindMarker(const MarkedRecord& record) const;
  bool IsTaken(const MarkedRecord& record) const;
  // What the record needs; nullopt if nothing.
  std::optional<PlannedUpdate::Step> StepFor(const MarkedRecord& record, bool rewrite) const;
  size_t AddStep(PlannedUpdate::Step step, PlannedUpdate& update) const;
  // False if the update is full.
  bool AddStepsOfName(const std::string& labels, size_t steps_max, size_t& bytes,
                      PlannedUpdate& update);
  void AddRetry(MonotonicTime now, PlannedUpdate& update);

  const std::string datacenter_;
  const size_t domain_bytes_;
  bool owns_domain_ = false, is_writing_ = false;
  absl::btree_map<MarkedRecord, uint32_t> wanted_;  // With their TTL.
  std::vector<MarkerTree> trees_;
  // Records that may need a step. True: write it even if it has a marker.
  absl::btree_map<MarkedRecord, bool> to_do_;
  absl::btree_set<std::string> urgent_names_;
  RefusedRecords refused_;
  absl::flat_hash_map<RrsetKey, Foreign> foreign_;
};

}  // namespace pharos::dns
