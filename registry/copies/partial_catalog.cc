#include "registry/copies/partial_catalog.h"

#include <algorithm>
#include <utility>

#include "base/sockets/ip_address.h"
#include "registry/command.h"
#include "registry/records/records.h"

namespace pharos::registry {
namespace {

// What takes the place of an address of one family: the WAN's of that family, else the WAN's plain
// one if it is of that family. Agents fill the first with the `usual` address unless it is given;
// the plain one, which the API gives, then goes first.
std::string Translated(const std::string& of_family, const std::string& plain,
                       const std::string& usual, bool v4) {
  if (plain.empty() || (!of_family.empty() && of_family != usual)) return of_family;
  const auto ip = IpAddress::Parse(plain);
  if (!ip) return std::string();
  return ip->is_v4() == v4 ? plain : of_family;
}

void Translate(catalog::v1::Node& node) {
  auto& tagged = *node.mutable_tagged_addresses();
  const auto get = [&tagged](const char* name) {
    const auto found = tagged.find(name);
    return found == tagged.end() ? std::string() : found->second;
  };
  const std::string wan = get("wan");
  for (const bool v4 : {true, false}) {
    const char* const lan = v4 ? "lan_ipv4" : "lan_ipv6";
    const std::string address =
        Translated(get(v4 ? "wan_ipv4" : "wan_ipv6"), wan, node.address(), v4);
    if (!address.empty()) {
      tagged[lan] = address;
    } else if (!wan.empty()) {
      tagged.erase(lan);
    }
  }
  if (!wan.empty() && !IpAddress::Parse(wan)) node.set_address(wan);
}

void Translate(catalog::v1::Service& service) {
  auto& tagged = *service.mutable_tagged_addresses();
  const auto get = [&tagged](const char* name) {
    const auto found = tagged.find(name);
    return found == tagged.end() ? catalog::v1::TaggedAddress() : found->second;
  };
  const catalog::v1::TaggedAddress wan = get("wan");
  for (const bool v4 : {true, false}) {
    const char* const lan = v4 ? "lan_ipv4" : "lan_ipv6";
    const std::string address = Translated(get(v4 ? "wan_ipv4" : "wan_ipv6").address(),
                                           wan.address(), service.address(), v4);
    if (!address.empty()) {
      tagged[lan].set_address(address);
    } else if (!wan.address().empty()) {
      tagged.erase(lan);
    }
  }
  if (!wan.address().empty() && !IpAddress::Parse(wan.address())) {
    service.set_address(wan.address());
  }
  if (wan.port() != 0) service.set_port(wan.port());
}

}  // namespace

PartialCatalog::PartialCatalog(std::string datacenter, bool translate)
    : translate_(translate), catalog_(std::move(datacenter)) {
  catalog_.KeepQueryDigests();
  catalog_.SkipSteeringChecks();
  // Removes what is not there: so that the catalog has an index, and is not taken for none at all.
  Apply(DeregisterOf("-", "", ""));
}

bool PartialCatalog::Apply(const catalog::v1::Command& command) {
  return catalog_.Apply(++index_, command).ok();
}

void PartialCatalog::Note(Part& part, const PartKey& key, size_t bytes) {
  Record& record = part.records[key];
  bytes_ += bytes - record.bytes;
  record = {bytes, part.pass};
}

void PartialCatalog::Forget(Part& part, const PartKey& key) {
  if (const auto record = part.records.extract(key)) bytes_ -= record.mapped().bytes;
}

bool PartialCatalog::ApplyLocally(const catalog::v1::Command& command) {
  if (!Apply(command)) return false;
  const auto note = [this](const catalog::v1::Command& each) {
    if (!each.has_register_()) return;
    const std::string node = LowerCase(each.register_().node().name());
    Part& part = parts_[Topic::WholeNode(node)];
    parts_by_node_[node].insert(&part);
    part.records.try_emplace({node, ""});
    for (const auto& service : each.register_().services()) {
      part.records.try_emplace(
          {node, LowerCase(service.id().empty() ? service.name() : service.id())});
    }
  };
  if (!command.has_batch()) note(command);
  for (const auto& each : command.batch().commands()) note(each);
  return true;
}

bool PartialCatalog::AddNode(catalog::v1::ImageNode node, Part& part) {
  const std::string name = LowerCase(node.node().name());
  // By the service's ID, which is empty for the node itself.
  std::map<std::string, size_t> bytes = {{"", node.node().ByteSizeLong()}};
  catalog::v1::Command command;
  catalog::v1::Register& change = *command.mutable_register_();
  // Ids of nodes are of no use here, and two parts may be of different times; but for the node that
  // is compared with what the agent on it has.
  if (!parts_.contains(Topic::WholeNode(name))) node.mutable_node()->clear_id();
  if (translate_) Translate(*node.mutable_node());
  *change.mutable_node() = std::move(*node.mutable_node());
  for (catalog::v1::ImageService& image : *node.mutable_services()) {
    bytes[LowerCase(image.service().id())] += image.service().ByteSizeLong();
    if (translate_) Translate(*image.mutable_service());
    *change.add_services() = std::move(*image.mutable_service());
  }
  std::set<std::string> checks;
  for (catalog::v1::ImageCheck& image : *node.mutable_checks()) {
    bytes[LowerCase(image.check().service_id())] += image.check().ByteSizeLong();
    checks.insert(LowerCase(image.check().id()));
    *change.add_checks() = std::move(*image.mutable_check());
  }
  if (!Apply(command)) return false;
  parts_by_node_[name].insert(&part);
  // The node and these services came with all their checks.
  std::vector<std::string> gone;
  for (const auto& [id, size] : bytes) {
    Note(part, {name, id}, size);
    for (const HealthCheck* check : catalog_.head().FindNode(name)->ChecksOf(id)) {
      if (!checks.contains(LowerCase(check->id))) gone.push_back(check->id);
    }
  }
  for (const std::string& check : gone) Apply(DeregisterOf(name, "", check));
  return true;
}

bool PartialCatalog::AddSteering(const Topic& topic, const catalog::v1::ImageRecord& record,
                                 Part& part) {
  catalog::v1::Command command;
  *command.mutable_set_entry() = record.entry().entry();
  if (topic != Topic::Service(LowerCase(EntryName(command.set_entry()))) || !Apply(command))
    return false;
  Note(part, KeyOfRecord(record), record.ByteSizeLong());
  return true;
}

void PartialCatalog::ReleaseService(Part& part, const PartKey& key) {
  Forget(part, key);
  const auto holders = parts_by_node_.find(key.group);
  if (holders == parts_by_node_.end()) return;  // The whole node is being removed.
  const auto has_it = [&key](const Part* other) { return other->records.contains(key); };
  if (std::ranges::none_of(holders->second, has_it)) Apply(DeregisterOf(key.group, key.id, ""));
}

void PartialCatalog::RemoveNode(Part& part, const std::string& node) {
  std::set<const Part*>& holders = parts_by_node_[node];
  holders.erase(&part);
  if (holders.empty()) {
    parts_by_node_.erase(node);
    Apply(DeregisterOf(node, "", ""));
  }
  Forget(part, {node, ""});
  for (auto at = part.records.lower_bound({node, ""});
       at != part.records.end() && at->first.group == node;) {
    ReleaseService(part, PartKey((at++)->first));
  }
}

void PartialCatalog::RemoveOfNode(const Topic& topic, Part& part, const PartKey& key) {
  const auto at = part.records.find(key);
  if (at == part.records.end()) return;
  if (const auto kind = key.group.empty() ? ParseEntryKind(key.id) : std::nullopt) {
    Apply(EntryCommand({*kind, std::string(topic.name())}));
    return Forget(part, key);
  }
  const auto is_last_service = [&] {
    const auto next = std::next(at);
    return std::prev(at)->first.id.empty() &&
           (next == part.records.end() || next->first.group != key.group);
  };
  // A service's part has a node only for the sake of its instances.
  if (key.id.empty() || (topic.kind() != Topic::Kind::kWholeNode && is_last_service())) {
    RemoveNode(part, key.group);
  } else {
    ReleaseService(part, key);
  }
}

size_t PartialCatalog::ApplyAcls(const Waiting& changes, bool is_whole) {
  if (changes.empty() && !is_whole) return 0;
  const acl::State& former = catalog_.head().acl();
  acl::State state = former;
  if (is_whole) {
    // Gives the state an index even if it is empty: that tells readers that it has arrived.
    acl::v1::ImageAcl first;
    first.set_bootstrap_index(0);
    first.set_modify_index(1);
    state.AddFromImage(first).IgnoreError();  // Such a record is always accepted.
  }
  // All are removed first, because a name may have moved from one record to another.
  for (const auto& [key, record] : changes) {
    if (key.group == kPolicyGroup) state.ErasePolicy(key.id);
    if (key.group == kRoleGroup) state.EraseRole(key.id);
    if (key.group == kTokenGroup) state.EraseToken(key.id);
  }
  size_t left_out = 0;
  for (const auto& [key, record] : changes) {
    if (record && !state.AddFromImage(record->acl(), &former).ok()) ++left_out;
  }
  catalog_.ReplaceAcl(++index_, std::move(state));
  return left_out;
}

size_t PartialCatalog::ApplyWaiting(const Topic& topic, Part& part) {
  Waiting changes = std::exchange(part.waiting, {});
  if (part.is_in_pass) {
    for (const auto& [key, record] : part.records) changes.try_emplace(key);
  }
  for (const auto& [key, record] : changes)
    record ? Note(part, key, record->ByteSizeLong()) : Forget(part, key);
  if (topic == Topic::Acl()) return ApplyAcls(changes, part.is_in_pass);
  // All are removed first, because a name may have moved from one query to another.
  for (const auto& [key, record] : changes) {
    catalog::v1::Command command;
    if (key.group == kQueryGroup) command.mutable_delete_prepared_query()->set_id(key.id);
    if (key.group == kGatewayGroup) command = EntryCommand({EntryKind::kGateway, key.id});
    Apply(command);
  }
  size_t left_out = 0;
  for (const auto& [key, record] : changes) {
    if (!record) continue;
    catalog::v1::Command command;
    if (record->has_query()) {
      *command.mutable_set_prepared_query()->mutable_query() = record->query().query();
      command.mutable_set_prepared_query()->set_create(true);
    } else if (record->has_gateway()) {
      *command.mutable_set_ingress_gateway() = record->gateway().gateway();
    }
    if (!Apply(command)) ++left_out;
  }
  return left_out;
}

size_t PartialCatalog::Update(const Topic& topic, const peer::v1::PartUpdate& update) {
  Part& part = parts_[topic];
  if (update.first()) {
    ++part.pass;
    part.is_in_pass = true;
    part.waiting.clear();
  }
  std::vector<PartKey> removed;
  for (const auto& key : update.removed()) removed.push_back({key.group(), key.id()});
  size_t left_out = 0;
  if (HasNodes(topic)) {
    for (const auto& record : update.records().records()) {
      if (record.has_entry() ? AddSteering(topic, record, part) : AddNode(record.node(), part))
        continue;
      ++left_out;
      for (const auto& each : record.node().services())
        removed.push_back({LowerCase(record.node().node().name()), LowerCase(each.service().id())});
    }
    if (part.is_in_pass && !update.more()) {
      for (const auto& [key, record] : part.records) {
        if (record.pass != part.pass) removed.push_back(key);
      }
    }
    for (const PartKey& key : removed) RemoveOfNode(topic, part, key);
  } else {
    for (const auto& record : update.records().records())
      part.waiting[KeyOfRecord(record)] = record;
    for (const PartKey& key : removed) part.waiting[key].reset();
    if (!update.more()) left_out = ApplyWaiting(topic, part);
  }
  if (!update.more()) part.is_in_pass = false;
  return left_out;
}

void PartialCatalog::Remove(const Topic& topic) {
  peer::v1::PartUpdate empty;
  empty.set_first(true);
  Update(topic, empty);
  parts_.erase(topic);
  if (topic == Topic::Acl()) catalog_.ReplaceAcl(++index_, acl::State());
}

std::unique_ptr<const Snapshot> PartialCatalog::MakeSnapshot() { return catalog_.MakeSnapshot(); }

}  // namespace pharos::registry
