#include "registry/catalog.h"

#include <google/protobuf/util/message_differencer.h>

#include <algorithm>
#include <deque>
#include <optional>
#include <set>
#include <utility>

#include "absl/strings/str_format.h"
#include "base/status_macros.h"
#include "registry/command.h"
#include "registry/make_records.h"
#include "registry/records/network_key.h"
#include "registry/records/other_state.h"
#include "registry/records/records.h"
#include "registry/records/service_update.h"
#include "registry/steering/steering.h"

namespace pharos::registry {
namespace {

constexpr std::string_view kConnectProxy = "connect-proxy";
// Of SRV records of an instance that is in another state than Health has.
constexpr uint16_t kOtherStateWeight = 1;

// The record to keep: the one before if nothing in it changes, so that its index stands still.
template <typename T>
Ref<const T> KeepOrReplace(const Ref<const T>* before, std::unique_ptr<T> after, uint64_t index) {
  if (before != nullptr && SameContent(**before, *after)) return *before;
  after->create_index = before == nullptr ? index : (*before)->create_index;
  after->modify_index = index;
  return Ref<const T>(after.release());
}

// The checks of a node itself or of one service on it, before and after a change.
struct ComparedChecks {
  ComparedChecks(const NodeEntry& before, const NodeEntry& after, std::string_view service_id) {
    const NodeEntry::Checks was = before.ChecksOf(service_id), is = after.ChecksOf(service_id);
    for (const HealthCheck* check : is) {
      worst = std::max(worst, check->status);
      has_other |= IsInOtherState(*check);
      is_drained |= Drains(*check);
    }
    identical = std::ranges::equal(was, is);
    same_statuses = identical || std::ranges::equal(was, is, [](const auto* a, const auto* b) {
                      return a->id == b->id && a->status == b->status &&
                             IsInOtherState(*a) == IsInOtherState(*b) && Drains(*a) == Drains(*b);
                    });
  }
  // In another state than Health has.
  static bool IsInOtherState(const HealthCheck& check) {
    return check.status == Health::kWarning && !OtherState(check.definition.get()).empty();
  }

  static bool Drains(const HealthCheck& check) {
    return check.status == Health::kCritical && IsMaintenance(check);
  }

