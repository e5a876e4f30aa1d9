#include "dns/answer/instance_choice.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/str_format.h"
#include "registry/records.h"

namespace pharos::dns {
namespace {

uint8_t RankOf(const AnswerConfig& config, const Candidates& candidates,
               const registry::Instance& instance) {
  if (instance.node.get() == candidates.nearest) return 0;
  if (config.locality == LocalityPreference::kOff) return 1;
  const registry::LocalityView at = registry::LocalityOf(instance);
  if (at.region != config.region) return 3;
  return at.zone == config.zone_in_region ? 1 : 2;
}

}  // namespace

bool HasTagBelow(const registry::ServiceEntry& entry, std::string_view tag) {
  return std::ranges::any_of(entry.by_tag, [tag](const auto& known) {
    const std::string_view name = known.first;
    return name.size() > tag.size() && name.ends_with(tag) &&
           name[name.size() - tag.size() - 1] == '.';
  });
}

std::span<const uint32_t> PickNearInstances(const AnswerContext& context,
                                            const Candidates& candidates, const Population& all,
                                            size_t count) {
  const AnswerConfig& config = context.config;
  AnswerScratch& scratch = context.scratch;
  scratch.ranks.clear();
  for (const uint32_t position : all.positions) {
    scratch.ranks.push_back(RankOf(config, candidates, candidates.instances[position]));
  }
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
  const std::string_view service =
      candidates.instances[everyone.positions().front()].service->name.view();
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
