#include "rpc/discovery/view.h"

#include <algorithm>
#include <utility>

#include "absl/hash/hash.h"
#include "absl/strings/str_cat.h"
#include "registry/records/records.h"
#include "registry/snapshot/topic.h"
#include "rpc/calls/access.h"

namespace pharos::rpc {
namespace {

using discovery::v1::WatchResponse;
using discovery::v1::WatchServicesResponse;

// View encodes these fields for both types.
static_assert(
    int{WatchResponse::kIndexFieldNumber} == int{WatchServicesResponse::kIndexFieldNumber} &&
    int{WatchResponse::kEpochFieldNumber} == int{WatchServicesResponse::kEpochFieldNumber} &&
    int{WatchResponse::kFullFieldNumber} == int{WatchServicesResponse::kFullFieldNumber} &&
    int{WatchResponse::kMoreFieldNumber} == int{WatchServicesResponse::kMoreFieldNumber});

// What a map takes for an entry, besides its name.
constexpr size_t kSeenServiceBytes = 96;
// A SeenInstance of a steered name. It includes the weight, so other views may not share it.
constexpr size_t kSeenSteeredBytes = 192;

void AddSummary(const registry::ServiceEntry& service, ResponseBuilder& builder) {
  WatchServicesResponse one;
  FillSummary(service, *one.add_changed());
  builder.Add(one);
}

}  // namespace

bool View::Refresh(const Catalogs& catalogs, const std::set<registry::Topic>* topics,
                   MemoryBudget& budget, const std::string& client) {
  const AddFields changes = Update(catalogs, version_ == 0 ? nullptr : topics, position_);
  position_.index = std::max<uint64_t>(position_.index, 1);
  const bool is_new = version_ == 0 || changes;
  if (version_ != 0 && changes) AddStep(changes, budget, client);
  if (is_new) {
    ++version_;
    full_.reset();
  }
  while (steps_.size() > kChangesMax || steps_octets_ > kChangesOctetsMax) {
    steps_octets_ -= steps_.front().message.Length();
    steps_.pop_front();
  }
  NoteIndex();
  return is_new;
}

void View::AddStep(const AddFields& changes, MemoryBudget& budget, const std::string& client) {
  const auto add = [&](std::shared_ptr<MemoryShare> share) {
    ResponseBuilder builder(std::move(share));
    changes(builder);
    builder.Add(Position());
    const ResponseBuilder::Built built = builder.Finish();
    if (built.fits)
      steps_octets_ += steps_.emplace_back(Step{version_ + 1, built.Join()}).message.Length();
    return built.fits;
  };
  if (add(std::make_shared<MemoryShare>(MemoryShare::Cache{"watches"}, budget))) return;
  DropSteps();
  has_client_step_ = add(std::make_shared<MemoryShare>(client, budget));
}

void View::DropSteps() {
  steps_.clear();
  steps_octets_ = 0;
  has_client_step_ = false;
}

void View::Trim() {
  if (has_client_step_) DropSteps();
}

void View::Reset() {
  DropSteps();
  ForgetSeen();
  versions_.clear();
  versions_.shrink_to_fit();
  full_.reset();
  version_ = 0;
}

void View::NoteIndex() {
  const auto known = std::ranges::find(versions_, position_, &PositionVersion::position);
  if (known != versions_.end()) {
    if (known->version != version_) known->version = 0;
    return;
  }
  // Some indexes change nothing in the set, so there are more of them than steps.
  if (versions_.size() == 2 * kChangesMax) versions_.erase(versions_.begin());
  versions_.push_back({position_, version_});
}

const ::grpc::ByteBuffer* View::StepFrom(uint64_t version) const {
  if (steps_.empty() || version + 1 < steps_.front().version || version >= version_) return nullptr;
  return &steps_[version + 1 - steps_.front().version].message;
}

std::optional<uint64_t> View::VersionAt(SetPosition position) const {
  const auto found = std::ranges::find(versions_, position, &PositionVersion::position);
  if (found == versions_.end()) return std::nullopt;
  const uint64_t version = found->version;
  if (version != version_ && StepFrom(version) == nullptr) return std::nullopt;
  return version;
}

WatchResponse View::Position() const {
  WatchResponse position;
  position.set_index(position_.index);
  position.set_epoch(position_.epoch);
  return position;
}

View::Parts View::EncodeFull(const Catalogs& catalogs, std::shared_ptr<MemoryShare> share,
                             size_t& needed_bytes) {
  ResponseBuilder builder(std::move(share));
  AddAll(catalogs, builder);
  const ResponseBuilder::Built built = builder.Finish();
  needed_bytes = built.needed_bytes;
  if (!built.fits) return nullptr;
  const auto parts = std::make_shared<std::vector<::grpc::ByteBuffer>>();
  std::vector<::grpc::Slice> part;
  size_t part_bytes = 0;
  const auto end_part = [&](bool more) {
    WatchResponse fields = Position();
    fields.set_full(parts->empty());
    fields.set_more(more);
    if (more) fields.clear_index();  // Who has a part only has nothing to resume from.
    part.emplace_back(fields.SerializeAsString());
    parts->emplace_back(part.data(), part.size());
    part.clear();
    part_bytes = 0;
  };
  for (const ::grpc::Slice& piece : built.pieces) {
    if (part_bytes > 0 && part_bytes + piece.size() > kPartOctetsMax) end_part(true);
    part.push_back(piece);
    part_bytes += piece.size();
  }
  end_part(false);
  full_ = parts;
  return parts;
}

::grpc::ByteBuffer View::Unchanged() const { return Encode(Position()); }

std::vector<Subject> InstancesView::Subjects() const { return {query_.subject()}; }

const registry::Snapshot& InstancesView::SnapshotIn(const Catalogs& catalogs) const {
  return **catalogs.Find(query_.subject());
}

SteeringInputs InstancesView::FindInputs(const Catalogs& catalogs) {
  SteeringInputs inputs;
  if (IsSteered(query_, SnapshotIn(catalogs))) FindSteered(query_, access_, catalogs, inputs);
  inputs.subjects.erase(query_.subject());
  for (const Subject& subject : inputs.subjects) {
    if (subject.datacenter != query_.datacenter) other_datacenters_.insert(subject.datacenter);
  }
  return inputs;
}

std::unique_ptr<View> InstancesView::ForkIfUnlike(ReadAccess& caller, const Catalogs& catalogs,
                                                  std::string& key) {
  const auto fingerprint = [&](ReadAccess & access, const std::string& datacenter) -> auto& {
    return access.In(datacenter, catalogs.own())->authorizer().fingerprint();
  };
  const auto is_like = [&](const std::string& datacenter) {
    return fingerprint(caller, datacenter) == fingerprint(access_, datacenter);
  };
  if (std::ranges::all_of(other_datacenters_, is_like)) return nullptr;
  for (const std::string& datacenter : other_datacenters_)
    absl::StrAppend(&key, "\n", datacenter, "\n", fingerprint(caller, datacenter));
  return std::make_unique<InstancesView>(epoch(), query_, table_, caller);
}

InstancesView::Changes InstancesView::Replace(const std::vector<ListedInstance>& instances,
                                              uint64_t latest_index) {
  using Seen = SeenInstance;
  Changes changes;
  std::vector<SeenInstances::Id> now;
  auto old = seen_.begin();
  // Whether `a` comes before the instance, in the order of the catalog.
  const auto before = [](const Seen& a, const ListedInstance& b) {
    if (registry::LessIgnoringCase(a.node, b.instance->node->name)) return true;
    if (registry::LessIgnoringCase(b.instance->node->name, a.node)) return false;
    return registry::LessIgnoringCase(a.id, b.id());
  };
  const auto after = [](const Seen& a, const ListedInstance& b) {
    if (registry::LessIgnoringCase(b.instance->node->name, a.node)) return true;
    if (registry::LessIgnoringCase(a.node, b.instance->node->name)) return false;
    return registry::LessIgnoringCase(b.id(), a.id);
  };
  const auto remove = [&](SeenInstances::Id gone) {
    changes.removed.emplace_back(table_[gone].node, table_[gone].id);
    table_.Release(gone);
  };
  now.reserve(instances.size());
  for (const ListedInstance& listed : instances) {
    const registry::Instance* const instance = listed.instance;
    const auto hash = [&] { return is_steered_ ? listed.Hash() : HashOfInstance(*instance); };
    for (; old != seen_.end() && before(table_[*old], listed); ++old) remove(*old);
    if (old != seen_.end() && !after(table_[*old], listed)) {
      const SeenInstances::Id known = *old++;
      const Seen& is = table_[known];
      const bool same = is.node_index == instance->node->modify_index &&
                        is.service_index == instance->service->modify_index &&
                        is.health == instance->health &&
                        ((is.hash == 0 && !is_steered_) || is.hash == hash());
      if (same) {
        now.push_back(known);
        continue;
      }
      // A key is compared exactly by clients.
      const bool is_renamed = is.node != instance->node->name || is.id != listed.id();
      is_renamed ? remove(known) : table_.Release(known);
    }
    const bool is_latest =
        std::max(instance->node->modify_index, instance->service->modify_index) >= latest_index;
    now.push_back(table_.Add({.node = instance->node->name,
                              .id = std::string(listed.id()),
                              .node_index = instance->node->modify_index,
                              .service_index = instance->service->modify_index,
                              .health = instance->health,
                              .hash = is_latest || is_steered_ ? hash() : 0}));
    changes.changed.push_back(listed);
  }
  for (; old != seen_.end(); ++old) remove(*old);
  seen_ = std::move(now);
  return changes;
}

void InstancesView::Changes::AddRemoved(ResponseBuilder& builder) const {
  WatchResponse one;
  discovery::v1::InstanceKey& key = *one.add_removed();
  for (const auto& [node, id] : removed) {
    key.set_node(node);
    key.set_id(id);
    builder.Add(one);
  }
}

View::AddFields InstancesView::Update(const Catalogs& catalogs, const std::set<registry::Topic>*,
                                      SetPosition& position) {
  const registry::Snapshot& snapshot = SnapshotIn(catalogs);
  is_steered_ = IsSteered(query_, snapshot);
  std::vector<ListedInstance> listed;
  if (is_steered_) {
    SteeringInputs inputs;
    const SteeredService steered = FindSteered(query_, access_, catalogs, inputs);
    listed = ListInstances(query_, steered, catalogs);
    position = PositionOfSteered(steered, listed, snapshot, epoch());
    status_ = steered.status;
  } else {
    const std::vector<const registry::Instance*> instances = FindInstances(query_, snapshot);
    listed.reserve(instances.size());
    for (const registry::Instance* instance : instances) listed.push_back({instance});
    position = {snapshot.ServiceIndex(query_.lower_service), epoch()};
    status_ = absl::OkStatus();
  }
  Changes changes = Replace(listed, snapshot.index());
  if (changes.empty()) return nullptr;
  return [this, service = snapshot.FindService(query_.lower_service),
          changes = std::move(changes)](ResponseBuilder& builder) {
    if (is_steered_) {
      AddListed(ResponseBuilder::Use::kChange, changes.changed, builder);
    } else if (service != nullptr) {
      std::vector<const registry::Instance*> changed;
      changed.reserve(changes.changed.size());
      for (const ListedInstance& each : changes.changed) changed.push_back(each.instance);
      builder.AddInstances(ResponseBuilder::Use::kChange, *service, changed, query_.translate);
    }
    changes.AddRemoved(builder);
  };
}

void InstancesView::AddAll(const Catalogs& catalogs, ResponseBuilder& builder) {
  if (is_steered_) {
    SteeringInputs inputs;
    const SteeredService steered = FindSteered(query_, access_, catalogs, inputs);
    return AddListed(ResponseBuilder::Use::kFullSet, ListInstances(query_, steered, catalogs),
                     builder);
  }
  const registry::Snapshot& snapshot = SnapshotIn(catalogs);
  const registry::ServiceEntry* const service = snapshot.FindService(query_.lower_service);
  if (service == nullptr) return;
  builder.AddInstances(ResponseBuilder::Use::kFullSet, *service, FindInstances(query_, snapshot),
                       query_.translate);
}

size_t InstancesView::SeenBytes() const {
  return seen_.capacity() * (sizeof(SeenInstances::Id) + (is_steered_ ? kSeenSteeredBytes : 0));
}

void InstancesView::ForgetSeen() {
  for (const SeenInstances::Id id : std::exchange(seen_, {})) table_.Release(id);
}

// What changes an instance is a change of a node, a service or a check.
std::vector<Subject> ServicesView::Subjects() const {
  return {{"", registry::Topic::Services()},
          {"", registry::Topic::Checks()},
          {"", registry::Topic::Nodes()}};
}

void ServicesView::UpdateOne(const std::string& name, const registry::ServiceEntry* service,
                             Changes& changes) {
  if (!name.starts_with(lower_prefix_)) return;
  if (service == nullptr) {
    if (seen_.erase(name) == 0) return;
    seen_bytes_ -= kSeenServiceBytes + name.size();
    return changes.removed.push_back(name);
  }
  discovery::v1::ServiceSummary summary;
  FillSummary(*service, summary);
  const size_t hash = absl::HashOf(summary.SerializeAsString());
  const auto [seen, is_new] = seen_.try_emplace(name);
  if (is_new) seen_bytes_ += kSeenServiceBytes + name.size();
  if (std::exchange(seen->second, hash) != hash || is_new) changes.changed.push_back(service);
}

View::AddFields ServicesView::Update(const Catalogs& catalogs,
                                     const std::set<registry::Topic>* topics,
                                     SetPosition& position) {
  const registry::Snapshot& snapshot = catalogs.own();
  position = {snapshot.instances_index(), epoch()};
  Changes changes;
  if (topics != nullptr) {
    for (const registry::Topic& topic : *topics) {
      if (topic.kind() != registry::Topic::Kind::kService) continue;
      const std::string name(topic.name());
      UpdateOne(name, FindVisible(*access_, snapshot, name), changes);
    }
  } else {
    std::vector<std::string> gone;
    for (const auto& [name, hash] : seen_) {
      if (FindVisible(*access_, snapshot, name) == nullptr) gone.push_back(name);
    }
    for (const std::string& name : gone) UpdateOne(name, nullptr, changes);
    const registry::NameList& names = snapshot.service_names();
    for (const registry::CompactString& name : names.In(names.WithPrefix(lower_prefix_))) {
      if (const auto* service = FindVisible(*access_, snapshot, name.str()))
        UpdateOne(service->name, service, changes);
    }
  }
  if (changes.changed.empty() && changes.removed.empty()) return nullptr;
  return [changes = std::move(changes)](ResponseBuilder& builder) {
    for (const registry::ServiceEntry* service : changes.changed) AddSummary(*service, builder);
    WatchServicesResponse one;
    std::string& removed = *one.add_removed();
    for (const std::string& name : changes.removed) {
      removed = name;
      builder.Add(one);
    }
  };
}

void ServicesView::AddAll(const Catalogs& catalogs, ResponseBuilder& builder) {
  for (const auto& [name, hash] : seen_) AddSummary(*catalogs.own().FindService(name), builder);
}

void ServicesView::ForgetSeen() {
  seen_.clear();
  seen_bytes_ = 0;
}

}  // namespace pharos::rpc
