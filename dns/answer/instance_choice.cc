#include "dns/answer/instance_choice.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/str_format.h"
#include "dns/answer/choice/near_order.h"
#include "dns/answer/choice/prepared_choice.h"
#include "registry/records/records.h"

namespace pharos::dns {
namespace {

[[gnu::always_inline]] inline uint8_t RankOf(const AnswerConfig& config,
                                             const Candidates& candidates,
                                             const registry::Instance& instance) {
  if (instance.node.get() == candidates.nearest) return 0;
  if (config.locality == LocalityPreference::kOff) return 1;
  const registry::LocalityView at = registry::LocalityOf(instance);
  if (at.region != config.region) return 3;
  return at.zone == config.zone_in_region ? 1 : 2;
}

[[gnu::flatten]] void FillRanks(const AnswerConfig& config, const Candidates& candidates,
                                const Population& all, std::span<uint8_t> ranks) {
  std::ranges::transform(all.positions, ranks.begin(), [&](uint32_t position) {
    return RankOf(config, candidates, candidates.instances[position]);
  });
}

// In a large service, so many host names are tried before all are.
constexpr size_t kNamesTriedFirst = 8;

// This agent's zone first, then the rest of its region, then all others. In the tree, each of these
// is at most two ranges for each tier.
std::span<const uint32_t> PickByLocality(const AnswerContext& context, registry::Include include,
                                         const registry::Selection& selection, size_t count) {
  const auto position_of = [&entries = selection.tree()->entries](registry::Place place) {
    return entries.PartitionPoint([place](const auto& each) { return each.place < place; })
        .position;
  };
  const size_t ends[] = {0, selection.passing_count(), selection.healthy_count(),
                         selection.undrained_count(), selection.size()};
  const size_t included = selection.Count(include);
  registry::Place zone = registry::PlaceOf(registry::Tier::kPassing, context.config.region,
                                           context.config.zone_in_region);
  TreePopulation in_zone(selection), in_region(selection), others(selection);
  for (size_t i = 0; ends[i] < included; ++i, zone += registry::kPlacesInTier) {
    if (ends[i] == ends[i + 1]) continue;
    const registry::Place region = zone - zone % registry::kPlacesInRegion;
    const size_t region_first = position_of(region), zone_first = position_of(zone);
    const size_t zone_end = position_of(zone + 1);
    const size_t region_end = position_of(region + registry::kPlacesInRegion);
    others.Add(ends[i], region_first);
    in_region.Add(region_first, zone_first);
    in_zone.Add(zone_first, zone_end);
    in_region.Add(zone_end, region_end);
    others.Add(region_end, ends[i + 1]);
  }
  std::vector<uint32_t>& picked = context.scratch.ranked;
  picked.clear();
  for (const TreePopulation* from : {&in_zone, &in_region, &others}) {
    const size_t wanted = std::min(from->size(), count - picked.size());
    if (wanted == 0) continue;
    const auto drawn = SampleTree(*from, wanted, context.random, context.scratch);
    picked.insert(picked.end(), drawn.begin(), drawn.end());
  }
  return picked;
}

NearOrder MakeNearOrder(const AnswerConfig& config, const Candidates& candidates,
                        const registry::Selection& selection) {
  const RoundTrips round_trips =
      config.round_trips ? config.round_trips(registry::LowerCase(candidates.nearest->name))
                         : nullptr;
  const auto& entries = selection.tree()->entries;
  using Nearness = std::pair<absl::Duration, uint8_t>;
  std::vector<std::pair<Nearness, uint32_t>> sorted;
  auto entry = entries.begin();
  for (uint32_t i = 0; i < selection.Count(candidates.include); ++i, ++entry) {
    const registry::Instance& instance = *entry->instance;
    const absl::Duration distance = round_trips ? round_trips(*instance.node) : absl::Duration();
    sorted.emplace_back(Nearness(distance, RankOf(config, candidates, instance)), i);
  }
  std::stable_sort(sorted.begin(), sorted.end(),
                   [](const auto& a, const auto& b) { return a.first < b.first; });
  NearOrder order;
  for (size_t i = 0; i < sorted.size(); ++i) {
    if (i == 0 || sorted[i].first != sorted[i - 1].first) order.emplace_back();
    const uint32_t position = sorted[i].second;
    order.back().positions.push_back(position);
    if (!selection.weighted()) continue;
    std::vector<uint64_t>& sums = order.back().weight_sums;
    sums.push_back((sums.empty() ? 0 : sums.back()) + entries.WeightBefore(position + 1) -
                   entries.WeightBefore(position));
  }
  return order;
}

std::span<const uint32_t> PickInOrder(const AnswerContext& context, const NearOrder& order,
                                      size_t count) {
  std::vector<uint32_t>& picked = context.scratch.ranked;
  picked.clear();
  for (auto group = order.begin(); picked.size() < count; ++group) {
    const size_t wanted = std::min(group->positions.size(), count - picked.size());
    const auto drawn =
        Sample({group->positions, group->weight_sums}, wanted, context.random, context.scratch);
    picked.insert(picked.end(), drawn.begin(), drawn.end());
  }
  return picked;
}

}  // namespace

std::span<const uint32_t> PickFromTree(const AnswerContext& context, const Candidates& candidates,
                                       const registry::Selection& selection, size_t count) {
  const size_t included = selection.Count(candidates.include);
  if (candidates.nearest != nullptr) {
    const auto make = [&] { return MakeNearOrder(context.config, candidates, selection); };
    PreparedChoiceCache* const cache = context.scratch.prepared_choices;
    if (cache == nullptr || context.clock == nullptr) return PickInOrder(context, make(), count);
    const NearOrder& order =
        cache->near_orders().Find({selection.tree_identity(), included, candidates.nearest->name},
                                  context.clock->Monotonic(), make);
    return PickInOrder(context, order, count);
  }
  if (context.config.locality != LocalityPreference::kOff) {
    return PickByLocality(context, candidates.include, selection, count);
  }
  TreePopulation all(selection);
  all.Add(0, included);
  return SampleTree(all, count, context.random, context.scratch);
}

bool TakeNamedInstance(const AnswerContext& context, const Candidates& candidates,
                       absl::FunctionRef<bool(const registry::Instance&)> take) {
  const registry::Selection& named = candidates.records->names;
  const auto take_among = [&](size_t count) {
    return std::ranges::any_of(
        PickInstances(context, candidates, named, count),
        [&](uint32_t position) { return take(candidates.At(named, position)); });
  };
  const size_t count = named.Count(candidates.include);
  return (count > registry::kSmallServiceMax && take_among(kNamesTriedFirst)) || take_among(count);
}

std::span<const uint32_t> PickNearInstances(const AnswerContext& context,
                                            const Candidates& candidates, const Population& all,
                                            size_t count) {
  const AnswerConfig& config = context.config;
  AnswerScratch& scratch = context.scratch;
  scratch.ranks.resize(all.size());
  FillRanks(config, candidates, all, scratch.ranks);
  if (candidates.nearest == nullptr || config.round_trips == nullptr) {
    return SampleByRank(all, scratch.ranks, count, context.random, scratch);
  }
  // Those at one distance, as nodes of which nothing is known, stay in the order of their ranks.
  const std::span<const uint32_t> drawn =
      SampleByRank(all, scratch.ranks, all.size(), context.random, scratch);
  const RoundTrips round_trips = config.round_trips(registry::LowerCase(candidates.nearest->name));
  std::vector<std::pair<absl::Duration, uint32_t>> by_distance;
  by_distance.reserve(drawn.size());
  for (const uint32_t position : drawn) {
    by_distance.emplace_back(round_trips(*candidates.instances[position].node), position);
  }
  std::stable_sort(by_distance.begin(), by_distance.end(),
                   [](const auto& a, const auto& b) { return a.first < b.first; });
  scratch.ranked.clear();
  for (size_t i = 0; i < count; ++i) scratch.ranked.push_back(by_distance[i].second);
  return scratch.ranked;
}

std::optional<ExtendedError> DescribeFailing(const Candidates& candidates, FailingText& text) {
  const registry::Selection& everyone = candidates.records->everyone;
  const size_t count = everyone.size();
  if (count == 0) return std::nullopt;
  const std::string_view service = everyone.Nth(candidates.instances, 0).service->name.view();
  // With a name that fits a label, the text is never cut.
  if (service.size() > kLabelOctetsMax) return std::nullopt;
  const bool warned = everyone.healthy_count() > 0;
  const int length =
      count == 1
          ? absl::SNPrintF(text.data(), text.size(), "the only instance of %s %s", service,
                           warned ? "does not pass all its checks" : "fails its checks")
          : absl::SNPrintF(text.data(), text.size(), "all %d instances of %s %s", count, service,
                           warned ? "have checks that do not pass" : "fail their checks");
  return ExtendedError{InfoCode::kOther, {text.data(), static_cast<size_t>(length)}};
}

}  // namespace pharos::dns
