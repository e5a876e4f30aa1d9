#include "rpc/view.h"

#include <algorithm>
#include <utility>

#include "absl/hash/hash.h"
#include "registry/records.h"
#include "registry/topic.h"
#include "rpc/access.h"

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

void AddSummary(const registry::ServiceEntry& service, ResponseBuilder& builder) {
  WatchServicesResponse one;
  FillSummary(service, *one.add_changed());
  builder.Add(one);
}

}  // namespace

bool View::Refresh(const registry::Snapshot& snapshot, const std::set<registry::Topic>* topics,
                   MemoryBudget& budget, const std::string& client) {
  index_ = std::max<uint64_t>(IndexIn(snapshot), 1);
  const AddFields changes = Update(snapshot, version_ == 0 ? nullptr : topics);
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
  const auto known = std::ranges::find(versions_, index_, &IndexVersion::index);
  if (known != versions_.end()) {
    if (known->version != version_) known->version = 0;
    return;
  }
  // Some indexes change nothing in the set, so there are more of them than steps.
  if (versions_.size() == 2 * kChangesMax) versions_.erase(versions_.begin());
  versions_.push_back({index_, version_});
}

const ::grpc::ByteBuffer* View::StepFrom(uint64_t version) const {
  if (steps_.empty() || version + 1 < steps_.front().version || version >= version_) return nullptr;
  return &steps_[version + 1 - steps_.front().version].message;
}

std::optional<uint64_t> View::VersionAt(uint64_t index) const {
  const auto found = std::ranges::find(versions_, index, &IndexVersion::index);
  if (found == versions_.end()) return std::nullopt;
  const uint64_t version = found->version;
  if (version != version_ && StepFrom(version) == nullptr) return std::nullopt;
  return version;
}

WatchResponse View::Position() const {
  WatchResponse position;
  position.set_index(index_);
  position.set_epoch(epoch_);
  return position;
}

View::Parts View::EncodeFull(const registry::Snapshot& snapshot, std::shared_ptr<MemoryShare> share,
                             size_t& needed_bytes) {
  ResponseBuilder builder(std::move(share));
  AddAll(snapshot, builder);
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

uint64_t InstancesView::IndexIn(const registry::Snapshot& snapshot) const {
  return snapshot.ServiceIndex(query_.lower_service);
}

View::AddFields InstancesView::Update(const registry::Snapshot& snapshot,
                                      const std::set<registry::Topic>*) {
  using Seen = SeenInstance;
  std::vector<const registry::Instance*> changed;
  std::vector<std::pair<std::string, std::string>> removed;  // Node and ID.
  std::vector<SeenInstances::Id> now;
  auto old = seen_.begin();
  // Whether `a` comes before the instance, in the order of the catalog.
  const auto before = [](const Seen& a, const registry::Instance& b) {
    if (registry::LessIgnoringCase(a.node, b.node->name)) return true;
    if (registry::LessIgnoringCase(b.node->name, a.node)) return false;
    return registry::LessIgnoringCase(a.id, b.service->id);
  };
  const auto after = [](const Seen& a, const registry::Instance& b) {
    if (registry::LessIgnoringCase(b.node->name, a.node)) return true;
    if (registry::LessIgnoringCase(a.node, b.node->name)) return false;
    return registry::LessIgnoringCase(b.service->id, a.id);
  };
  const auto remove = [&](SeenInstances::Id gone) {
    removed.emplace_back(table_[gone].node, table_[gone].id);
    table_.Release(gone);
  };
  const std::vector<const registry::Instance*> instances = FindInstances(query_, snapshot);
  now.reserve(instances.size());
  for (const registry::Instance* instance : instances) {
    for (; old != seen_.end() && before(table_[*old], *instance); ++old) remove(*old);
    if (old != seen_.end() && !after(table_[*old], *instance)) {
      const SeenInstances::Id known = *old++;
      const Seen& is = table_[known];
      const bool same = is.node_index == instance->node->modify_index &&
                        is.service_index == instance->service->modify_index &&
                        is.health == instance->health &&
                        (is.hash == 0 || is.hash == HashOfInstance(*instance));
      if (same) {
        now.push_back(known);
        continue;
      }
      // A key is compared exactly by clients.
      const bool is_renamed = is.node != instance->node->name || is.id != instance->service->id;
      is_renamed ? remove(known) : table_.Release(known);
    }
    const bool is_latest =
        std::max(instance->node->modify_index, instance->service->modify_index) >= snapshot.index();
    now.push_back(table_.Add({.node = instance->node->name,
                              .id = instance->service->id.str(),
                              .node_index = instance->node->modify_index,
                              .service_index = instance->service->modify_index,
                              .health = instance->health,
                              .hash = is_latest ? HashOfInstance(*instance) : 0}));
    changed.push_back(instance);
  }
  for (; old != seen_.end(); ++old) remove(*old);
  seen_ = std::move(now);
  if (changed.empty() && removed.empty()) return nullptr;
  return [this, service = snapshot.FindService(query_.lower_service), changed = std::move(changed),
          removed = std::move(removed)](ResponseBuilder& builder) {
    if (service != nullptr)
      builder.AddInstances(ResponseBuilder::Use::kChange, *service, changed, query_.translate);
    WatchResponse one;
    discovery::v1::InstanceKey& key = *one.add_removed();
    for (const auto& [node, id] : removed) {
      key.set_node(node);
      key.set_id(id);
      builder.Add(one);
    }
  };
}

void InstancesView::AddAll(const registry::Snapshot& snapshot, ResponseBuilder& builder) const {
  const registry::ServiceEntry* const service = snapshot.FindService(query_.lower_service);
  if (service == nullptr) return;
  builder.AddInstances(ResponseBuilder::Use::kFullSet, *service, FindInstances(query_, snapshot),
                       query_.translate);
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

uint64_t ServicesView::IndexIn(const registry::Snapshot& snapshot) const {
  return snapshot.instances_index();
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

View::AddFields ServicesView::Update(const registry::Snapshot& snapshot,
                                     const std::set<registry::Topic>* topics) {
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
    snapshot.ForEachService([&](const registry::ServiceEntry& service) {
      if (FindVisible(*access_, snapshot, service.name)) UpdateOne(service.name, &service, changes);
    });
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

void ServicesView::AddAll(const registry::Snapshot& snapshot, ResponseBuilder& builder) const {
  for (const auto& [name, hash] : seen_) AddSummary(*snapshot.FindService(name), builder);
}

void ServicesView::ForgetSeen() {
  seen_.clear();
  seen_bytes_ = 0;
}

}  // namespace pharos::rpc
