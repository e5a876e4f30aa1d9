#include "registry/copies/part_records.h"

#include <type_traits>
#include <utility>

#include "registry/copies/image.h"
#include "registry/records/records.h"

namespace pharos::registry {
namespace {

using VisitPartChange = absl::FunctionRef<void(const PartChange&)>;

// The node of that name. If there is none, the first whose name ends in `.<name>`, which tells the
// reader that the DNS name exists (RFC 8020).
std::string NodeAtOrBelow(const Snapshot& snapshot, std::string_view name) {
  if (snapshot.FindNode(name) != nullptr || !snapshot.HasNodeBelow(name)) return std::string(name);
  const std::string suffix = "." + std::string(name);
  std::string first;
  snapshot.ForEachNode([&](const NodeEntry& entry) {
    std::string each = LowerCase(entry.node->name);
    if (each.ends_with(suffix) && (first.empty() || each < first)) first = std::move(each);
  });
  return first;
}

// Null unless the topic is a service that has instances.
const ServiceEntry* ServiceOfTopic(const Snapshot& snapshot, const Topic& topic) {
  if (topic.kind() == Topic::Kind::kService) return snapshot.FindService(topic.name());
  return topic.kind() == Topic::Kind::kConnect ? snapshot.FindConnect(topic.name()) : nullptr;
}

PartKey KeyOfSteering(EntryKind kind) { return {"", std::string(EntryKindName(kind))}; }

template <typename Record>
acl::v1::ImageAcl& AclWithIndexes(const Record& of, catalog::v1::ImageRecord& to) {
  to.mutable_acl()->set_create_index(of.create_index);
  to.mutable_acl()->set_modify_index(of.modify_index);
  return *to.mutable_acl();
}

// Leaves `to` empty if there is no record with that key.
void CopyKeyedRecord(const Snapshot& snapshot, const PartKey& key, catalog::v1::ImageRecord& to) {
  const acl::State& acls = snapshot.acl();
  if (key.group == kQueryGroup) {
    if (const PreparedQuery* const query = snapshot.FindQueryById(key.id))
      *to.mutable_query()->mutable_query() = query->definition;
  } else if (key.group == kGatewayGroup) {
    if (const ConfigEntry* const gateway = snapshot.entries().Find(EntryKind::kGateway, key.id))
      *to.mutable_gateway()->mutable_gateway() = gateway->definition.gateway();
  } else if (key.group == kPolicyGroup) {
    if (const acl::PolicyRecord* const policy = acls.FindPolicy(key.id))
      *AclWithIndexes(*policy, to).mutable_policy() = policy->definition;
  } else if (key.group == kRoleGroup) {
    if (const acl::RoleRecord* const role = acls.FindRole(key.id))
      *AclWithIndexes(*role, to).mutable_role() = role->definition;
  } else if (key.group == kTokenGroup) {
    if (const acl::TokenRecord* const token = acls.FindToken(key.id))
      HideTokenSecret(*AclWithIndexes(*token, to).mutable_token() = token->definition);
  } else if (key.group == kBootstrapGroup) {
    to.mutable_acl()->set_bootstrap_index(acls.bootstrap_index());
  }
}

void VisitInstanceChange(const std::string& node, const NodeEntry& entry, const Service& service,
                         VisitPartChange visit) {
  PartChange change{.topic = Topic::Service(LowerCase(service.name)),
                    .key = {node, LowerCase(service.id)},
                    .node = entry.node->name,
                    .service = service.name.view()};
  visit(change);
  if (service.connect_native) {
    change.topic = Topic::Connect(LowerCase(service.name));
    visit(change);
  }
  if (!service.details->proxy_destination.empty()) {
    change.topic = Topic::Connect(LowerCase(service.details->proxy_destination));
    visit(change);
  }
}

void VisitNodeChanges(const std::string& name, const NodeEntry& before, const NodeEntry& now,
                      VisitPartChange visit) {
  std::set<std::string> ids;  // Of the services. Empty for the node and its own checks.
  if (before.node != now.node) ids.emplace();
  ForEachChanged(before.services, now.services, [&ids](const Service* was, const Service* is) {
    ids.insert(LowerCase((is != nullptr ? is : was)->id));
  });
  ForEachChanged(before.checks, now.checks, [&ids](const auto* was, const auto* is) {
    if (was != nullptr) ids.insert(LowerCase(was->service_id));
    if (is != nullptr) ids.insert(LowerCase(is->service_id));
  });
  // A node whose name is spelled differently may have other readers.
  if (before.node && now.node && before.node->name != now.node->name) {
    for (const auto& service : now.services) ids.insert(LowerCase(service->id));
  }
  for (const std::string& id : ids) {
    for (const NodeEntry* const entry : {&before, &now}) {
      const Ref<const Service>* const found = id.empty() ? nullptr : entry->FindService(id);
      if (!entry->node || (!id.empty() && found == nullptr)) continue;
      const Service* const service = found == nullptr ? nullptr : found->get();
      visit({Topic::WholeNode(name),
             {name, id},
             entry->node->name,
             service == nullptr ? std::string_view() : service->name.view()});
      if (service != nullptr) VisitInstanceChange(name, *entry, *service, visit);
    }
  }
  if (!ids.contains("")) return;
  // The node travels with each of its instances.
  for (const auto& service : now.services) VisitInstanceChange(name, now, *service, visit);
  for (std::string_view above = name;; above.remove_prefix(above.find('.') + 1)) {
    visit({Topic::Node(above), {name, ""}});
    if (above.find('.') == std::string_view::npos) break;
  }
}

}  // namespace

PartKey KeyOfRecord(const catalog::v1::ImageRecord& record) {
  if (record.has_query()) return {kQueryGroup, LowerCase(record.query().query().id())};
  if (record.has_gateway()) return {kGatewayGroup, LowerCase(record.gateway().gateway().name())};
  if (record.has_entry()) return KeyOfSteering(EntryKindOf(record.entry().entry()));
  if (record.acl().has_policy()) return {kPolicyGroup, record.acl().policy().id()};
  if (record.acl().has_role()) return {kRoleGroup, record.acl().role().id()};
  if (record.acl().has_token()) return {kTokenGroup, record.acl().token().accessor_id()};
  return {record.acl().has_bootstrap_index() ? kBootstrapGroup : "", ""};
}

bool HasNodes(const Topic& topic) {
  using Kind = Topic::Kind;
  const Kind kind = topic.kind();
  return !topic.name().empty() && (kind == Kind::kService || kind == Kind::kConnect ||
                                   kind == Kind::kNode || kind == Kind::kWholeNode);
}

bool IsPart(const Topic& topic) {
  return HasNodes(topic) || topic == Topic::Queries() || topic == Topic::Entries() ||
         topic == Topic::Acl();
}

void ForEachNodeKey(const Snapshot& snapshot, const Topic& topic, const PartKey& from,
                    absl::FunctionRef<bool(const PartKey&)> visit) {
  for (const EntryKind kind : kSteeringKinds) {
    if (topic.kind() != Topic::Kind::kService ||
        snapshot.entries().Find(kind, topic.name()) == nullptr)
      continue;
    if (const PartKey key = KeyOfSteering(kind); !(key < from) && !visit(key)) return;
  }
  if (topic.kind() == Topic::Kind::kNode) {
    visit({NodeAtOrBelow(snapshot, topic.name()), ""});
  } else if (topic.kind() == Topic::Kind::kWholeNode) {
    const std::string name(topic.name());
    const NodeEntry* const entry = snapshot.FindNode(name);
    if (entry == nullptr || (from.id.empty() && !visit({name, ""}))) return;
    const auto first = entry->services.PartitionPoint(
        [&from](const auto& each) { return CompareIgnoringCase(each->id, from.id) < 0; });
    for (auto at = entry->services.From(first.position); at != entry->services.end(); ++at) {
      if (!visit({name, LowerCase((*at)->id)})) return;
    }
  } else if (const ServiceEntry* const entry = ServiceOfTopic(snapshot, topic)) {
    const auto first = entry->instances.PartitionPoint([&from](const auto& each) {
      const int by_node = CompareIgnoringCase(each->node->name, from.group);
      return (by_node != 0 ? by_node : CompareIgnoringCase(each->service->id, from.id)) < 0;
    });
    for (auto at = entry->instances.From(first.position); at != entry->instances.end(); ++at) {
      if (!visit({LowerCase((*at)->node->name), LowerCase((*at)->service->id)})) return;
    }
  }
}

std::set<PartKey> RecordKeys(const Snapshot& snapshot, const Topic& topic) {
  std::set<PartKey> keys;
  if (topic == Topic::Queries()) {
    snapshot.ForEachQuery([&keys](const PreparedQuery& query) {
      keys.insert({kQueryGroup, LowerCase(query.definition.id())});
    });
  } else if (topic == Topic::Entries()) {
    snapshot.entries().ForEach(EntryKind::kGateway, [&keys](const std::string& name, const auto&) {
      keys.insert({kGatewayGroup, name});
    });
  } else if (topic == Topic::Acl()) {
    const acl::State& acls = snapshot.acl();
    for (const auto* policy : acls.Policies()) {
      // Every agent has that policy.
      if (policy->definition.id() != acl::kReadOnlyPolicyId)
        keys.insert({kPolicyGroup, policy->definition.id()});
    }
    for (const auto* role : acls.Roles()) keys.insert({kRoleGroup, role->definition.id()});
    acls.ForEachToken([&keys](const acl::v1::Token& token) {
      keys.insert({kTokenGroup, token.accessor_id()});
    });
    keys.insert({kBootstrapGroup, ""});
  }
  return keys;
}

PartWriter::PartWriter(const Snapshot& snapshot, const Topic& topic, catalog::v1::ImageChunk& chunk,
                       MayRead may_read)
    : snapshot_(snapshot), topic_(topic), chunk_(chunk), may_read_(std::move(may_read)) {}

bool PartWriter::Add(const PartKey& key) {
  if (HasNodes(topic_) && !key.group.empty()) return AddOfNode(key);
  catalog::v1::ImageRecord record;
  key.group.empty() ? CopySteering(key, record) : CopyKeyedRecord(snapshot_, key, record);
  if (record.record_case() == catalog::v1::ImageRecord::RECORD_NOT_SET) return false;
  bytes_ += record.ByteSizeLong();
  *chunk_.add_records() = std::move(record);
  return true;
}

void PartWriter::CopySteering(const PartKey& key, catalog::v1::ImageRecord& to) const {
  const std::optional<EntryKind> kind = ParseEntryKind(key.id);
  const ConfigEntry* const entry = kind ? snapshot_.entries().Find(*kind, topic_.name()) : nullptr;
  if (entry != nullptr && (!may_read_ || may_read_("", entry->name())))
    *to.mutable_entry()->mutable_entry() = entry->definition;
}

bool PartWriter::AddOfNode(const PartKey& key) {
  const NodeEntry* const entry = snapshot_.FindNode(key.group);
  if (entry == nullptr) return false;
  const Service* service = nullptr;
  if (!key.id.empty()) {
    const Ref<const Service>* const found = entry->FindService(key.id);
    if (found == nullptr) return false;
    service = found->get();
    if (topic_.kind() != Topic::Kind::kWholeNode) {
      const ServiceEntry* const all = ServiceOfTopic(snapshot_, topic_);
      if (all == nullptr || all->FindInstance({entry->node.get(), service}) == nullptr)
        return false;
    }
  }
  if (may_read_ && !may_read_(entry->node->name, service == nullptr ? "" : service->name.view()))
    return false;
  if (std::exchange(last_entry_, entry) != entry) {
    last_node_ = chunk_.add_records()->mutable_node();
    CopyNode(*entry->node, *last_node_->mutable_node());
    bytes_ += last_node_->ByteSizeLong();
    AddChecks(*entry, "");
  }
  if (service == nullptr) return true;
  catalog::v1::Service& added = *last_node_->add_services()->mutable_service();
  CopyService(*service, added);
  bytes_ += added.ByteSizeLong();
  AddChecks(*entry, service->id);
  return true;
}

void PartWriter::AddChecks(const NodeEntry& entry, std::string_view service_id) {
  for (const HealthCheck* check : entry.ChecksOf(service_id)) {
    catalog::v1::HealthCheck& added = *last_node_->add_checks()->mutable_check();
    CopyCheck(*check, added);
    bytes_ += added.ByteSizeLong();
  }
}

catalog::v1::ImageChunk WholePart(const Snapshot& snapshot, const Topic& topic) {
  catalog::v1::ImageChunk chunk;
  PartWriter writer(snapshot, topic, chunk);
  ForEachNodeKey(snapshot, topic, {}, [&writer](const PartKey& key) {
    writer.Add(key);
    return true;
  });
  for (const PartKey& key : RecordKeys(snapshot, topic)) writer.Add(key);
  return chunk;
}

void ForEachPartChange(const Snapshot& before, const Snapshot& now, VisitPartChange visit) {
  const NodeEntry none;
  now.ForEachChangedNode(
      before, [&](const std::string& name, const NodeEntry* was, const NodeEntry* is) {
        VisitNodeChanges(name, was == nullptr ? none : *was, is == nullptr ? none : *is, visit);
      });
  const auto changed = [&visit](Topic topic, const char* group, const std::string& id,
                                bool exists) {
    visit({.topic = std::move(topic), .key = {group, id}, .is_removed = !exists});
  };
  now.ForEachChangedQuery(before, [&](const std::string& id, const auto*, const auto* is) {
    changed(Topic::Queries(), kQueryGroup, id, is != nullptr);
  });
  now.entries().ForEachChanged(
      before.entries(),
      [&](const std::string& name, const ConfigEntry* was, const ConfigEntry* is) {
        for (const ConfigEntry* const entry : {was, is}) {
          if (entry == nullptr) continue;
          if (entry->kind == EntryKind::kGateway)
            return changed(Topic::Entries(), kGatewayGroup, name, is != nullptr);
          visit({Topic::Service(name), KeyOfSteering(entry->kind), "", entry->name()});
        }
      });
  now.acl().ForEachChanged(before.acl(), [&](const std::string& id, const auto*, const auto* is) {
    using Record = std::remove_cvref_t<decltype(*is)>;
    const char* const group = std::is_same_v<Record, acl::TokenRecord>    ? kTokenGroup
                              : std::is_same_v<Record, acl::PolicyRecord> ? kPolicyGroup
                              : std::is_same_v<Record, acl::RoleRecord>   ? kRoleGroup
                                                                          : nullptr;
    if (group != nullptr) changed(Topic::Acl(), group, id, is != nullptr);
  });
  if (before.acl().bootstrap_index() != now.acl().bootstrap_index())
    changed(Topic::Acl(), kBootstrapGroup, "", true);
}

}  // namespace pharos::registry
