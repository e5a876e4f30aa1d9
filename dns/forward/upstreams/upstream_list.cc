#include "dns/forward/upstreams/upstream_list.h"

#include <algorithm>
#include <utility>

namespace pharos::dns {

void UpstreamList::Set(std::span<const Upstream> recursors, std::span<const ForwardZone> zones,
                       RecursorStrategy strategy) {
  strategy_ = strategy;
  std::vector<UpstreamHandle> all;
  const auto find = [](const std::vector<UpstreamHandle>& list, const Upstream& upstream) {
    const auto at = std::ranges::find_if(
        list, [&upstream](const UpstreamHandle& handle) { return handle->upstream() == upstream; });
    return at == list.end() ? nullptr : *at;
  };
  const auto make_group = [&](std::span<const Upstream> upstreams) {
    Group group;
    for (const Upstream& upstream : upstreams) {
      UpstreamHandle handle = find(all, upstream);
      if (handle == nullptr) {
        handle = find(all_, upstream);
        if (handle == nullptr) handle = std::make_shared<UpstreamHealth>(upstream);
        all.push_back(handle);
      }
      group.push_back(std::move(handle));
    }
    return group;
  };
  recursors_ = make_group(recursors);
  SuffixMap<Zone> groups;
  for (const ForwardZone& zone : zones) {
    groups.Set(zone.domain, Zone{make_group(zone.upstreams), zone.awaits_file, zone.domain});
  }
  zones_ = std::move(groups);
  all_ = std::move(all);
  for (const UpstreamHandle& upstream : all_) {
    upstream->SetIsRecursor(std::ranges::count(GroupOf(Name(), RrType::kA), upstream) > 0);
  }
}

const UpstreamList::Zone* UpstreamList::FindZone(const Name& qname, RrType qtype) const {
  if (qtype == kTypeDs) {
    const Zone* const parent = zones_.Find(qname.Parent());
    if (!(parent != nullptr ? parent->group : recursors_).empty()) return parent;
  }
  return zones_.Find(qname);
}

Name UpstreamList::ZoneOf(const Name& qname, RrType qtype) const {
  const Zone* const zone = FindZone(qname, qtype);
  return zone != nullptr ? zone->domain : Name();
}

bool UpstreamList::HasOtherZone(const Name& target, const UpstreamQuestion& question) const {
  const Zone* const zone = zones_.Find(target);
  return zone != nullptr && !zone->group.empty() &&
         zone->group != GroupOf(question.qname, question.qtype);
}

bool UpstreamList::AsksTheSame(const UpstreamList& other, const Name& qname, RrType qtype) const {
  return std::ranges::equal(GroupOf(qname, qtype), other.GroupOf(qname, qtype),
                            [](const UpstreamHandle& a, const UpstreamHandle& b) {
                              return a->upstream() == b->upstream();
                            });
}

UpstreamPlan UpstreamList::Plan(const Name& qname, RrType qtype, MonotonicTime now) {
  UpstreamPlan plan;
  for (const UpstreamHandle& upstream : GroupOf(qname, qtype)) {
    plan.usable.push_back(upstream);
    if (upstream->HasAnyLoop() && upstream->LoopsFor(qname, ZoneOf(qname, qtype), now))
      plan.looping.push_back(upstream);
  }
  if (strategy_ == RecursorStrategy::kRandom) {
    plan.ordered = false;
    for (size_t i = plan.usable.size(); i > 1; --i) {
      std::swap(plan.usable[i - 1], plan.usable[random_.Below(static_cast<uint32_t>(i))]);
    }
  }
  return plan;
}

bool UpstreamList::IsOursAlone(const Name& qname, RrType qtype, MonotonicTime now) const {
  const Group& group = GroupOf(qname, qtype);
  if (group.empty()) {
    const Zone* zone = zones_.Find(qname);
    return zone != nullptr && !zone->awaits_file;
  }
  return std::ranges::all_of(group, [&](const UpstreamHandle& upstream) {
    return !upstream->looping() && upstream->LoopsFor(qname, ZoneOf(qname, qtype), now);
  });
}

}  // namespace pharos::dns
