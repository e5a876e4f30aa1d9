#include "dns/answer/candidates.h"

#include <algorithm>
#include <span>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "acl/sees.h"
#include "dns/answer/explain.h"
#include "registry/named_ports.h"

namespace pharos::dns {
namespace {

using registry::Include;
using registry::Instance;
using registry::InstanceList;

bool SeesSteering(const AnswerContext& context, std::string_view name) {
  return context.viewer == nullptr ||
         std::ranges::any_of(registry::kSteeringKinds, [&](registry::EntryKind kind) {
           const registry::ConfigEntry* const entry = context.snapshot.entries().Find(kind, name);
           return entry != nullptr &&
                  context.viewer->May(acl::Resource::kService, acl::Level::kRead, entry->name());
         });
}

}  // namespace

Found CandidateFinder::FindCandidates(const NameQuestion& name) {
  switch (name.form) {
    case NameForm::kService: {
      const registry::ServiceSlot* const slot = reply_.snapshot.FindSlot(name.name);
      if (slot != nullptr && slot->is_steered && SeesSteering(reply_.context, name.name))
        return {.candidates = {}, .is_steered = true};
      return FindInService(reply_.context, slot == nullptr ? nullptr : slot->entry.get(), name.name,
                           name.tag);
    }
    case NameForm::kIngress:
      return FindIngress(name);
    case NameForm::kPreparedQuery:
      return FindPreparedQuery(name);
    default:
      break;
  }
  const registry::ServiceEntry* entry = reply_.snapshot.FindConnect(name.name);
  if (entry == nullptr) return {};
  return {.candidates = Candidates{.instances = InstanceList(entry->instances),
                                   .records = &entry->all,
                                   .include = IncludeFor(reply_.config, entry->all),
                                   .ttl_s = reply_.config.service_ttls.Get(entry->name)}};
}

Found CandidateFinder::FindIngress(const NameQuestion& name) {
  for (const std::string& gateway : registry::IngressGateways(reply_.snapshot, name.name)) {
    if (reply_.parts.Lacks(registry::Topic::Service(gateway))) return {};
  }
  std::vector<const Instance*> instances = registry::IngressInstances(reply_.snapshot, name.name);
  if (instances.empty()) return {};
  Candidates candidates = Choose(std::move(instances), reply_.config.service_ttls.Get(name.name));
  candidates.include = IncludeFor(reply_.config, *candidates.records);
  return {.candidates = candidates};
}

bool CandidateFinder::IsSeen(const Instance& instance) const {
  const std::string_view port = reply_.question.port;
  if (!port.empty() && registry::FindPort(*instance.service, port) == nullptr) return false;
  return reply_.context.viewer == nullptr || acl::Sees(*reply_.context.viewer, instance);
}

void CandidateFinder::KeepSeen(Found& found) {
  if (!found.candidates) {
    // NODATA would tell of a hidden service's tags.
    const bool hidden = !reply_.question.tag.empty() && reply_.context.viewer != nullptr &&
                        !reply_.context.viewer->May(acl::Resource::kService, acl::Level::kRead,
                                                    reply_.question.name);
    if (hidden) found = {};
    return;
  }
  const Candidates all = *found.candidates;
  const registry::Selection& everyone = all.records->everyone;
  const registry::ServiceEntry* const service =
      reply_.question.form == NameForm::kService ? reply_.snapshot.FindService(reply_.question.name)
      : reply_.question.form == NameForm::kConnect
          ? reply_.snapshot.FindConnect(reply_.question.name)
          : nullptr;
  std::shared_ptr<const ChosenInstances> chosen;
  if (service != nullptr && service->is_large()) {
    if (reply_.question.port.empty() && acl::SeesAll(*reply_.context.viewer)) return;
    chosen = SeenInLargeService(*service);
  } else {
    std::vector<const Instance*> seen;
    for (size_t i = 0; i < everyone.size(); ++i) {
      const Instance& instance = everyone.Nth(all.instances, i);
      if (IsSeen(instance)) seen.push_back(&instance);
    }
    if (seen.size() == everyone.size()) return;
    chosen = std::make_shared<ChosenInstances>(std::move(seen));
  }
  found = {};
  if (chosen->records.everyone.size() == 0) return;
  found.candidates = Keep(std::move(chosen), all.ttl_s);
  found.candidates->include = IncludeFor(reply_.config, *found.candidates->records);
}

std::shared_ptr<const ChosenInstances> CandidateFinder::SeenInLargeService(
    const registry::ServiceEntry& service) {
  const bool is_connect = reply_.question.form == NameForm::kConnect;
  const std::string_view tag = is_connect ? std::string_view() : reply_.question.tag;
  const auto filter = [&](const Instance& instance) {
    return (tag.empty() || registry::HasTag(*instance.service, tag)) && IsSeen(instance);
  };
  PreparedChoiceCache* const cache = reply_.context.scratch.prepared_choices;
  if (cache == nullptr) return FilterService(service, filter);
  std::string key =
      absl::StrCat(is_connect ? "connect " : "service ", reply_.snapshot.datacenter(), " ");
  if (!reply_.question.port.empty()) {
    absl::StrAppend(&key, "port ", reply_.question.port.size(), " ",
                    std::string(reply_.question.port));
  }
  if (reply_.context.viewer != nullptr) absl::StrAppend(&key, reply_.context.viewer->fingerprint());
  absl::StrAppend(&key, service.name.size(), " ", service.name, std::string(tag));
  return cache->subsets().Find(key, service, filter);
}

std::optional<Candidates> CandidateFinder::FindInLargeService(const PreparedChoice& choice,
                                                              std::string_view name,
                                                              uint32_t ttl_s) {
  static const std::vector<const Instance*>& unlisted = *new std::vector<const Instance*>();
  PreparedChoiceCache* const cache = reply_.context.scratch.prepared_choices;
  LargeChoice large = ChooseInLargeService(reply_.snapshot, choice, name, reply_.context.viewer,
                                           cache == nullptr ? nullptr : &cache->subsets());
  if (large.records == nullptr) return std::nullopt;
  if (large.owner != nullptr) chosen_.push_back(std::move(large.owner));
  return Candidates{.instances = InstanceList(unlisted),
                    .records = large.records,
                    .include = large.include,
                    .ttl_s = ttl_s};
}

Found CandidateFinder::FindPreparedQuery(const NameQuestion& name) {
  const registry::Snapshot* const queries = reply_.context.query_snapshot;
  PreparedChoiceCache* const cache = reply_.context.scratch.prepared_choices;
  if (cache != nullptr && queries == nullptr) {
    return FindByChoice(name, cache->Find(reply_.snapshot, name.name));
  }
  const std::optional<PreparedChoice> choice =
      ChooseByQuery(queries == nullptr ? reply_.snapshot : *queries, reply_.snapshot, name.name);
  return FindByChoice(name, choice ? &*choice : nullptr);
}

Found CandidateFinder::FindByChoice(const NameQuestion& name, const PreparedChoice* choice) {
  if (choice == nullptr) {
    // Names may be below `_tcp`, whatever queries there are (RFC 8020).
    const bool above =
        reply_.snapshot.HasQueryBelow(name.name) ||
        (name.name.starts_with('_') && name.name.find('.') == std::string_view::npos);
    return {.candidates = {}, .otherwise = NoErrorIf(above)};
  }
  if (reply_.explains()) ExplainQuery(reply_, choice->resolved);
  const auto& selection = choice->resolved.definition().service();
  if (reply_.context.parts != nullptr && reply_.parts.Lacks(PartOfSelection(selection))) return {};
  if (choice->service == nullptr) return {};
  const std::optional<uint32_t>& own_ttl_s = choice->resolved.query->dns_ttl_s;
  const uint32_t ttl_s =
      own_ttl_s ? *own_ttl_s : reply_.config.service_ttls.Get(selection.service());
  std::optional<Candidates> candidates;
  const bool is_large = choice->chosen == nullptr && choice->service->is_large();
  if (is_large) {
    candidates = FindInLargeService(*choice, name.name, ttl_s);
  } else if (choice->chosen == nullptr) {
    candidates =
        Candidates{.instances = InstanceList(choice->service->instances),
                   .records = &choice->service->all,
                   .include = selection.only_passing() ? Include::kPassing : Include::kHealthy,
                   .ttl_s = ttl_s};
  } else if (!choice->chosen->instances.empty()) {
    candidates = Keep(choice->chosen, ttl_s);
  }
  if (reply_.context.viewer != nullptr && candidates && !is_large)
    candidates = OnlySeen(*candidates);
  if (candidates) candidates->nearest = reply_.FindNearest(selection.near());
  // RFC 7871 section 7.2.1: another client of the same network might get another order.
  if (candidates && selection.near() == kNearClient && !reply_.ClientSubnet().empty()) {
    reply_.writer.SetSubnetScope(reply_.ClientSubnet()[2]);
  }
  return {.candidates = candidates};
}

std::optional<Candidates> CandidateFinder::OnlySeen(const Candidates& all) {
  const std::span<const uint32_t> positions = all.records->everyone.Get(all.include);
  const auto is_seen = [&](uint32_t position) { return IsSeen(all.instances[position]); };
  if (!positions.empty() && std::ranges::all_of(positions, is_seen)) return all;
  std::vector<const Instance*> seen;
  for (const uint32_t position : positions) {
    if (is_seen(position)) seen.push_back(&all.instances[position]);
  }
  if (seen.empty()) return std::nullopt;
  return Choose(std::move(seen), all.ttl_s);
}

Candidates CandidateFinder::Choose(std::vector<const Instance*> instances, uint32_t ttl_s) {
  return Keep(std::make_shared<ChosenInstances>(std::move(instances)), ttl_s);
}

[[gnu::flatten]] Candidates CandidateFinder::Keep(std::shared_ptr<const ChosenInstances> chosen,
                                                  uint32_t ttl_s) {
  const ChosenInstances& kept = *chosen_.emplace_back(std::move(chosen));
  return {.instances = InstanceList(kept.instances),
          .records = &kept.records,
          .include = Include::kAll,
          .ttl_s = ttl_s};
}

}  // namespace pharos::dns
