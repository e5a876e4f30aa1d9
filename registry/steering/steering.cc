#include "registry/steering/steering.h"

#include <algorithm>
#include <cmath>
#include <limits>
#include <set>
#include <utility>

#include "absl/strings/str_format.h"
#include "base/status_macros.h"

namespace pharos::registry {
namespace {

class SteeringWalk {
 public:
  SteeringWalk(const SteeringQuestion& question, SteeringInput& input, Steering& result)
      : question_(question), input_(input), result_(result) {}

  struct Place {
    std::string_view datacenter, service, subset;
  };
  // Adds the targets that the place stands for. Returns whether any answers; their shares then add
  // up to 1.
  bool Visit(Place place, double weight) {
    if (++steps_ > kSteeringStepsMax) return Fail(place, weight, TargetFault::kTooManySteps);
    if (place.service != opened_.service || place.datacenter != opened_.datacenter) Open(place);
    if (opened_.source.catalog == nullptr) return Fail(place, weight, opened_.source.fault);
    const ConfigEntry* const splitter = opened_.splitter;
    const ConfigEntry* const resolver = opened_.resolver;
    // A split that leads back to its own name means that name without the splitter.
    if (splitter != nullptr && place.subset.empty() && !question_.has_tag) {
      if (std::find(path_.begin(), path_.end(), splitter) == path_.end())
        return Split(*splitter, place, weight);
      if (path_.back() != splitter && ClosesLoop(*splitter))
        return Fail(place, weight, TargetFault::kLoop);
    }
    if (resolver != nullptr && resolver->redirect) {
      const Place next = PlaceOf(*resolver->redirect, place);
      if (next.service != place.service || next.datacenter != place.datacenter)
        return Redirect(*resolver, place, next, weight);
      if (!next.subset.empty()) place.subset = next.subset;
    }
    if (question_.has_tag || resolver == nullptr) return AddInstances(place, weight);
    if (place.subset.empty()) place.subset = resolver->default_subset;
    return AddInstances(place, weight) || FailOver(*resolver, place, weight);
  }

 private:
  // The last service that was looked up. Most splits are among the subsets of one.
  struct Opened {
    std::string_view datacenter, service;
    SteeringInput::Source source = {};
    const ConfigEntry *resolver = nullptr, *splitter = nullptr;
    const ServiceEntry* instances = nullptr;
  };

  void Open(const Place& place) {
    opened_ = {place.datacenter, place.service, input_.Find(place.datacenter, place.service)};
    const Snapshot* const catalog = opened_.source.catalog;
    if (catalog == nullptr) return;
    const NamedEntries& named = catalog->entries().Find(place.service);
    const auto readable = [&](const ConfigEntry* entry) {
      return entry != nullptr && input_.MayRead(place.datacenter, *entry) ? entry : nullptr;
    };
    opened_.resolver = readable(named[EntryKind::kResolver]);
    opened_.splitter = readable(named[EntryKind::kSplitter]);
    opened_.instances = catalog->FindService(place.service);
  }

  static Place PlaceOf(const Destination& to, const Place& from) {
    return {to.datacenter.empty() ? from.datacenter : std::string_view(to.datacenter), to.service,
            to.subset};
  }

  bool Follow(const Place& from, const Place& to, double weight) {
    const bool is_third = to.datacenter != from.datacenter &&
                          from.datacenter != question_.datacenter &&
                          to.datacenter != question_.datacenter;
    return is_third ? Fail(to, weight, TargetFault::kThirdDatacenter) : Visit(to, weight);
  }

  // Whether the entry is on the path, and only entries of its kind have followed.
  bool ClosesLoop(const ConfigEntry& entry) const {
    for (auto step = path_.rbegin(); step != path_.rend() && (*step)->kind == entry.kind; ++step) {
      if (*step == &entry) return true;
    }
    return false;
  }

  bool Redirect(const ConfigEntry& resolver, const Place& from, const Place& to, double weight) {
    if (ClosesLoop(resolver)) return Fail(from, weight, TargetFault::kLoop);
    path_.push_back(&resolver);
    const bool answers = Follow(from, to, weight);
    path_.pop_back();
    return answers;
  }

  bool Split(const ConfigEntry& splitter, const Place& from, double weight) {
    path_.push_back(&splitter);
    const size_t first = result_.targets.size();
    uint32_t answering = 0;
    for (const ConfigEntry::Split& split : splitter.splits) {
      if (steps_ > kSteeringStepsMax) break;
      if (split.weight == 0 && !question_.lists_unused) continue;
      const size_t own_first = result_.targets.size();
      if (Visit(PlaceOf(split.to, from), weight * split.weight / kSplitWeightSum))
        answering += split.weight;
      ScaleShares(own_first, split.weight);
    }
    path_.pop_back();
    if (answering == 0) return false;
    ScaleShares(first, 1.0 / answering);
    result_.is_split = true;
    return true;
  }

