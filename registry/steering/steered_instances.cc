#include "registry/steering/steered_instances.h"

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"

namespace pharos::registry {
namespace {

class ListingInput final : public SteeringInput {
 public:
  ListingInput(const SteeringView& view, SteeredInstances& result) : view_(view), result_(result) {}

  Source Find(std::string_view datacenter, std::string_view service) override {
    result_.inputs.emplace(datacenter, service);
    const auto* const known = view_.remote == nullptr ? nullptr : view_.remote->Find(datacenter);
    if (known == nullptr) {
      if (datacenter == view_.own.datacenter()) return {.catalog = &view_.own};
      const bool is_certain = view_.remote == nullptr || view_.remote->complete;
      return {.fault = is_certain ? TargetFault::kNoDatacenter : TargetFault::kUnreachable};
    }
    const Freshness freshness = known->FreshnessOf(Topic::Service(service));
    if (freshness == Freshness::kAbsent) return {.fault = TargetFault::kPending};
    if (freshness == Freshness::kExpired) return {.fault = TargetFault::kUnreachable};
    return {.catalog = known->snapshot.get(), .freshness = freshness};
  }

  bool MayRead(std::string_view datacenter, const ConfigEntry& entry) override {
    return !view_.may_read || view_.may_read(datacenter, entry.name());
  }

  void Count(size_t index, SteeredTarget& target) override {
    result_.healthy.resize(index + 1);
    const Include include = target.only_passing() ? Include::kPassing : view_.include;
    for (const Ref<const Instance>& instance : target.instances->instances) {
      if (target.subset != nullptr && !target.subset->Has(*instance)) continue;
      if (view_.accepts && !view_.accepts(target.datacenter, *instance)) continue;
      ++target.count;
      if (instance->tier == Tier::kDrained) ++target.drained;
      if (IsIncluded(*instance, include)) result_.healthy[index].push_back(instance.get());
    }
    target.healthy = result_.healthy[index].size();
  }

 private:
  const SteeringView& view_;
  SteeredInstances& result_;
};

}  // namespace

std::vector<WeightedInstance> SteeredInstances::Weigh() const {
  std::vector<WeightedInstance> all;
  std::vector<TargetMember> members;
  absl::flat_hash_map<const Instance*, size_t> records;
  for (size_t i = 0; i < steering.shares.size(); ++i) {
    const size_t target = steering.shares[i].target;
    for (const Instance* const instance : healthy[target]) {
      const auto [record, is_new] = records.try_emplace(instance, all.size());
      if (is_new) all.push_back({instance, target, instance->srv_weight});
      members.push_back({i, record->second, instance->srv_weight});
    }
  }
  if (!steering.is_split) return all;
  const std::vector<uint16_t> weights = DivideShares(steering.shares, members, all.size());
  for (size_t i = 0; i < all.size(); ++i) all[i].weight = weights[i];
  return all;
}

bool SteeredInstances::KeepRandom(size_t limit, Random& random) {
  if (Weigh().size() <= limit) return false;
  const auto& shares = steering.shares;
  size_t turn = 0;
  double rest = static_cast<double>(random.Next() >> 11) * 0x1p-53;
  for (; turn + 1 < shares.size() && rest >= shares[turn].share; ++turn) rest -= shares[turn].share;
  std::vector<size_t> counts(healthy.size());
  absl::flat_hash_set<const Instance*> kept;
  for (; kept.size() < limit; turn = (turn + 1) % shares.size()) {
    std::vector<const Instance*>& instances = healthy[shares[turn].target];
    size_t& count = counts[shares[turn].target];
    if (count == instances.size()) continue;
    const size_t drawn = count + random.Below(static_cast<uint32_t>(instances.size() - count));
    std::swap(instances[count], instances[drawn]);
    kept.insert(instances[count++]);
  }
  for (size_t i = 0; i < healthy.size(); ++i) healthy[i].resize(counts[i]);
  return true;
}

SteeredInstances ListSteered(const SteeringQuestion& question, const SteeringView& view) {
  SteeredInstances result;
  ListingInput input(view, result);
  result.steering = Steer(question, input);
  result.healthy.resize(result.steering.targets.size());
  return result;
}

}  // namespace pharos::registry
