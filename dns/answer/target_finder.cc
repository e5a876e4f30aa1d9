#include "dns/answer/target_finder.h"

#include <algorithm>
#include <array>
#include <bit>
#include <string>
#include <utility>

#include "absl/strings/str_format.h"
#include "acl/sees.h"
#include "dns/answer/choice/prepared_choice.h"
#include "dns/answer/datacenters.h"
#include "registry/named_ports.h"

namespace pharos::dns {

TargetFinder::Source TargetFinder::Find(std::string_view datacenter, std::string_view service) {
  if (datacenter == reply_.config.datacenter) return FindInContext(reply_.context, service);
  reply_.is_delegated = true;
  if (datacenter == own_datacenter()) return FindInContext(home_, service);
  if (home_.others == nullptr) return {.fault = registry::TargetFault::kNoDatacenter};
  const auto* const known = home_.others->catalogs.Find(datacenter);
  if (known == nullptr) {
    const bool is_certain = Lookup(reply_.query, home_).KnowsAllDatacenters();
    return {.fault = is_certain ? registry::TargetFault::kNoDatacenter
                                : registry::TargetFault::kUnreachable};
  }
  const registry::Topic part = registry::Topic::Service(service);
  if (known->parts != nullptr) {
    AnswerContext there = home_;
    there.parts = known->parts.get();
    UsePart(there, part);
  }
  return Judge(datacenter, service, known->snapshot.get(), known->FreshnessOf(part));
}

TargetFinder::Source TargetFinder::FindInContext(const AnswerContext& context,
                                                 std::string_view service) {
  registry::Freshness freshness = context.freshness;
  if (context.parts != nullptr) {
    const auto of_part = UsePart(context, registry::Topic::Service(service));
    freshness = of_part ? std::max(freshness, *of_part) : registry::Freshness::kAbsent;
  } else if (!IsServed(freshness)) {
    return {.fault = registry::TargetFault::kUnreachable};
  }
  return Judge(context.config.datacenter, service, &context.snapshot, freshness);
}

TargetFinder::Source TargetFinder::Judge(std::string_view datacenter, std::string_view service,
                                         const registry::Snapshot* catalog,
                                         registry::Freshness freshness) {
  if (IsServed(freshness)) return {.catalog = catalog, .freshness = freshness};
  NeededPart needed{std::string(datacenter), registry::Topic::Service(service)};
  if (freshness == registry::Freshness::kExpired ||
      reply_.parts.IsUnavailable(needed.datacenter, needed.part)) {
    return {.fault = registry::TargetFault::kUnreachable};
  }
  if (std::ranges::count(missing_, needed) == 0) missing_.push_back(std::move(needed));
  return {.fault = registry::TargetFault::kPending};
}

std::optional<Handled> TargetFinder::RequestMissing() {
  if (missing_.empty()) return std::nullopt;
  return Handled{.outcome = Outcome::kNeedsPart,
                 .part = std::make_unique<NeededPart>(missing_.front()),
                 .next_parts = {missing_.begin() + 1, missing_.end()}};
}

const acl::Authorizer* TargetFinder::ViewerIn(std::string_view datacenter) {
  if (datacenter == reply_.config.datacenter) return reply_.context.viewer;
  if (!viewer_elsewhere_) viewer_elsewhere_ = ViewerElsewhere(reply_, nullptr);
  return *viewer_elsewhere_ != nullptr ? viewer_elsewhere_->get() : reply_.context.viewer;
}

bool TargetFinder::MayRead(std::string_view datacenter, const registry::ConfigEntry& entry) {
  const acl::Authorizer* const viewer = ViewerIn(datacenter);
  return viewer == nullptr || viewer->May(acl::Resource::kService, acl::Level::kRead, entry.name());
}

std::shared_ptr<const ChosenInstances> TargetFinder::Filter(const registry::SteeredTarget& target,
                                                            const acl::Authorizer* viewer) const {
  const std::string_view tag = reply_.question.tag, port = reply_.question.port;
  const auto accepts = [&](const registry::Instance& instance) {
    return (tag.empty() || registry::HasTag(*instance.service, tag)) &&
           (port.empty() || registry::FindPort(*instance.service, port) != nullptr) &&
           (viewer == nullptr || acl::Sees(*viewer, instance)) &&
           (target.subset == nullptr || target.subset->Has(instance));
  };
  PreparedChoiceCache* const cache = reply_.context.scratch.prepared_choices;
  if (cache == nullptr) return FilterService(*target.instances, accepts);
  // A subset's identity also stands for its service, so the usual key needs no allocation.
  const uint64_t identity = target.subset == nullptr ? 0 : target.subset->identity.value();
  const auto bytes = std::bit_cast<std::array<char, sizeof identity>>(identity);
  std::string key = "subset ";
  key.append(bytes.data(), bytes.size());
  if (target.subset == nullptr || !tag.empty() || !port.empty() || viewer != nullptr) {
    for (const std::string_view part : {target.datacenter, target.service, tag, port})
      absl::StrAppendFormat(&key, "%d %s", part.size(), part);
    if (viewer != nullptr) key += viewer->fingerprint();
  }
  return cache->subsets().Find(key, *target.instances, accepts);
}

void TargetFinder::Count(size_t index, registry::SteeredTarget& target) {
  const std::string_view tag = reply_.question.tag;
  Records found{tag.empty() ? &target.instances->all : target.instances->FindTag(tag)};
  if (found.records == nullptr) return;
  const acl::Authorizer* viewer = ViewerIn(target.datacenter);
  if (viewer != nullptr && acl::SeesAll(*viewer)) viewer = nullptr;
  if (target.subset != nullptr || viewer != nullptr || !reply_.question.port.empty()) {
    found.owner = Filter(target, viewer);
    found.records = &found.owner->records;
  }
  const registry::Selection& everyone = found.records->everyone;
  target.count = everyone.size();
  target.drained = everyone.size() - everyone.undrained_count();
  target.healthy = reply_.config.only_passing || target.only_passing() ? everyone.passing_count()
                                                                       : everyone.healthy_count();
  records_.resize(index);
  records_.push_back(std::move(found));
}

Candidates TargetFinder::CandidatesOf(const registry::Steering& steering, size_t index) const {
  const registry::SteeredTarget& target = steering.targets[index];
  const Records& found = records_[index];
  const ServiceTtls& ttls = reply_.config.service_ttls;
  return {.instances = found.owner != nullptr ? registry::InstanceList(found.owner->instances)
                                              : registry::InstanceList(target.instances->instances),
          .records = found.records,
          .include = IncludeFor(reply_.config, *found.records, target.only_passing()),
          .ttl_s = std::min(ttls.Get(reply_.question.name), ttls.Get(target.service))};
}

bool TargetFinder::HasTagsBelow(const registry::Steering& steering) {
  const std::string_view tag = reply_.question.tag;
  return !tag.empty() && std::ranges::any_of(steering.targets, [&](const auto& target) {
    const acl::Authorizer* const viewer = ViewerIn(target.datacenter);
    return target.instances != nullptr && target.instances->HasTagBelow(tag) &&
           (viewer == nullptr ||
            viewer->May(acl::Resource::kService, acl::Level::kRead, target.service));
  });
}

const Zone* TargetFinder::ZoneOf(std::string_view datacenter) const {
  if (datacenter == reply_.config.datacenter) return reply_.question.zone;
  const AnswerConfig* const config =
      datacenter == own_datacenter()
          ? &home_.config
          : home_.others->ConfigFor(home_.config, std::string(datacenter));
  if (config == nullptr) return nullptr;
  return &config->zones[static_cast<size_t>(reply_.question.zone - reply_.config.zones.data())];
}

}  // namespace pharos::dns
