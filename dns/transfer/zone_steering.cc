// The part of ZoneContent that concerns names which a resolver or a splitter steers.

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "dns/answer/answer_limits.h"
#include "dns/transfer/zone_content.h"
#include "registry/records/records.h"

namespace pharos::dns {

// The targets of one name in the published catalog. Other datacenters are never looked into.
class ZoneContent::Targets final : public registry::SteeringInput {
 public:
  Targets(ZoneContent& zone, const Meaning& meaning) : zone_(zone), meaning_(meaning) {
    steering_ =
        registry::Steer({zone.config_.datacenter, meaning.name, !meaning.tag.empty()}, *this);
  }

  const registry::Steering& steering() const { return steering_; }

  // The instances that the name has all its records from; without `records` under a split.
  Instances FindOnlyTarget() const {
    if (steering_.is_split || steering_.shares.empty()) return {};
    const size_t index = steering_.shares.front().target;
    const registry::SteeredTarget& target = steering_.targets[index];
    const std::shared_ptr<const ChosenInstances>& chosen = chosen_[index];
    const ServiceTtls& ttls = zone_.config_.service_ttls;
    return {&chosen->records, IncludeFor(zone_.config_, chosen->records, target.only_passing()),
            std::min(ttls.Get(meaning_.name), ttls.Get(target.service)), chosen};
  }

 private:
  Source Find(std::string_view datacenter, std::string_view /*service*/) override {
    if (datacenter == zone_.config_.datacenter) return {.catalog = zone_.snapshot_.get()};
    return {.fault = zone_.datacenters_.contains(std::string(datacenter))
                         ? registry::TargetFault::kUnreachable
                         : registry::TargetFault::kNoDatacenter};
  }

  bool MayRead(std::string_view /*datacenter*/, const registry::ConfigEntry& /*entry*/) override {
    return true;
  }

  void Count(size_t index, registry::SteeredTarget& target) override {
    const std::string tag(meaning_.tag);
    const registry::RecordSet* const all =
        tag.empty() ? &target.instances->all : target.instances->FindTag(tag);
    if (all == nullptr) return;
    const auto accepts = [&](const registry::Instance& instance) {
      return (tag.empty() || registry::HasTag(*instance.service, tag)) &&
             target.subset->Has(instance);
    };
    chosen_.resize(index);
    chosen_.push_back(target.subset == nullptr
                          ? std::make_shared<const ChosenInstances>(*all)
                          : zone_.choices_.subsets().Find(
                                absl::StrCat("zone ", target.subset->identity.value(), " ", tag),
                                *target.instances, accepts));
    const registry::Selection& everyone = chosen_.back()->records.everyone;
    target.count = everyone.size();
    target.healthy = zone_.config_.only_passing || target.only_passing() ? everyone.passing_count()
                                                                         : everyone.healthy_count();
  }

