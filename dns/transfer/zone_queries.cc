// The part of ZoneContent that concerns prepared queries.

#include <algorithm>
#include <utility>

#include "acl/access_control.h"
#include "acl/sees.h"
#include "dns/transfer/zone_content.h"
#include "registry/records/records.h"
#include "registry/snapshot/prepared_query.h"

namespace pharos::dns {

void ZoneContent::UpdateQueries(const registry::Snapshot& before, bool inputs_changed) {
  std::set<std::string> plain;
  std::map<std::string, uint64_t> templates;
  snapshot_->ForEachQuery([&](const registry::PreparedQuery& query) {
    const std::string name = registry::LowerCase(query.definition.name());
    if (query.is_template()) {
      templates[name] = query.identity.value();
      return;
    }
    plain.insert(registry::LowerCase(query.definition.id()));
    if (!name.empty()) plain.insert(name);
  });
  std::set<std::string> names = std::exchange(plain_queries_, plain);
  names.merge(plain);
  const bool redo_all = std::exchange(templates_, templates) != templates || inputs_changed;
  if (redo_all) {
    for (auto& [name, state] : queries_) {
      state.query_identity = 0;
      names.insert(name);
    }
  }
  if (!templates.empty()) {
    const auto add = [&](const std::string& service, auto* /*was*/, auto* /*is*/) {
      for (const auto& [prefix, identity] : templates) names.insert(prefix + service);
    };
    const registry::Snapshot empty;
    snapshot_->ForEachChangedService(redo_all ? empty : before, add);
    snapshot_->ForEachChangedConnect(redo_all ? empty : before, add);
  }
  for (const std::string& name : names) UpdateQuery(name);
}

const PreparedChoice* ZoneContent::FindListedQuery(const std::string& name) {
  const PreparedChoice* const choice = choices_.Find(*snapshot_, name);
  if (choice == nullptr || plain_queries_.contains(name)) return choice;
  // A template matches endless names. Those are listed that end in the service that they select.
  const registry::PreparedQuery& query = *choice->resolved.query;
  const bool is_listed =
      query.is_template() && choice->service != nullptr &&
      name == registry::LowerCase(query.definition.name()) + choice->service->name;
  return is_listed ? choice : nullptr;
}

bool ZoneContent::HasSrvForm(const std::string& query) const {
  return snapshot_->FindQueryByName("_" + query + "._tcp") == nullptr;
}

void ZoneContent::UpdateQuery(const std::string& name) {
  Meaning meaning{NameForm::kPreparedQuery, name, {}};
  const PreparedChoice* const choice = FindListedQuery(name);
  QueryState now{.has_srv_form = HasSrvForm(name)};
  const auto known = queries_.find(name);
  if (known != queries_.end() &&
      (choice == nullptr || known->second.has_srv_form != now.has_srv_form)) {
    UpdateInstances(meaning, nullptr, {});
    SetFailover(meaning, nullptr);
    queries_.erase(known);
  }
  if (choice == nullptr) return;
  QueryState& state = queries_[name];
  const Selection& selection = choice->resolved.definition().service();
  if (const auto viewer = viewers_.find(acl::TokenDigestOf(choice->resolved.definition()));
      viewer != viewers_.end()) {
    meaning.viewer = viewer->second.get();
  }
  bool has_instances = false;
  if (choice->service != nullptr) {
    now.query_identity = choice->resolved.query->identity.value();
    now.service_identity = choice->service->identity.value();
    if (now.query_identity == state.query_identity &&
        now.service_identity == state.service_identity) {
      return;
    }
    if (choice->service->is_large()) {
      LargeChoice large =
          ChooseInLargeService(*snapshot_, *choice, name, meaning.viewer, &choices_.subsets());
      const uint32_t ttl_s =
          choice->resolved.query->dns_ttl_s.value_or(config_.service_ttls.Get(selection.service()));
      has_instances = large.records != nullptr && large.records->everyone.Count(large.include) > 0;
      now.instances = {large.records, large.include, ttl_s, std::move(large.owner)};
    } else {
      // The answerer does the filtering.
      now.instances.records = &choice->service->all;
      has_instances = std::ranges::any_of(registry::SelectInstances(*snapshot_, selection),
                                          [&meaning](const registry::Instance* instance) {
                                            return meaning.viewer == nullptr ||
                                                   acl::Sees(*meaning.viewer, *instance);
                                          });
    }
  }
  const bool is_published =
      choice->service != nullptr || options_.PublishesName(selection.service());
  // First, as the next call invalidates `choice`.
  SetFailover(meaning, is_published && !has_instances ? &selection : nullptr);
  UpdateInstances(meaning, state.instances.records, now.instances);
  state = std::move(now);
}

void ZoneContent::SetFailover(const Meaning& meaning, const Selection* selection) {
  SetElsewhere(KeyOf(Kind::kFailover, meaning.name), meaning,
               selection == nullptr ? ZoneRecords()
                                    : FailoverRecords(*selection, meaning.viewer == nullptr));
}

void ZoneContent::SetElsewhere(const std::string& key, const Meaning& meaning,
                               const ZoneRecords& records) {
  referring_queries_.erase(key);
  if (records.empty()) return Remove(key);
  if (records.front().type == RrType::kNs) referring_queries_.insert(key);
  const auto shared = std::make_shared<const ZoneRecords>(records);
  ZonePart part;
  for (const Owners& owners : OwnersOf(meaning)) {
    for (std::string& labels : LabelsOf(owners)) part.names.push_back({std::move(labels), shared});
  }
  Set(key, std::move(part));
}

// Only an agent knows which datacenter has healthy instances now. So the query is an alias if there
// is one candidate and a name that selects the same instances, and otherwise a referral.
ZoneRecords ZoneContent::FailoverRecords(const Selection& selection, bool sees_all) const {
  std::set<std::string> candidates;
  if (selection.failover().nearest_n() > 0) candidates = datacenters_;
  for (const std::string& given : selection.failover().datacenters()) {
    const std::string name = registry::LowerCase(given);
    if (datacenters_.contains(name)) candidates.insert(name);
  }
  if (candidates.empty()) return {};
  // The name of a service would bypass the query's token.
  const std::string alias =
      candidates.size() == 1 && sees_all ? AliasFor(selection, *candidates.begin()) : "";
  if (!alias.empty()) return {{RrType::kCname, options_.ttls.min_s, alias}};
  return options_.is_whole_zone ? Referral(options_.ttls.min_s) : ZoneRecords();
}

std::string ZoneContent::AliasFor(const Selection& selection, const std::string& datacenter) const {
  if (selection.tags_size() > 1 || !selection.node_meta().empty() ||
      !selection.service_meta().empty() || !selection.ignore_check_ids().empty() ||
      selection.only_passing() != config_.only_passing) {
    return {};
  }
  const std::string service = registry::LowerCase(selection.service());
  const std::string tag = selection.tags().empty() ? "" : registry::LowerCase(selection.tags(0));
  if (tag.starts_with('!') || (tag.empty() && !selection.tags().empty())) return {};
  const Meaning meaning{selection.connect() ? NameForm::kConnect : NameForm::kService, service,
                        tag};
  const std::string labels =
      registry::WireLabels((tag.empty() ? "" : tag + ".") + service +
                           (selection.connect() ? ".connect." : ".service.") + datacenter);
  return !labels.empty() && Means(labels, meaning, datacenter) ? WireName(labels) : "";
}

}  // namespace pharos::dns
