// Whom to ask about which name, and in which order.
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <vector>

#include "absl/container/inlined_vector.h"
#include "base/random.h"
#include "base/times.h"
#include "dns/forward/upstreams/forward_zone.h"
#include "dns/forward/upstreams/upstream.h"
#include "dns/forward/upstreams/upstream_health.h"
#include "dns/wire/name.h"
#include "dns/wire/suffix_map.h"

namespace pharos::dns {

// Shared, as questions under way keep those they are about to ask, which a new list may be without.
using UpstreamHandle = std::shared_ptr<UpstreamHealth>;

// The upstreams for one name.
struct UpstreamPlan {
  using Upstreams = absl::InlinedVector<UpstreamHandle, 4>;
  Upstreams usable;              // In the order of preference.
  Upstreams looping;             // Those that may send the name back to us.
  bool ordered = true;           // False if one answer is as good as another.
  bool skips_preferred = false;  // The first of the configured list is left out.
};

class UpstreamList {
 public:
  explicit UpstreamList(uint64_t seed) : random_(seed) {}

  // Whether the name is in a zone that has servers of its own, or is to have none.
  bool HasZone(const Name& qname) const { return zones_.Find(qname) != nullptr; }
  // Whether `target` is in a forward zone whose servers are not those of the question.
  bool HasOtherZone(const Name& target, const UpstreamQuestion& question) const;
  // Whether both lists would ask the same servers in the same order about a name.
  bool AsksTheSame(const UpstreamList& other, const Name& qname, RrType qtype) const;

  // Replaces the list. Of those that stay, what is known stays too.
  void Set(std::span<const Upstream> recursors, std::span<const ForwardZone> zones,
           RecursorStrategy strategy);
  // Whether there is anybody to ask about any name.
  bool empty() const { return all_.empty(); }

  UpstreamPlan Plan(const Name& qname, RrType qtype, MonotonicTime now);
  // The forward zone whose servers are asked, or the root if the recursors are.
  Name ZoneOf(const Name& qname, RrType qtype) const;
  // Whether nobody else knows the name: its zone was given no servers,
  // or those there are ask us about it.
  bool IsOursAlone(const Name& qname, RrType qtype, MonotonicTime now) const;

  std::span<const UpstreamHandle> ServersOf(const Name& zone) const {
    return GroupOf(zone, RrType::kSoa);
  }
  // Each once, though several zones have it.
  std::span<const UpstreamHandle> all() const { return all_; }

 private:
  using Group = std::vector<UpstreamHandle>;
  struct Zone {
    Group group;
    bool awaits_file = false;
    Name domain;
  };
  // Null for the recursors. A DS query goes to the servers of the parent name, if there are any.
  const Zone* FindZone(const Name& qname, RrType qtype) const;
  const Group& GroupOf(const Name& qname, RrType qtype) const {
    const Zone* const zone = zones_.empty() ? nullptr : FindZone(qname, qtype);
    return zone != nullptr ? zone->group : recursors_;
  }

  std::vector<UpstreamHandle> all_;
  Group recursors_;
  SuffixMap<Zone> zones_;
  RecursorStrategy strategy_ = RecursorStrategy::kSequential;
  Random random_;
};

}  // namespace pharos::dns