  ZoneContent& zone_;
  const Meaning meaning_;
  std::vector<std::shared_ptr<const ChosenInstances>> chosen_;  // By target.
  registry::Steering steering_;
};

void ZoneContent::UpdateServices(const registry::Snapshot& before, bool datacenters_changed) {
  const registry::EntryTable& entries = snapshot_->entries();
  std::set<std::string> names;
  const auto add = [&](const std::string& name, auto* /*was*/, auto* /*is*/) {
    entries.AddNamesLeadingTo(name, names);
  };
  snapshot_->ForEachChangedService(before, add);
  entries.ForEachChanged(before.entries(), add);
  if (datacenters_changed) {
    for (const auto& [name, state] : steered_) names.insert(name);
  }
  for (const std::string& name : names) {
    const auto* const was = before.entries().Steers(name) ? nullptr : before.FindService(name);
    const auto* const is = snapshot_->FindService(name);
    if (!entries.Steers(name)) {
      RemoveSteered(name);
      if (was != is) UpdateService(NameForm::kService, name, was, is);
      continue;
    }
    if (was != nullptr) UpdateService(NameForm::kService, name, was, nullptr);
    const bool is_published = is != nullptr || options_.PublishesName(name);
    is_published ? UpdateSteered(name) : RemoveSteered(name);
  }
}

void ZoneContent::UpdateSteered(const std::string& name) {
  // Any tag leads to the same single target.
  const Targets of_tags(*this, {NameForm::kService, name, "tag"});
  const registry::SteeredTarget& tagged = of_tags.steering().targets.front();
  const SteeredState now = {tagged.instances,
                            tagged.subset == nullptr ? 0 : tagged.subset->identity.value()};
  const SteeredState was = std::exchange(steered_[name], now);
  UpdateSteeredName({NameForm::kService, name, {}},
                    tagged.fault == registry::TargetFault::kUnreachable);
  std::set<std::string> tags;
  const auto add = [&tags](std::string_view tag, auto* /*was*/, auto* /*is*/) {
    tags.emplace(tag);
  };
  if (was.subset_identity == now.subset_identity) {
    ForEachChangedTag(was.tagged, now.tagged, add);
  } else {
    ForEachChangedTag(was.tagged, nullptr, add);
    ForEachChangedTag(nullptr, now.tagged, add);
  }
  for (const std::string& tag : tags) UpdateSteeredName({NameForm::kService, name, tag}, false);
}

void ZoneContent::UpdateSteeredName(Meaning meaning, bool has_tags_elsewhere) {
  const Targets targets(*this, meaning);
  const ZoneRecords elsewhere = meaning.tag.empty()
                                    ? RemoteTargetRecords(targets.steering(), has_tags_elsewhere)
                                    : ZoneRecords();
  const std::string key = KeyOf(meaning);
  SetElsewhere(KeyOf(Kind::kRemoteTarget, key), meaning, elsewhere);
  if (!elsewhere.empty() || !targets.steering().FindHeaviestWithInstances())
    return RemoveSteeredName(meaning);
  const Instances only = targets.FindOnlyTarget();
  if (only.records != nullptr && LargeRrsets::CanHold(*only.records)) {
    const auto before = std::exchange(large_targets_[key], only.owner);
    return UpdateInstances(meaning, before == nullptr ? nullptr : &before->records, only);
  }
  large_targets_.erase(key);
  RemoveLarge(key);
  meaning.is_split = targets.steering().is_split;
  Set(key, MakeInstances(meaning));
}

// Only an agent knows whether another datacenter has healthy instances. So the name leads there if
// the heaviest healthy target may be remote: by an alias if one name selects the same instances,
// and otherwise by a referral. Only a referral also covers the tags.
ZoneRecords ZoneContent::RemoteTargetRecords(const registry::Steering& steering,
                                             bool has_tags_elsewhere) const {
  const double local_weight =
      steering.shares.empty() ? 0 : steering.targets[steering.shares.front().target].weight;
  std::vector<const registry::SteeredTarget*> remote;
  for (const registry::SteeredTarget& target : steering.targets) {
    if (target.fault == registry::TargetFault::kUnreachable && target.weight >= local_weight)
      remote.push_back(&target);
  }
  if (remote.empty()) return {};
  ZoneRecords referral = options_.is_whole_zone ? Referral(options_.ttls.min_s) : ZoneRecords();
  if (remote.size() > 1 || !steering.shares.empty() || !remote.front()->subset_name.empty() ||
      (has_tags_elsewhere && !referral.empty())) {
    return referral;
  }
  Selection selection;
  selection.set_service(std::string(remote.front()->service));
  selection.set_only_passing(config_.only_passing);
  const std::string alias = AliasFor(selection, std::string(remote.front()->datacenter));
  return alias.empty() ? referral : ZoneRecords{{RrType::kCname, options_.ttls.min_s, alias}};
}

void ZoneContent::RemoveSteered(const std::string& name) {
  const auto known = steered_.find(name);
  if (known == steered_.end()) return;
  const Meaning meaning{NameForm::kService, name, {}};
  SetElsewhere(KeyOf(Kind::kRemoteTarget, KeyOf(meaning)), meaning, {});
  RemoveSteeredName(meaning);
  ForEachChangedTag(known->second.tagged, nullptr, [&](std::string_view tag, auto*, auto*) {
    RemoveSteeredName({NameForm::kService, name, tag});
  });
  steered_.erase(known);
}

void ZoneContent::RemoveSteeredName(const Meaning& meaning) {
  large_targets_.erase(KeyOf(meaning));
  UpdateInstances(meaning, nullptr, {});
}

}  // namespace pharos::dns
