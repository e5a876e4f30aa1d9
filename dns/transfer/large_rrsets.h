// The A, AAAA and SRV records that a zone has for one large set of instances. They follow the
// changes of the instances, and are divided into buckets so that a new version of the zone copies
// only a few of them. The records are those that the answerer gives.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <set>
#include <string>
#include <utility>

#include "absl/container/btree_map.h"
#include "dns/answer/names/answer_config.h"
#include "dns/transfer/zone_record.h"
#include "registry/records/service_entry.h"

namespace pharos::dns {

class LargeRrsets {
 public:
  static constexpr size_t kBuckets = 256;

  // False for few instances, and for those with host names, whose records depend on each other.
  static bool CanHold(const registry::RecordSet& records);

  LargeRrsets(registry::Include include, uint32_t ttl_s) : include_(include), ttl_s_(ttl_s) {}
  bool IsFor(registry::Include include, uint32_t ttl_s) const {
    return include == include_ && ttl_s == ttl_s_;
  }

  // `before` is what the last call got as `after`, or empty. Returns the buckets that changed.
  std::set<size_t> Update(const registry::RecordSet& before, const registry::RecordSet& after,
                          const Zone& zone);
  const ZoneRecords& bucket(size_t i) const { return buckets_[i]; }

 private:
  // How many instances give each RDATA. The lowest are in the zone, up to kZoneRrsetOctetsMax.
  struct Rrset {
    RrType type;
    absl::btree_map<std::string, uint32_t> shown = {}, left_out = {};
    size_t shown_bytes = 0;
  };

  void Add(Rrset& rrset, const std::string& rdata);
  void Remove(Rrset& rrset, const std::string& rdata);
  void FitToLimit(Rrset& rrset);
  void SetShown(Rrset& rrset, const std::string& rdata, bool shown);

  registry::Include include_;
  uint32_t ttl_s_;
  Rrset a_{RrType::kA}, aaaa_{RrType::kAaaa}, srv_{RrType::kSrv};
  std::array<ZoneRecords, kBuckets> buckets_;
  std::set<size_t> changed_;
};

}  // namespace pharos::dns