  void ScaleShares(size_t first, double factor) {
    for (size_t i = first; i < result_.targets.size(); ++i) result_.targets[i].share *= factor;
  }

  bool FailOver(const ConfigEntry& resolver, const Place& from, double weight) {
    const std::vector<Destination>* const order = resolver.FindFailover(from.subset);
    if (order == nullptr || is_failover_) return false;
    // A failover means what its name means, whichever entries have led here.
    const Path outer = path_;
    path_.clear();
    is_failover_ = true;
    bool answers = false;
    for (auto to = order->begin(); !answers && to != order->end() && steps_ <= kSteeringStepsMax;)
      answers = Follow(from, PlaceOf(*to++, from), weight);
    is_failover_ = false;
    path_ = outer;
    return answers;
  }

  SteeredTarget& Add(const Place& place, double weight) {
    SteeredTarget& target = result_.targets.emplace_back();
    target.datacenter = place.datacenter;
    target.service = place.service;
    target.subset_name = place.subset;
    target.is_failover = is_failover_;
    target.weight = weight;
    return target;
  }

  bool Fail(const Place& place, double weight, TargetFault fault) {
    SteeredTarget& target = Add(place, weight);
    target.fault = fault;
    if (fault == TargetFault::kLoop) target.loops_from = path_.back()->name();
    return false;
  }

  // For the service that is open.
  bool AddInstances(const Place& place, double weight) {
    SteeredTarget& target = Add(place, weight);
    target.catalog = opened_.source.catalog;
    target.freshness = opened_.source.freshness;
    if (!place.subset.empty()) {
      if (opened_.resolver != nullptr) target.subset = opened_.resolver->FindSubset(place.subset);
      if (target.subset == nullptr) {
        target.fault = TargetFault::kNoSubset;
        return false;
      }
    }
    target.instances = opened_.instances;
    if (target.instances != nullptr) input_.Count(result_.targets.size() - 1, target);
    if (target.healthy > 0) target.share = 1;
    return target.healthy > 0;
  }

  using Path = absl::InlinedVector<const ConfigEntry*, 8>;

  const SteeringQuestion& question_;
  SteeringInput& input_;
  Steering& result_;
  Opened opened_;
  Path path_;  // The splitters and redirects that have led here.
  size_t steps_ = 0;
  bool is_failover_ = false;
};

// Shares that are meant to be equal may differ by rounding.
bool IsHeavier(double a, double b) { return a > b * (1 + 1e-9); }

std::optional<size_t> FindHeaviest(const Steering& steering,
                                   bool (*accepts)(const SteeredTarget&)) {
  const auto& targets = steering.targets;
  std::optional<size_t> heaviest;
  for (size_t i = 0; i < targets.size(); ++i) {
    if (accepts(targets[i]) &&
        IsHeavier(targets[i].weight, heaviest ? targets[*heaviest].weight : 0))
      heaviest = i;
  }
  return heaviest;
}

void CollectShares(Steering& steering) {
  auto& shares = steering.shares;
  for (size_t i = 0; i < steering.targets.size(); ++i) {
    const SteeredTarget& target = steering.targets[i];
    if (target.share == 0) continue;
    auto at = std::ranges::find_if(shares, [&](const TargetShare& each) {
      const SteeredTarget& known = steering.targets[each.target];
      return known.instances == target.instances && known.subset == target.subset;
    });
    if (at == shares.end()) at = &shares.emplace_back(TargetShare{i, 0});
    at->share += target.share;
    for (; at != shares.begin() && IsHeavier(at->share, at[-1].share); --at) std::swap(*at, at[-1]);
  }
}

// One datacenter in which nothing is healthy, so that every failover is followed.
class EntriesOnly final : public SteeringInput {
 public:
  explicit EntriesOnly(const Snapshot& catalog) : catalog_(catalog) {}

  Source Find(std::string_view datacenter, std::string_view /*service*/) override {
    if (datacenter == catalog_.datacenter()) return {.catalog = &catalog_};
    return {.fault = TargetFault::kUnreachable};
  }
  bool MayRead(std::string_view /*datacenter*/, const ConfigEntry& /*entry*/) override {
    return true;
  }
  void Count(size_t /*index*/, SteeredTarget& /*target*/) override {}