  Health worst = Health::kPassing;  // After the change, as are has_other and is_drained.
  bool has_other = false, is_drained = false;
  bool identical = false, same_statuses = false;
};

// The IDs, in lower case, of the services that differ or whose checks differ.
std::set<std::string> ChangedServiceIds(const NodeEntry& before, const NodeEntry& after) {
  std::set<std::string> ids;
  ForEachChanged(before.services, after.services, [&ids](const Service* was, const Service* is) {
    ids.insert(LowerCase((is != nullptr ? is : was)->id));
  });
  ForEachChanged(before.checks, after.checks, [&ids](const auto* was, const auto* is) {
    if (was != nullptr) ids.insert(LowerCase(was->service_id));
    if (is != nullptr) ids.insert(LowerCase(is->service_id));
  });
  return ids;
}

// The service in a mesh that an instance of this one takes connections for, in lower case; empty
// for one that is in no mesh.
std::string ConnectName(const Service& service) {
  if (service.details->kind == kConnectProxy) return LowerCase(service.details->proxy_destination);
  return service.connect_native ? LowerCase(service.name) : std::string();
}

Ref<const Instance> WithWeight(const Instance& instance, uint16_t srv_weight) {
  auto* const copy = new Instance(instance);
  copy->srv_weight = srv_weight;
  return Ref<const Instance>(copy);
}

// Calls finish(name, change) for each, and returns the names in order. The changes of an image are
// a large part of its memory, so each is freed before the records of the next are made.
template <typename Changes, typename Finish>
std::vector<std::string> FinishInOrder(Changes& changes, Finish finish) {
  std::vector<std::string> names;
  if (changes.empty()) return names;
  names.reserve(changes.size());
  for (const auto& [name, change] : changes) names.push_back(name);
  std::ranges::sort(names);
  std::deque<typename Changes::mapped_type> sorted;
  for (const std::string& name : names) sorted.push_back(std::move(changes[name]));
  changes = Changes();
  for (const std::string& name : names) {
    finish(name, sorted.front());
    sorted.pop_front();
  }
  return names;
}

// The record with the indexes that an image gives it, or `known` (may be null) if that is the same.
template <typename T, typename Image>
Ref<const T> FromImage(std::unique_ptr<T> record, const Image& image, const Ref<const T>* known) {
  record->create_index = image.create_index();
  record->modify_index = image.modify_index();
  const bool is_known = known != nullptr && (*known)->create_index == record->create_index &&
                        (*known)->modify_index == record->modify_index &&
                        SameContent(**known, *record);
  return is_known ? *known : Ref<const T>(record.release());
}

// Whether the entries hold the very same records.
bool HoldsTheSame(const NodeEntry& a, const NodeEntry& b) {
  return a.node == b.node && a.services.SharesWith(b.services) && a.checks.SharesWith(b.checks);
}

// Adds to the count of a key; a count of 0 is not kept.
void Count(PersistentMap<std::string, uint32_t>& counts, const std::string& key, int change) {
  const uint32_t* old = counts.Find(key);
  const uint32_t count = (old == nullptr ? 0 : *old) + static_cast<uint32_t>(change);
  if (count == 0) {
    counts.Erase(key);
  } else {
    counts.Set(key, count);
  }
}

// Counts every name above the node's own.
void CountSuffixes(PersistentMap<std::string, uint32_t>& counts, const std::string& name,
                   int change) {
  for (size_t dot = name.find('.'); dot != std::string::npos; dot = name.find('.', dot + 1)) {
    Count(counts, name.substr(dot + 1), change);
  }
}

// Counts every network that the address is in.
template <typename Counts>
void CountNetworks(Counts& counts, const IpAddress& ip, int change) {
  const size_t step = NetworkStepBits(ip);
  for (size_t bits = step; bits < 8 * ip.octets().size(); bits += step) {
    counts[NetworkKey(ip, bits)] += change;
  }
}

}  // namespace

Catalog::Catalog(std::string datacenter) { head_.datacenter_ = std::move(datacenter); }

absl::Status Catalog::Apply(uint64_t index, const catalog::v1::Command& command) {
  RETURN_IF_ERROR(ValidateCommand(command));
  changed_ = false;
  if (command.change_case() == catalog::v1::Command::kBatch) {
    RETURN_IF_ERROR(ApplyBatch(index, command.batch()));
  } else {
    RETURN_IF_ERROR(ApplyOne(index, command));
  }
  head_.index_ = index;
  if (changed_) {
    head_.changed_unix_s_ = std::max(head_.changed_unix_s_, command.time_unix_ms() / 1000);
  }
  return absl::OkStatus();
}

Catalog Catalog::MakeTrial() const {
  Catalog trial(head_.datacenter_);
  trial.selections_ = selections_;
  trial.head_ = head_;
  return trial;
}

void Catalog::Unpublished::Append(Unpublished later) {
  const auto append = [](ServiceChanges& from, ServiceChanges& to) {
    for (auto& [name, change] : from) {
      ServiceChange& all = to[name];
      all.instances.Append(std::move(change.instances));
      all.index = change.index;
    }
  };
  append(later.services, services);
  append(later.connect, connect);
  nodes.merge(later.nodes);
  steered.merge(later.steered);
  for (const auto& [network, change] : later.networks) networks[network] += change;
}

// All or nothing: a later command that fails takes the earlier ones back.
absl::Status Catalog::ApplyBatch(uint64_t index, const catalog::v1::Batch& batch) {
  const Snapshot before = head_;
  // Set aside and not copied: during a replay of the log it is as large as the catalog.
  Unpublished earlier = std::exchange(unpublished_, {});
  for (const catalog::v1::Command& single : batch.commands()) {
    if (absl::Status applied = ApplyOne(index, single); !applied.ok()) {
      head_ = before;
      unpublished_ = std::move(earlier);
      return applied;
    }
  }
  if (earlier.nodes.empty() && earlier.services.empty() && earlier.steered.empty())
    return absl::OkStatus();
  earlier.Append(std::move(unpublished_));
  unpublished_ = std::move(earlier);
  return absl::OkStatus();
}

absl::Status Catalog::ApplyOne(uint64_t index, const catalog::v1::Command& command) {
  if (command.change_case() == catalog::v1::Command::kRegister) {
    return Register(index, command.register_());
  }
  switch (command.change_case()) {
    case catalog::v1::Command::kSetPreparedQuery: {
      catalog::v1::SetPreparedQuery change = command.set_prepared_query();
      // A digest is no secret, so it must not stand in for a token here.
      if (!keeps_query_digests_) change.mutable_query()->clear_token_digest();
      return SetQuery(index, change);
    }
    case catalog::v1::Command::kDeletePreparedQuery:
      return DeleteQuery(index, command.delete_prepared_query().id());
    case catalog::v1::Command::kAcl:
      return head_.acl_.Apply(index, command.acl());
    default:
      if (const auto change = EntryChangeOf(command)) return ChangeEntry(index, command, *change);
      Deregister(index, command.deregister());
      return absl::OkStatus();
  }
}

absl::Status Catalog::Register(uint64_t index, const catalog::v1::Register& change) {
  const NodeEntry* before = head_.FindNode(LowerCase(change.node().name()));
  auto after =
      before == nullptr ? std::make_unique<NodeEntry>() : std::make_unique<NodeEntry>(*before);
  if (before == nullptr || !change.skip_node_update()) {
    after->node = KeepOrReplace(before == nullptr ? nullptr : &before->node,
                                MakeNode(change.node(), head_.datacenter_), index);
  }
  after->services.Reserve(static_cast<size_t>(change.services_size()));
  after->checks.Reserve(static_cast<size_t>(change.checks_size()));
  after->checks_by_service.Reserve(static_cast<size_t>(change.checks_size()));
  for (const auto& given : change.services()) {
    std::unique_ptr<Service> service = MakeService(given);
    const Ref<const Service>* const known = after->FindService(service->id);
    after->SetService(KeepOrReplace(known, std::move(service), index));
  }
  for (const auto& given : change.checks()) {
    std::unique_ptr<HealthCheck> check = MakeHealthCheck(given);
    if (!given.service_id().empty()) {
      const Ref<const Service>* const service = after->FindService(given.service_id());
      if (service == nullptr) {
        return absl::NotFoundError(absl::StrFormat(
            "check \"%s\" refers to service \"%s\", which is not registered on node \"%s\"",
            given.id(), given.service_id(), change.node().name()));
      }
      check->service_name = (*service)->name;
    }
    after->SetCheck(KeepOrReplace(after->FindCheck(given.id()), std::move(check), index));
  }
  Replace(index, before, std::move(after));
  return absl::OkStatus();
}

void Catalog::Deregister(uint64_t index, const catalog::v1::Deregister& change) {
  const NodeEntry* before = head_.FindNode(LowerCase(change.node()));
  if (before == nullptr) return;
  if (change.service_id().empty() && change.check_id().empty()) {
    Replace(index, before, nullptr);
    return;
  }
  auto after = std::make_unique<NodeEntry>(*before);
  if (!change.service_id().empty()) after->RemoveService(change.service_id());
  if (!change.check_id().empty()) after->RemoveCheck(change.check_id());
  Replace(index, before, std::move(after));
}

void Catalog::Replace(uint64_t index, const NodeEntry* before,
                      std::unique_ptr<NodeEntry> replacement) {
  if (before != nullptr && replacement != nullptr && HoldsTheSame(*before, *replacement)) return;
  changed_ = true;
  if (replacement != nullptr) replacement->modify_index = index;
  Ref<const NodeEntry> after(replacement.release());
  // Holds the old entry until everything that refers to it is brought up to date.
  const Ref<const NodeEntry> kept(before);
  const NodeEntry none;
  const NodeEntry& was = before == nullptr ? none : *before;
  const NodeEntry& is = after ? *after : none;
  const std::string key = LowerCase((after ? is : was).node->name);
  if (was.node != is.node) head_.nodes_index_ = index;
  if (!was.services.SharesWith(is.services)) head_.services_index_ = index;
  if (!was.checks.SharesWith(is.checks)) head_.checks_index_ = index;
  CountChecks(key, was, is);
  UpdateInstances(index, was, is);
  UpdateAddress(was.node.get(), after ? &after->node : nullptr);
  head_.node_index_.Replace(was.node.get(), is.node.get());
  if (!was.node || !is.node || was.node->name != is.node->name) {
    if (was.node) head_.node_names_.Remove(was.node->name);
    if (is.node) head_.node_names_.Add(is.node->name);
  }
  unpublished_.nodes.insert(key);
  if (before == nullptr) CountSuffixes(head_.node_suffixes_, key, 1);
  if (!after) CountSuffixes(head_.node_suffixes_, key, -1);
  if (after) {
    head_.nodes_.Set(key, std::move(after));
  } else {
    head_.nodes_.Erase(key);
  }
}

void Catalog::CountChecks(const std::string& lower_name, const NodeEntry& before,
                          const NodeEntry& after) {
  int failing = 0;
  const auto count = [&](const HealthCheck* check, int change) {
    if (check == nullptr) return;
    head_.check_counts_[static_cast<size_t>(check->status)] += static_cast<uint64_t>(change);
    if (check->status != Health::kPassing) failing += change;
  };
  ForEachChanged(before.checks, after.checks, [&](const auto* was, const auto* is) {
    count(was, -1);
    count(is, 1);
  });
  if (failing != 0) Count(head_.failing_nodes_, lower_name, failing);
}

void Catalog::UpdateInstances(uint64_t index, const NodeEntry& before, const NodeEntry& after) {
  const Ref<const Node>& node = after.node ? after.node : before.node;
  const bool same_node = before.node == after.node;
  const ComparedChecks of_node(before, after, "");

  // One service as it was and as it is (null: is not there).
  const auto update = [&](const Ref<const Service>* was, const Ref<const Service>* is) {
    const ComparedChecks own(before, after, (is != nullptr ? is : was)->get()->id);
    if (was != nullptr && is != nullptr && *was == *is && same_node) {
      if (of_node.identical && own.identical) return;
      // Any new status makes a new instance, as a prepared query may ignore the other checks.
      if (of_node.same_statuses && own.same_statuses) {
        return UpdateInstance(index, node, was, is, {});
      }
    }
    UpdateAddress(was == nullptr ? nullptr : was->get(), is);
    Ref<const Instance> instance;
    if (is != nullptr) {
      instance = MakeInstance(node, *is, std::max(of_node.worst, own.worst),
                              of_node.is_drained || own.is_drained);
    }
    if (instance && (of_node.has_other || own.has_other)) {
      instance = WithWeight(*instance, kOtherStateWeight);
    }
    UpdateInstance(index, node, was, is, instance);
  };

  if (same_node && of_node.identical) {
    for (const std::string& id : ChangedServiceIds(before, after)) {
      const Ref<const Service>* const was = before.FindService(id);
      const Ref<const Service>* const is = after.FindService(id);
      if (was != nullptr || is != nullptr) update(was, is);
    }
    return;
  }
  Prefetch(after.services);
  PersistentList<Ref<const Service>>::Diff(
      before.services, after.services,
      [](const auto& a, const auto& b) { return CompareIgnoringCase(a->id, b->id); }, update);
  if (!before.node) return;
  // The node or one of its checks has changed, which also affects the other services.
  for (const Ref<const Service>& service : after.services) {
    const Ref<const Service>* const was = before.FindService(service->id);
    if (was != nullptr && *was == service) update(was, &service);
  }
}

void Catalog::Prefetch(const PersistentList<Ref<const Service>>& services) const {
  std::vector<IpAddress> addresses;
  addresses.reserve(services.size());
  for (const Ref<const Service>& service : services) {
    unpublished_.services.prefetch(LowerCase(service->name));
    if (const auto ip = IpAddress::Parse(service->address)) addresses.push_back(*ip);
  }
  head_.addresses_.Prefetch(addresses);
}

void Catalog::UpdateInstance(uint64_t index, const Ref<const Node>& node,
                             const Ref<const Service>* was, const Ref<const Service>* is,
                             const Ref<const Instance>& instance) {
  const auto update = [&](ServiceChanges& changes, const std::string& old_name,
                          const std::string& new_name) {
    if (!old_name.empty() && old_name != new_name) {
      ServiceChange& change = changes[old_name];
      change.index = index;
      change.instances.Add({node, *was, {}});
    }
    if (new_name.empty()) return;
    ServiceChange& change = changes[new_name];
    change.index = index;
    if (is != nullptr && instance) change.instances.Add({node, *is, instance});
  };
  update(unpublished_.services, was == nullptr ? "" : LowerCase((*was)->name),
         is == nullptr ? "" : LowerCase((*is)->name));
  update(unpublished_.connect, was == nullptr ? "" : ConnectName(**was),
         is == nullptr ? "" : ConnectName(**is));
}

template <typename T>
void Catalog::UpdateAddress(const T* before, const Ref<const T>* after) {
  if (after != nullptr && after->get() == before) return;
  const auto update = [&](const IpAddress& ip, const Ref<const T>* add) {
    const int more = head_.addresses_.Replace(ip, before, add);
    if (more != 0) CountNetworks(unpublished_.networks, ip, more);
  };
  const auto old_ip = before == nullptr ? std::nullopt : IpAddress::Parse(before->address);
  const auto new_ip = after == nullptr ? std::nullopt : IpAddress::Parse((*after)->address);
  if (old_ip) update(*old_ip, old_ip == new_ip ? after : nullptr);
  if (new_ip && old_ip != new_ip) update(*new_ip, after);
}

void Catalog::FinishService(const std::string& name, ServiceChange& changed) {
  const ServiceSlot* slot = head_.services_.Find(name);
  const bool is_steered = slot != nullptr && slot->is_steered;
  if (slot != nullptr && changed.instances.empty()) {
    head_.services_.Set(name, {slot->few, is_steered, slot->entry, changed.index});
    return;
  }
  const ServiceEntry* before = slot == nullptr ? nullptr : slot->entry.get();
  const auto& changes = changed.instances.Sorted();
  Ref<const ServiceEntry> entry(UpdateService(name, before, changes, selections_).release());
  CountService(before, entry.get());
  ListService(before, entry.get(), changes);
  if (before != nullptr && !entry) head_.extinction_index_ = changed.index;
  SetServiceSlot(name, {{}, is_steered, std::move(entry), changed.index});
}

void Catalog::FinishSteered(const std::string& name) {
  const ServiceSlot* const known = head_.services_.Find(name);
  ServiceSlot slot = known == nullptr ? ServiceSlot() : *known;
  const bool is_steered = head_.entries_.Steers(name);
  if (std::exchange(slot.is_steered, is_steered) != is_steered)
    SetServiceSlot(name, std::move(slot));
}

void Catalog::SetServiceSlot(const std::string& name, ServiceSlot slot) {
  if (!slot.entry && !slot.is_steered) {
    head_.services_.Erase(name);
    return;
  }
  slot.few = slot.is_steered ? FewAddresses() : FewAddresses::Of(*slot.entry);
  head_.services_.Set(name, std::move(slot));
}

void Catalog::FinishConnect(const std::string& name, ServiceChange& changed) {
  const ServiceSlot* slot = head_.connect_.Find(name);
  if (slot != nullptr && changed.instances.empty()) {
    head_.connect_.Set(name, {{}, false, slot->entry, changed.index});
    return;
  }
  std::unique_ptr<ServiceEntry> entry = UpdateService(
      name, slot == nullptr ? nullptr : slot->entry.get(), changed.instances.Sorted(), selections_);
  if (entry == nullptr) {
    head_.connect_.Erase(name);
  } else {
    head_.connect_.Set(name, {{}, false, Ref<const ServiceEntry>(entry.release()), changed.index});
  }
}

absl::Status Catalog::SetQuery(uint64_t index, const catalog::v1::SetPreparedQuery& change) {
  const catalog::v1::PreparedQuery& given = change.query();
  const std::string id = LowerCase(given.id());
  const PreparedQuery* before = head_.FindQueryById(id);
  if (before == nullptr && !change.create()) {
    return absl::AbortedError(
        absl::StrFormat("Cannot modify non-existent prepared query: '%s'", given.id()));
  }
  if (before != nullptr && change.create()) {
    return absl::AbortedError(absl::StrFormat("a prepared query with ID '%s' exists", given.id()));
  }
  const bool is_template = !given.template_().type().empty();
  if (!given.name().empty() || is_template) {
    const std::string name = LowerCase(given.name());
    const PreparedQuery* same =
        given.name().empty() ? head_.FindQueryTemplate("") : head_.FindQueryByName(name);
    if (same != nullptr && same != before) {
      return absl::AbortedError(
          given.name().empty()
              ? std::string("a query template with an empty name already exists")
              : absl::StrFormat("name '%s' aliases an existing query name", given.name()));
    }
    if (head_.FindQueryById(name) != nullptr) {
      return absl::AbortedError(
          absl::StrFormat("name '%s' aliases an existing query ID", given.name()));
    }
  }
  ASSIGN_OR_RETURN(std::unique_ptr<PreparedQuery> query, MakePreparedQuery(given));
  query->create_index = before == nullptr ? index : before->create_index;
  query->modify_index = index;
  const Ref<const PreparedQuery> after(query.release());
  IndexQuery(before, nullptr);
  IndexQuery(after.get(), &after);
  head_.queries_.Set(id, after);
  head_.queries_index_ = index;
  changed_ = true;
  return absl::OkStatus();
}

absl::Status Catalog::DeleteQuery(uint64_t index, const std::string& id) {
  const PreparedQuery* before = head_.FindQueryById(LowerCase(id));
  if (before == nullptr) {
    return absl::AbortedError(
        absl::StrFormat("Cannot modify non-existent prepared query: '%s'", id));
  }
  IndexQuery(before, nullptr);
  head_.queries_.Erase(LowerCase(id));
  head_.queries_index_ = index;
  changed_ = true;
  return absl::OkStatus();
}

void Catalog::IndexQuery(const PreparedQuery* query, const Ref<const PreparedQuery>* after) {
  if (query == nullptr) return;
  const std::string name = LowerCase(query->definition.name());
  const auto set = [&](PersistentMap<std::string, Ref<const PreparedQuery>>& map) {
    after == nullptr ? static_cast<void>(map.Erase(name)) : map.Set(name, *after);
  };
  if (query->is_template()) set(head_.query_templates_);
  if (name.empty()) return;
  CountSuffixes(head_.query_suffixes_, name, after == nullptr ? -1 : 1);
  set(head_.queries_by_name_);
}

absl::Status Catalog::ChangeEntry(uint64_t index, const catalog::v1::Command& command,
                                  const EntryChange& change) {
  const std::string name = LowerCase(change.name);
  const ConfigEntry* const before = head_.entries_.Find(change.kind, name);
  if (command.has_cas() && command.cas() != (before == nullptr ? 0 : before->modify_index))
    return absl::AlreadyExistsError("the entry does not have the ModifyIndex that was given");
  if (before == nullptr && !change.definition) return absl::OkStatus();
  Ref<const ConfigEntry> after;
  if (change.definition) {
    ASSIGN_OR_RETURN(std::unique_ptr<ConfigEntry> made, MakeConfigEntry(*change.definition));
    made->create_index = before == nullptr ? index : before->create_index;
    made->modify_index = index;
    after = Ref<const ConfigEntry>(made.release());
  }
  Ref<const ConfigEntry> kept(before);
  head_.entries_.Set(change.kind, name, std::move(after));
  if (change.kind != EntryKind::kGateway) {
    if (absl::Status fits = checks_steering_ ? CheckSteering(head_, name) : absl::OkStatus();
        !fits.ok()) {
      head_.entries_.Set(change.kind, name, std::move(kept));
      return fits;
    }
    unpublished_.steered.insert(name);
  }
  head_.entries_index_ = index;
  changed_ = true;
  return absl::OkStatus();
}

void Catalog::CountService(const ServiceEntry* before, const ServiceEntry* after) {
  const auto count_instances = [this](const ServiceEntry* entry, int change) {
    if (entry == nullptr) return;
    if (!entry->IsRegular()) Count(head_.irregular_services_, entry->name, change);
    const Selection& everyone = entry->all.everyone;
    const size_t by_health[] = {everyone.passing_count(),
                                everyone.healthy_count() - everyone.passing_count(),
                                everyone.size() - everyone.healthy_count()};
    for (size_t i = 0; i < std::size(by_health); ++i) {
      head_.instance_counts_[i] += static_cast<uint64_t>(change) * by_health[i];
    }
  };
  count_instances(before, -1);
  count_instances(after, 1);
  const PersistentList<TagRecords> none;
  PersistentList<TagRecords>::Diff(
      before == nullptr ? none : before->by_tag, after == nullptr ? none : after->by_tag,
      [](const TagRecords& a, const TagRecords& b) { return a.tag.compare(b.tag); },
      [this](const TagRecords* was, const TagRecords* is) {
        Count(head_.tags_, (is != nullptr ? is : was)->tag, is != nullptr ? 1 : -1);
      },
      [](const TagRecords& a, const TagRecords& b) { return a.tag == b.tag; });
}

void Catalog::ListService(const ServiceEntry* before, const ServiceEntry* after,
                          std::span<const InstanceChange> changes) {
  if (before == nullptr && after != nullptr) head_.service_names_.Add(after->name);
  if (before != nullptr && after == nullptr) head_.service_names_.Remove(before->name);
  std::optional<std::string_view> last;
  const auto update = [&](const Instance* instance) {
    if (instance == nullptr) return;
    const std::string_view spelling = instance->service->name;
    if (std::exchange(last, spelling) == spelling) return;
    const bool was = before != nullptr && before->IsSpelled(spelling);
    const bool is = after != nullptr && after->IsSpelled(spelling);
    if (is && !was) head_.service_spellings_.Add(spelling);
    if (was && !is) head_.service_spellings_.Remove(spelling);
  };
  for (const InstanceChange& change : changes) {
    if (before != nullptr) update(before->FindInstance({change.node.get(), change.service.get()}));
    update(change.instance.get());
  }
}

void Catalog::BeginImage(std::string datacenter) {
  head_.datacenter_ = std::move(datacenter);
  head_.queries_ = head_.queries_by_name_ = head_.query_templates_ = {};
  head_.query_suffixes_ = {};
  for (const EntryKind kind : kSteeringKinds) {
    head_.entries_.ForEach(
        kind, [this](const std::string& name, const auto&) { unpublished_.steered.insert(name); });
  }
  head_.entries_ = {};
  head_.acl_ = {};
}

absl::Status Catalog::AddFromImage(const catalog::v1::ImageNode& given, bool is_last,
                                   std::unique_ptr<NodeEntry>& entry) {
  const auto known = [&](const char* what, const std::string& id) {
    return absl::DataLossError(absl::StrFormat(
        "the snapshot contains %s \"%s\" of node \"%s\" twice", what, id, given.node().name()));
  };
  if (given.node().name().empty())
    return absl::DataLossError("the snapshot contains a node without a name");
  const std::string key = LowerCase(given.node().name());
  const NodeEntry* const before = head_.FindNode(key);
  const NodeEntry none;
  const NodeEntry& was = before == nullptr ? none : *before;
  if (entry == nullptr) entry = std::make_unique<NodeEntry>();
  entry->services.Reserve(static_cast<size_t>(given.services_size()));
  entry->checks.Reserve(static_cast<size_t>(given.checks_size()));
  entry->checks_by_service.Reserve(static_cast<size_t>(given.checks_size()));
  entry->node = FromImage(MakeNode(given.node(), head_.datacenter_), given,
                          before == nullptr ? nullptr : &was.node);
  for (const auto& service : given.services()) {
    const size_t count = entry->services.size();
    entry->SetService(FromImage(MakeService(service.service()), service,
                                was.FindService(service.service().id())));
    if (entry->services.size() == count) return known("service", service.service().id());
  }
  for (const auto& check : given.checks()) {
    auto record = MakeHealthCheck(check.check());
    record->service_name = check.service_name();
    const size_t count = entry->checks.size();
    entry->SetCheck(FromImage(std::move(record), check, was.FindCheck(check.check().id())));
    if (entry->checks.size() == count) return known("check", check.check().id());
  }
  if (!is_last) return absl::OkStatus();
  if (std::ranges::equal(entry->services, was.services)) entry->services = was.services;
  if (std::ranges::equal(entry->checks, was.checks)) {
    entry->checks = was.checks;
    entry->checks_by_service = was.checks_by_service;
  }
  if (!HoldsTheSame(was, *entry)) {
    Replace(given.entry_modify_index(), before, std::move(entry));
  } else if (was.modify_index != given.entry_modify_index()) {
    entry->modify_index = given.entry_modify_index();
    head_.nodes_.Set(key, Ref<const NodeEntry>(entry.release()));
  }
  entry = nullptr;
  return absl::OkStatus();
}

void Catalog::KeepImageNodes(const absl::flat_hash_set<const Node*>& kept,
                             uint64_t extinction_index) {
  std::vector<const NodeEntry*> others;
  head_.ForEachNode([&](const NodeEntry& entry) {
    if (!kept.contains(entry.node.get())) others.push_back(&entry);
  });
  for (const NodeEntry* const entry : others) Replace(extinction_index, entry, nullptr);
  // The image has an index for each service that still exists.
  for (auto& [name, change] : unpublished_.services) change.index = extinction_index;
}

absl::Status Catalog::AddFromImage(const catalog::v1::ImageQuery& given, const Snapshot& former) {
  catalog::v1::SetPreparedQuery change;
  *change.mutable_query() = given.query();
  change.set_create(true);
  if (const absl::Status set = SetQuery(given.modify_index(), change); !set.ok()) {
    return absl::DataLossError(set.message());
  }
  // Held by three maps by now, and by nobody who reads: made again with its first index.
  const std::string id = LowerCase(given.query().id());
  auto query = std::make_unique<PreparedQuery>(*head_.FindQueryById(id));
  query->create_index = given.create_index();
  IndexQuery(head_.FindQueryById(id), nullptr);
  const PreparedQuery* const known = former.FindQueryById(id);
  const bool is_known =
      known != nullptr && known->create_index == query->create_index &&
      known->modify_index == query->modify_index &&
      known->definition.SerializeAsString() == query->definition.SerializeAsString();
  const Ref<const PreparedQuery> after(is_known ? known : query.release());
  IndexQuery(after.get(), &after);
  head_.queries_.Set(id, after);
  return absl::OkStatus();
}

absl::Status Catalog::AddFromImage(const catalog::v1::ImageEntry& given, const Snapshot& former) {
  const EntryKind kind = EntryKindOf(given.entry());
  const std::string name = LowerCase(EntryName(given.entry()));
  if (head_.entries_.Find(kind, name) != nullptr) {
    return absl::DataLossError(absl::StrFormat("the snapshot contains %s \"%s\" twice",
                                               EntryKindName(kind), EntryName(given.entry())));
  }
  const ConfigEntry* const known = former.entries().Find(kind, name);
  Ref<const ConfigEntry> entry(known);
  if (known == nullptr || known->create_index != given.create_index() ||
      known->modify_index != given.modify_index() ||
      !google::protobuf::util::MessageDifferencer::Equals(known->definition, given.entry())) {
    absl::StatusOr<std::unique_ptr<ConfigEntry>> made = MakeConfigEntry(given.entry());
    if (!made.ok()) return absl::DataLossError(made.status().message());
    (*made)->create_index = given.create_index();
    (*made)->modify_index = given.modify_index();
    entry = Ref<const ConfigEntry>(made->release());
  }
  head_.entries_.Set(kind, name, std::move(entry));
  if (kind != EntryKind::kGateway) unpublished_.steered.insert(name);
  return absl::OkStatus();
}

void Catalog::AddFromImage(const catalog::v1::ImageServiceIndex& given) {
  ServiceChanges& changes = given.connect() ? unpublished_.connect : unpublished_.services;
  const auto found = changes.find(given.name());
  if (found != changes.end()) {
    found->second.index = given.modify_index();
    return;
  }
  const ServiceSlot* const slot =
      (given.connect() ? head_.connect_ : head_.services_).Find(given.name());
  if (slot != nullptr && slot->modify_index != given.modify_index())
    changes[given.name()].index = given.modify_index();
}

void Catalog::ReplaceAcl(uint64_t index, acl::State state) {
  head_.acl_ = std::move(state);
  head_.acl_.MoveTo(index);
  head_.index_ = index;
}

absl::Status Catalog::AddFromImage(const acl::v1::ImageAcl& given, const Snapshot& former) {
  return head_.acl_.AddFromImage(given, &former.acl());
}

void Catalog::FinishImage(const catalog::v1::ImageHeader& header) {
  head_.index_ = header.index();
  head_.nodes_index_ = header.nodes_index();
  head_.services_index_ = header.services_index();
  head_.checks_index_ = header.checks_index();
  head_.queries_index_ = header.queries_index();
  head_.entries_index_ = header.entries_index();
  head_.extinction_index_ = header.extinction_index();
  head_.changed_unix_s_ = header.changed_unix_s();
}

void Catalog::MoveTo(uint64_t index) {
  for (uint64_t* of :
       {&head_.index_, &head_.nodes_index_, &head_.services_index_, &head_.checks_index_,
        &head_.queries_index_, &head_.entries_index_, &head_.extinction_index_}) {
    *of = index;
  }
  head_.acl_.MoveTo(index);
  for (auto& [name, change] : unpublished_.services) change.index = index;
  for (auto& [name, change] : unpublished_.connect) change.index = index;
}

void Catalog::Supersede(const Snapshot& before) {
  superseded_ = true;
  head_.ForEachChangedNode(
      before, [this](const std::string& name, auto*, auto*) { unpublished_.nodes.insert(name); });
  // A service that is gone has no instances to change, and is told of nevertheless.
  const auto add = [](const Snapshot::ServiceMap& was, const Snapshot::ServiceMap& is,
                      ServiceChanges& changes) {
    is.Diff(was, Snapshot::EntryIn, [&](const std::string& name, auto*, auto*) {
      const ServiceSlot* const slot = is.Find(name);
      if (const auto [change, is_new] = changes.try_emplace(name); is_new && slot != nullptr)
        change->second.index = slot->modify_index;
    });
  };
  head_.entries_.ForEachChanged(before.entries_, [this](const std::string& name, auto*, auto*) {
    unpublished_.steered.insert(name);
  });
  add(before.services_, head_.services_, unpublished_.services);
  add(before.connect_, head_.connect_, unpublished_.connect);
}

std::unique_ptr<const Snapshot> Catalog::MakeSnapshot() {
  const bool replaced = std::exchange(superseded_, false);
  if (head_.index_ <= changes_.index && !unpublished_.nodes.empty()) epoch_ = Identity();
  head_.epoch_ = epoch_.value();
  const uint64_t since = replaced ? 0 : changes_.index;
  changes_ = {.index = head_.index_,
              .nodes = head_.nodes_index_ > since,
              .services = head_.services_index_ > since,
              .checks = head_.checks_index_ > since,
              .node_names = {unpublished_.nodes.begin(), unpublished_.nodes.end()},
              .service_names = {},
              .connect_names = {},
              .steered_names = {unpublished_.steered.begin(), unpublished_.steered.end()},
              .queries = head_.queries_index_ > since,
              .entries = head_.entries_index_ > since,
              .acl = head_.acl_.index() > since,
              .replaced = replaced};
  std::ranges::sort(changes_.node_names);
  changes_.service_names =
      FinishInOrder(unpublished_.services,
                    [this](const auto& name, auto& change) { FinishService(name, change); });
  for (const std::string& name : changes_.steered_names) FinishSteered(name);
  changes_.connect_names =
      FinishInOrder(unpublished_.connect,
                    [this](const auto& name, auto& change) { FinishConnect(name, change); });
  for (const auto& [network, change] : unpublished_.networks) {
    if (change != 0) Count(head_.networks_, network, change);
  }
  unpublished_ = {};
  return std::make_unique<const Snapshot>(head_);
}

}  // namespace pharos::registry
