#include "http/ui/lost_names.h"

#include <algorithm>

#include "base/text/text.h"
#include "dns/answer/answer_limits.h"
#include "registry/records/records.h"

namespace pharos::http {
namespace {

// The instances that an answer can have. With a panic threshold, the critical ones stand in as soon
// as the healthy ones are gone.
registry::Include Candidates(const dns::AnswerConfig& config, std::string_view service) {
  if (!registry::IsOneLabel(service)) return registry::Include::kHealthy;
  if (config.panic_percent > 0) return registry::Include::kUndrained;
  return config.only_passing ? registry::Include::kPassing : registry::Include::kHealthy;
}

bool IsOffered(const RowSource& source, const registry::Instance& instance) {
  if (source.viewer != nullptr && !source.viewer->Sees(instance)) return false;
  return !registry::IsOneLabel(instance.service->name.str()) ||
         WhyHiddenFromDns(instance, source.questions).empty();
}

bool IsChosen(const registry::Service& service, std::string_view only) {
  return only.empty() || registry::CompareIgnoringCase(service.id, only) == 0;
}

}  // namespace

std::set<std::string> LostNames::NotResolving(const SeenNode& node, std::string_view only) {
  std::set<std::string> lost;
  for (const auto& [name, is_candidate] : NamesOn(node, only)) {
    const auto& [service, tag] = name;
    if (!Resolves(service, tag) && (tag.empty() || Resolves(service, ""))) lost.insert(Spell(name));
  }
  return lost;
}

std::set<std::string> LostNames::AtRisk(const SeenNode& node, std::string_view only) {
  const IsGone is_gone = [&](const registry::Instance& instance) {
    return instance.node.get() == &node.node() && IsChosen(*instance.service, only);
  };
  std::set<std::string> at_risk, services;  // A service is sorted before its tags.
  for (const auto& [name, is_candidate] : NamesOn(node, only)) {
    const auto& [service, tag] = name;
    if (!is_candidate || services.contains(service) || !Resolves(service, tag)) continue;
    if (ResolvesWithout(name, is_gone)) continue;
    at_risk.insert(Spell(name));
    if (tag.empty()) services.insert(service);
  }
  return at_risk;
}

std::map<LostNames::Name, bool> LostNames::NamesOn(const SeenNode& node, std::string_view only) {
  std::map<Name, bool> names;
  node.ForEachService([&](const registry::Service& own) {
    if (!IsChosen(own, only)) return;
    const registry::ServiceEntry& service =
        *source_.snapshot.FindService(registry::LowerCase(own.name));
    const registry::Instance& instance = *service.FindInstance({&node.node(), &own});
    if (!IsOffered(source_, instance)) return;
    for (const Name& name : NamesOf(service, instance))
      names[name] |= registry::IsIncluded(instance, Candidates(source_.config, service.name));
  });
  return names;
}

bool LostNames::Resolves(const std::string& service, const std::string& tag) {
  const auto [found, is_new] = resolves_.try_emplace({service, tag});
  if (is_new) found->second = ResolvesWithout(found->first, nullptr);
  return found->second;
}

bool LostNames::HasTagName(const registry::ServiceEntry& service, const std::string& tag) const {
  // Tags such as Traefik's `a.b=c` are settings, which nobody looks up.
  if (tag.empty() || !IsAlphanumericOr("-_.", tag) || !registry::IsOneLabel(service.name))
    return false;
  // The tags of a redirected name stand for the instances of its target.
  const registry::ConfigEntry* const resolver =
      source_.snapshot.entries().Find(registry::EntryKind::kResolver, service.name);
  return resolver == nullptr || !resolver->redirect;
}

std::vector<LostNames::Name> LostNames::NamesOf(const registry::ServiceEntry& service,
                                                const registry::Instance& instance) {
  std::vector<Name> names;
  std::set<std::string> leading;
  source_.snapshot.entries().AddNamesLeadingTo(service.name, leading);
  for (const std::string& name : leading) {
    const bool has_instance = HasSteeredAnswer(source_, name) ? Steered(name).Has(service, instance)
                                                              : name == service.name;
    if (has_instance) names.emplace_back(name, "");
  }
  for (const std::string& tag : instance.service->tags) {
    if (HasTagName(service, tag)) names.emplace_back(service.name, registry::LowerCase(tag));
  }
  return names;
}

bool LostNames::ResolvesWithout(const Name& name, const IsGone& is_gone) {
  const auto& [service, tag] = name;
  if (tag.empty() && HasSteeredAnswer(source_, service)) {
    return (is_gone ? ResolveSteered(source_, service, is_gone).resolution
                    : Steered(service).resolution) != Resolution::kNone;
  }
  const registry::ServiceEntry* const entry = source_.snapshot.FindService(service);
  if (entry == nullptr) return false;
  const registry::RecordSet* const records = tag.empty() ? &entry->all : entry->FindTag(tag);
  if (records == nullptr) return false;
  const size_t count = records->everyone.Count(is_gone || !registry::IsOneLabel(service)
                                                   ? Candidates(source_.config, service)
                                                   : dns::IncludeFor(source_.config, *records));
  for (size_t i = 0; i < count; ++i) {
    const registry::Instance& instance =
        records->everyone.Nth(registry::InstanceList(entry->instances), i);
    if (IsOffered(source_, instance) && !(is_gone && is_gone(instance))) return true;
  }
  return false;
}

const SteeredName& LostNames::Steered(const std::string& name) {
  const auto [found, is_new] = steered_.try_emplace(name);
  // The result borrows the name, so it gets the key.
  if (is_new) found->second = ResolveSteered(source_, found->first);
  return found->second;
}

std::string LostNames::Spell(const Name& name) const {
  if (const registry::ServiceEntry* const entry = source_.snapshot.FindService(name.first)) {
    for (const auto& instance : entry->instances) {
      if (source_.viewer == nullptr || source_.viewer->Sees(*instance))
        return WithTag(name.second, instance->service->name);
    }
  }
  return name.first;
}

std::string WithTag(const std::string& tag, std::string_view service) {
  return (tag.empty() ? "" : tag + ".").append(service);
}

void WriteLoss(const RowSource& source, const std::string& node, const std::string& id,
               JsonWriter& json) {
  const std::optional<SeenNode> seen = source.FindNode(node);
  LostNames names(source);
  size_t instances = 0;
  if (seen) {
    seen->ForEachService(
        [&](const registry::Service& service) { instances += IsChosen(service, id) ? 1U : 0U; });
  }
  json.BeginObject();
  json.UintField("Instances", instances);
  json.StringsField("NotResolving", seen ? names.NotResolving(*seen, id) : std::set<std::string>());
  json.StringsField("AtRisk", seen ? names.AtRisk(*seen, id) : std::set<std::string>());
  json.EndObject();
}

}  // namespace pharos::http
