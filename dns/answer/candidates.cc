// Which instances a name stands for, and in which order they are shown.

#include <algorithm>
#include <array>
#include <utility>

#include "absl/strings/str_cat.h"
#include "acl/sees.h"
#include "dns/answer/answerer.h"
#include "registry/named_ports.h"
#include "registry/prepared_query.h"
#include "registry/records.h"
#include "registry/remote_catalogs.h"

namespace pharos::dns {
namespace {

using registry::Include;
using registry::Instance;
using registry::InstanceList;

constexpr std::string_view kNearClient = "_ip";
constexpr uint16_t kFamilyV4 = 1, kFamilyV6 = 2;  // IANA Address Family Numbers.

}  // namespace

Found Answerer::FindCandidates(const NameQuestion& name) {
  switch (name.form) {
    case NameForm::kService:
      return FindInService(context_, snapshot_.FindService(name.name), name.name, name.tag);
    case NameForm::kIngress:
      return FindIngress(name);
    case NameForm::kPreparedQuery:
      return FindPreparedQuery(name);
    default:
      break;
  }
  const registry::ServiceEntry* entry = snapshot_.FindConnect(name.name);
  if (entry == nullptr) return {};
  return {.candidates = Candidates{.instances = InstanceList(entry->instances),
                                   .records = &entry->all,
                                   .include = IncludeFor(config_, entry->all),
                                   .ttl_s = config_.service_ttls.Get(entry->name)}};
}

Found Answerer::FindIngress(const NameQuestion& name) {
  for (const std::string& gateway : registry::IngressGateways(snapshot_, name.name)) {
    if (Lacks(registry::Topic::Service(gateway))) return {};
  }
  std::vector<const Instance*> instances = registry::IngressInstances(snapshot_, name.name);
  if (instances.empty()) return {};
  Candidates candidates = Choose(std::move(instances), config_.service_ttls.Get(name.name));
  candidates.include = IncludeFor(config_, *candidates.records);
  return {.candidates = candidates};
}

namespace {

// The part of a catalog that a prepared query chooses from.
registry::Topic PartOfSelection(const catalog::v1::PreparedQuery::Selection& selection) {
  const std::string service = registry::LowerCase(selection.service());
  return selection.connect() ? registry::Topic::Connect(service)
                             : registry::Topic::Service(service);
}

}  // namespace

std::vector<std::string> Answerer::FailOverOrder(const QueryFailover& failover) const {
  // Seen from another datacenter, this agent's own one is the nearest: the client is here.
  std::vector<std::string> nearest;
  if (context_.home != nullptr) nearest.push_back(context_.home->config.datacenter);
  const std::vector<std::string>& others = context_.others->catalogs.nearest;
  nearest.insert(nearest.end(), others.begin(), others.end());
  std::erase(nearest, config_.datacenter);
  const size_t wanted = static_cast<size_t>(std::max(failover.nearest_n(), 0));
  nearest.resize(std::min(nearest.size(), wanted));
  for (const std::string& given : failover.datacenters()) {
    const std::string name = registry::LowerCase(given);
    if (std::find(nearest.begin(), nearest.end(), name) == nearest.end()) nearest.push_back(name);
  }
  return nearest;
}

std::optional<Handled> Answerer::FailOver() {
  // What a query failed over to does not go on to others.
  if (context_.others == nullptr || context_.query_snapshot != nullptr) return std::nullopt;
  const auto resolved = ResolveQueryName(snapshot_, question_.name);
  if (!resolved.ok()) return std::nullopt;
  const auto& selection = resolved->definition().service();
  const registry::RemoteCatalogs& catalogs = context_.others->catalogs;
  const registry::Topic part = PartOfSelection(selection);
  const AnswerContext* const home = context_.home;
  const std::vector<std::string> order = FailOverOrder(selection.failover());
  // Whether each datacenter so far is known to have no instances.
  const size_t others = catalogs.nearest.size();
  bool all_known =
      KnowsAllDatacenters() || std::cmp_less_equal(selection.failover().nearest_n(), others);
  // A datacenter's instances may all be hidden from the viewer.
  const auto unless_denied = [&](Handled handled) {
    const bool denied = handled.outcome == Outcome::kReply &&
                        static_cast<Rcode>(reply_[3] & 0x0f) == Rcode::kNxDomain;
    return denied && !all_known ? Fail(kCandidateUnreachable) : std::move(handled);
  };
  for (size_t i = 0; i < order.size(); ++i) {
    const std::string& name = order[i];
    if (name == config_.datacenter) continue;
    if (home != nullptr && home->parts == nullptr && name == home->config.datacenter) {
      if (!IsServed(home->freshness) || !registry::SelectsAny(home->snapshot, selection)) {
        all_known = all_known && home->freshness == registry::Freshness::kFresh;
        continue;
      }
      if (explains())
        Tell("failover", "answered by datacenter \"" + name + "\" (the local datacenter)");
      AnswerContext here = *home;
      here.query_snapshot = &snapshot_;
      return unless_denied(Answerer(query_, here, reply_).Answer());
    }
    const auto* const known = catalogs.Find(name);
    if (known == nullptr) {
      all_known = all_known && KnowsAllDatacenters();
      continue;
    }
    const registry::Freshness freshness = known->FreshnessOf(part);
    if (freshness == registry::Freshness::kAbsent && !IsUnavailable(name, part)) {
      needed_part_ = std::make_unique<NeededPart>(NeededPart{name, part});
      return NeedsPartOr(std::span(order).subspan(i + 1));
    }
    if (!IsServed(freshness) || !registry::SelectsAny(*known->snapshot, selection)) {
      all_known = all_known && freshness == registry::Freshness::kFresh;
      continue;
    }
    if (explains()) Tell("failover", "answered by datacenter \"" + name + "\"");
    return unless_denied(AnswerFrom(name, *known, &snapshot_));
  }
  if (all_known) return std::nullopt;
  return Fail(kCandidateUnreachable);
}

bool Answerer::IsSeen(const Instance& instance) const {
  const std::string_view port = question_.port;
  if (!port.empty() && registry::FindPort(*instance.service, port) == nullptr) return false;
  return context_.viewer == nullptr || acl::Sees(*context_.viewer, instance);
}

void Answerer::KeepSeen(Found& found) {
  if (!found.candidates) {
    // NODATA would tell of a hidden service's tags.
    const bool hidden =
        !question_.tag.empty() && context_.viewer != nullptr &&
        !context_.viewer->May(acl::Resource::kService, acl::Level::kRead, question_.name);
    if (hidden) found = {};
    return;
  }
  const Candidates all = *found.candidates;
  const registry::Selection& everyone = all.records->everyone;
  const registry::ServiceEntry* const service =
      question_.form == NameForm::kService   ? snapshot_.FindService(question_.name)
      : question_.form == NameForm::kConnect ? snapshot_.FindConnect(question_.name)
                                             : nullptr;
  std::shared_ptr<const ChosenInstances> chosen;
  if (service != nullptr && service->is_large()) {
    if (question_.port.empty() && acl::SeesAll(*context_.viewer)) return;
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
  found.candidates->include = IncludeFor(config_, *found.candidates->records);
}

std::shared_ptr<const ChosenInstances> Answerer::SeenInLargeService(
    const registry::ServiceEntry& service) {
  const bool is_connect = question_.form == NameForm::kConnect;
  const std::string_view tag = is_connect ? std::string_view() : question_.tag;
  const auto filter = [&](const Instance& instance) {
    return (tag.empty() || registry::HasTag(*instance.service, tag)) && IsSeen(instance);
  };
  PreparedChoiceCache* const cache = context_.scratch.prepared_choices;
  if (cache == nullptr) return FilterLargeService(service, filter);
  std::string key = absl::StrCat(is_connect ? "connect " : "service ", snapshot_.datacenter(), " ");
  if (!question_.port.empty()) {
    absl::StrAppend(&key, "port ", question_.port.size(), " ", std::string(question_.port));
  }
  if (context_.viewer != nullptr) absl::StrAppend(&key, context_.viewer->fingerprint());
  absl::StrAppend(&key, service.name.size(), " ", service.name, std::string(tag));
  return cache->subsets().Find(key, service, filter);
}

std::optional<Candidates> Answerer::FindInLargeService(const PreparedChoice& choice,
                                                       std::string_view name, uint32_t ttl_s) {
  static const std::vector<const Instance*>& unlisted = *new std::vector<const Instance*>();
  PreparedChoiceCache* const cache = context_.scratch.prepared_choices;
  LargeChoice large = ChooseInLargeService(snapshot_, choice, name, context_.viewer,
                                           cache == nullptr ? nullptr : &cache->subsets());
  if (large.records == nullptr) return std::nullopt;
  if (large.owner != nullptr) chosen_.push_back(std::move(large.owner));
  return Candidates{.instances = InstanceList(unlisted),
                    .records = large.records,
                    .include = large.include,
                    .ttl_s = ttl_s};
}

Found Answerer::FindPreparedQuery(const NameQuestion& name) {
  const registry::Snapshot* const queries = context_.query_snapshot;
  PreparedChoiceCache* const cache = context_.scratch.prepared_choices;
  if (cache != nullptr && queries == nullptr) {
    return FindByChoice(name, cache->Find(snapshot_, name.name));
  }
  const std::optional<PreparedChoice> choice =
      ChooseByQuery(queries == nullptr ? snapshot_ : *queries, snapshot_, name.name);
  return FindByChoice(name, choice ? &*choice : nullptr);
}

Found Answerer::FindByChoice(const NameQuestion& name, const PreparedChoice* choice) {
  if (choice == nullptr) {
    // Names may be below `_tcp`, whatever queries there are (RFC 8020).
    const bool above =
        snapshot_.HasQueryBelow(name.name) ||
        (name.name.starts_with('_') && name.name.find('.') == std::string_view::npos);
    return {.candidates = {}, .otherwise = NoErrorIf(above)};
  }
  if (explains()) ExplainQuery(choice->resolved);
  const auto& selection = choice->resolved.definition().service();
  if (context_.parts != nullptr && Lacks(PartOfSelection(selection))) return {};
  if (choice->service == nullptr) return {};
  const std::optional<uint32_t>& own_ttl_s = choice->resolved.query->dns_ttl_s;
  const uint32_t ttl_s = own_ttl_s ? *own_ttl_s : config_.service_ttls.Get(selection.service());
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
  if (context_.viewer != nullptr && candidates && !is_large) candidates = OnlySeen(*candidates);
  if (candidates) candidates->nearest = FindNearest(selection.near());
  // RFC 7871 section 7.2.1: another client of the same network might get another order.
  if (candidates && selection.near() == kNearClient && !ClientSubnet().empty()) {
    writer_.SetSubnetScope(ClientSubnet()[2]);
  }
  return {.candidates = candidates};
}

std::optional<Candidates> Answerer::OnlySeen(const Candidates& all) {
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

Candidates Answerer::Choose(std::vector<const Instance*> instances, uint32_t ttl_s) {
  return Keep(std::make_shared<ChosenInstances>(std::move(instances)), ttl_s);
}

[[gnu::flatten]] Candidates Answerer::Keep(std::shared_ptr<const ChosenInstances> chosen,
                                           uint32_t ttl_s) {
  const ChosenInstances& kept = *chosen_.emplace_back(std::move(chosen));
  return {.instances = InstanceList(kept.instances),
          .records = &kept.records,
          .include = Include::kAll,
          .ttl_s = ttl_s};
}

// The node that a prepared query is to be near to; null when nobody is meant.
const registry::Node* Answerer::FindNearest(const std::string& near) const {
  if (near.empty()) return nullptr;
  if (near == kNearClient) {
    const auto nodes = snapshot_.FindAddress(ClientAddress()).nodes;
    return nodes.empty() ? nullptr : nodes.front().get();
  }
  const std::string name = near == "_agent" ? config_.node_name : registry::LowerCase(near);
  const registry::NodeEntry* entry = snapshot_.FindNode(name);
  return entry == nullptr ? nullptr : entry->node.get();
}

Octets Answerer::ClientSubnet() const {
  return query_.edns ? query_.edns->client_subnet : Octets();
}

IpAddress Answerer::ClientAddress() const {
  // RFC 7871 section 6: family, source prefix length, scope, then the address without its trailing
  // zero octets.
  const Octets subnet = ClientSubnet();
  if (subnet.empty()) return context_.client;
  const uint16_t family = LoadU16(&subnet[0]);
  const Octets given = subnet.subspan(4);
  if (family == kFamilyV4 && given.size() <= 4) {
    std::array<uint8_t, 4> octets{};
    std::copy(given.begin(), given.end(), octets.begin());
    return IpAddress::V4(octets);
  }
  if (family == kFamilyV6 && given.size() <= 16) {
    std::array<uint8_t, 16> octets{};
    std::copy(given.begin(), given.end(), octets.begin());
    return IpAddress::V6(octets);
  }
  return context_.client;
}

}  // namespace pharos::dns