 private:
  const Snapshot& catalog_;
};

absl::Status CheckTarget(const std::string& name, const SteeredTarget& target) {
  switch (target.fault) {
    case TargetFault::kLoop:
      return absl::InvalidArgumentError(
          absl::StrFormat("Redirect or Splits would form a loop: \"%s\" leads back to \"%s\"",
                          target.loops_from, target.service));
    case TargetFault::kNoSubset:
      return absl::InvalidArgumentError(absl::StrFormat(
          "service \"%s\" does not have a subset named \"%s\", but \"%s\" leads to it",
          target.service, target.subset_name, name));
    case TargetFault::kTooManySteps:
      return absl::InvalidArgumentError(
          absl::StrFormat("\"%s\" leads through more than %d splits, redirects and failovers", name,
                          kSteeringStepsMax));
    default:
      return absl::OkStatus();
  }
}

}  // namespace

std::optional<size_t> Steering::FindHeaviestWithInstances() const {
  return FindHeaviest(*this, [](const SteeredTarget& target) { return target.count > 0; });
}

std::optional<size_t> Steering::FindHeaviestUndrained() const {
  return FindHeaviest(*this,
                      [](const SteeredTarget& target) { return target.count > target.drained; });
}

bool Steering::IsUncertain(std::string_view own_datacenter) const {
  return std::ranges::any_of(targets, [own_datacenter](const SteeredTarget& target) {
    const Freshness trusted =
        target.datacenter == own_datacenter ? Freshness::kStale : Freshness::kFresh;
    return target.weight > 0 &&
           (target.fault == TargetFault::kPending || target.fault == TargetFault::kUnreachable ||
            target.freshness > trusted);
  });
}

Steering Steer(const SteeringQuestion& question, SteeringInput& input) {
  Steering steering;
  SteeringWalk(question, input, steering).Visit({question.datacenter, question.service, {}}, 1);
  CollectShares(steering);
  return steering;
}

absl::Status CheckSteering(const Snapshot& catalog, const std::string& lower_name) {
  std::set<std::string> names;
  catalog.entries().AddNamesLeadingTo(lower_name, names);
  EntriesOnly input(catalog);
  for (const std::string& name : names) {
    for (const bool has_tag : {false, true}) {
      const Steering steering = Steer({catalog.datacenter(), name, has_tag, true}, input);
      for (const SteeredTarget& target : steering.targets) {
        RETURN_IF_ERROR(CheckTarget(name, target));
      }
    }
  }
  return absl::OkStatus();
}

std::vector<uint16_t> DivideShares(std::span<const TargetShare> shares,
                                   std::span<const TargetMember> members, size_t record_count) {
  struct Sum {
    double weight = 0, members = 0;
  };
  absl::InlinedVector<Sum, 4> sums(shares.size());
  for (const TargetMember& member : members) {
    sums[member.target].weight += member.weight;
    ++sums[member.target].members;
  }
  std::vector<double> exact(record_count);
  double largest = 0;
  for (const TargetMember& member : members) {
    const Sum& sum = sums[member.target];
    const double fraction = sum.weight > 0 ? member.weight / sum.weight : 1 / sum.members;
    largest = std::max(largest, exact[member.record] += shares[member.target].share * fraction);
  }
  std::vector<uint16_t> weights(record_count);
  for (size_t i = 0; i < record_count; ++i) {
    if (exact[i] == 0) continue;
    const double scaled = exact[i] / largest * std::numeric_limits<uint16_t>::max();
    weights[i] = static_cast<uint16_t>(std::max(1.0, std::round(scaled)));
  }
  return weights;
}

std::string DescribeTarget(const SteeredTarget& target, std::string_view datacenter) {
  std::string text(target.service);
  if (!target.subset_name.empty()) absl::StrAppendFormat(&text, ", subset %s", target.subset_name);
  if (target.datacenter != datacenter) absl::StrAppendFormat(&text, ", in %s", target.datacenter);
  return text;
}

std::string_view DescribeFault(TargetFault fault) {
  switch (fault) {
    case TargetFault::kNone:
      break;
    case TargetFault::kPending:
      return "its instances have not been fetched yet";
    case TargetFault::kUnreachable:
      return "its datacenter is unreachable";
    case TargetFault::kNoDatacenter:
      return "its datacenter does not exist";
    case TargetFault::kThirdDatacenter:
      return "another datacenter's entries are not followed into a third";
    case TargetFault::kNoSubset:
      return "the service has no such subset";
    case TargetFault::kLoop:
      return "the entries form a loop";
    case TargetFault::kTooManySteps:
      return "the entries have too many steps";
  }
  return "";
}

}  // namespace pharos::registry
