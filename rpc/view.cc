#include "rpc/view.h"

#include <algorithm>
#include <utility>

#include "registry/records.h"
#include "registry/topic.h"
#include "rpc/access.h"

namespace pharos::rpc {
namespace {

// Tag and length of an item in its message.
constexpr size_t kItemHeadOctets = 4;

// Puts a full set into as many messages as it takes.
template <typename Response>
class FullSet {
 public:
  FullSet(uint64_t index, uint64_t epoch) : index_(index) {
    part_.set_epoch(epoch);
    part_.set_full(true);
  }

  template <typename Item>
  void Add(Item item) {
    const size_t octets = item.ByteSizeLong() + kItemHeadOctets;
    if (octets_ > 0 && octets_ + octets > View::kPartOctetsMax) {
      part_.set_more(true);
      parts_.push_back(Encode(part_));
      part_.clear_changed();
      part_.clear_full();
      part_.clear_more();
      octets_ = 0;
    }
    octets_ += octets;
    *part_.add_changed() = std::move(item);
  }

  std::vector<::grpc::ByteBuffer> Take() {
    // Who has a part only has nothing to resume from.
    part_.set_index(index_);
    parts_.push_back(Encode(part_));
    return std::move(parts_);
  }

 private:
  const uint64_t index_;
  Response part_;
  size_t octets_ = 0;
  std::vector<::grpc::ByteBuffer> parts_;
};

}  // namespace

::grpc::ByteBuffer Encode(const google::protobuf::MessageLite& message) {
  const ::grpc::Slice slice(message.SerializeAsString());
  return ::grpc::ByteBuffer(&slice, 1);
}

bool View::Refresh(const registry::Snapshot& snapshot, const std::set<registry::Topic>* topics) {
  index_ = std::max<uint64_t>(IndexIn(snapshot), 1);
  std::optional<::grpc::ByteBuffer> step = Update(snapshot, version_ == 0 ? nullptr : topics);
  const bool is_new = version_ == 0 || step;
  if (version_ != 0 && step) {
    steps_octets_ += step->Length();
    steps_.push_back({version_ + 1, *std::move(step)});
  }
  if (is_new) {
    ++version_;
    full_.clear();
  }
  while (steps_.size() > kChangesMax || steps_octets_ > kChangesOctetsMax) {
    steps_octets_ -= steps_.front().message.Length();
    steps_.pop_front();
  }
  NoteIndex();
  return is_new;
}

void View::NoteIndex() {
  const auto [at, is_new] = versions_.try_emplace(index_, version_);
  if (!is_new && at->second != version_) at->second = 0;
  // Some indexes change nothing in the set, so there are more of them than steps.
  if (versions_.size() > 2 * kChangesMax) versions_.erase(versions_.begin());
}

const ::grpc::ByteBuffer* View::StepFrom(uint64_t version) const {
  if (steps_.empty() || version + 1 < steps_.front().version || version >= version_) return nullptr;
  return &steps_[version + 1 - steps_.front().version].message;
}

std::optional<uint64_t> View::VersionAt(uint64_t index) const {
  const auto found = versions_.find(index);
  if (found == versions_.end()) return std::nullopt;
  const uint64_t version = found->second;
  if (version != version_ && StepFrom(version) == nullptr) return std::nullopt;
  return version;
}

const std::vector<::grpc::ByteBuffer>& View::Full(const registry::Snapshot& snapshot) {
  if (full_.empty()) full_ = EncodeFull(snapshot);
  return full_;
}

::grpc::ByteBuffer View::Unchanged() const { return EncodeUnchanged(); }

std::vector<Subject> InstancesView::Subjects() const { return {query_.subject()}; }

uint64_t InstancesView::IndexIn(const registry::Snapshot& snapshot) const {
  return snapshot.ServiceIndex(query_.lower_service);
}

std::optional<::grpc::ByteBuffer> InstancesView::Update(const registry::Snapshot& snapshot,
                                                        const std::set<registry::Topic>*) {
  discovery::v1::WatchResponse changes;
  std::vector<Seen> now;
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
  const auto remove = [&changes](const Seen& gone) {
    discovery::v1::InstanceKey& key = *changes.add_removed();
    key.set_node(gone.node);
    key.set_id(gone.id);
  };
  const std::vector<const registry::Instance*> instances = FindInstances(query_, snapshot);
  now.reserve(instances.size());
  for (const registry::Instance* instance : instances) {
    for (; old != seen_.end() && before(*old, *instance); ++old) remove(*old);
    const bool known = old != seen_.end() && !after(*old, *instance);
    Seen is;
    if (known) {
      is = std::move(*old++);
      const bool same = is.node_index == instance->node->modify_index &&
                        is.service_index == instance->service->modify_index &&
                        is.health == instance->health &&
                        (is.hash == 0 || is.hash == HashOfInstance(*instance));
      if (same) {
        now.push_back(std::move(is));
        continue;
      }
      // A key is compared exactly by clients.
      if (is.node != instance->node->name || is.id != instance->service->id) remove(is);
    }
    const bool is_latest =
        std::max(instance->node->modify_index, instance->service->modify_index) >= snapshot.index();
    now.push_back({.node = instance->node->name,
                   .id = instance->service->id.str(),
                   .node_index = instance->node->modify_index,
                   .service_index = instance->service->modify_index,
                   .health = instance->health,
                   .hash = is_latest ? HashOfInstance(*instance) : 0});
    FillInstance(*instance, query_.translate, *changes.add_changed());
  }
  for (; old != seen_.end(); ++old) remove(*old);
  seen_ = std::move(now);
  if (changes.changed().empty() && changes.removed().empty()) return std::nullopt;
  changes.set_index(index());
  changes.set_epoch(epoch());
  return Encode(changes);
}

std::vector<::grpc::ByteBuffer> InstancesView::EncodeFull(
    const registry::Snapshot& snapshot) const {
  FullSet<discovery::v1::WatchResponse> full(index(), epoch());
  for (const registry::Instance* instance : FindInstances(query_, snapshot)) {
    discovery::v1::Instance message;
    FillInstance(*instance, query_.translate, message);
    full.Add(std::move(message));
  }
  return full.Take();
}

::grpc::ByteBuffer InstancesView::EncodeUnchanged() const {
  discovery::v1::WatchResponse unchanged;
  unchanged.set_index(index());
  unchanged.set_epoch(epoch());
  return Encode(unchanged);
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
                             discovery::v1::WatchServicesResponse& changes) {
  if (!name.starts_with(lower_prefix_)) return;
  if (service == nullptr) {
    if (seen_.erase(name) > 0) changes.add_removed(name);
    return;
  }
  discovery::v1::ServiceSummary summary;
  FillSummary(*service, summary);
  discovery::v1::ServiceSummary& seen = seen_[name];
  if (seen.SerializeAsString() == summary.SerializeAsString()) return;
  seen = summary;
  *changes.add_changed() = std::move(summary);
}

std::optional<::grpc::ByteBuffer> ServicesView::Update(const registry::Snapshot& snapshot,
                                                       const std::set<registry::Topic>* topics) {
  discovery::v1::WatchServicesResponse changes;
  if (topics != nullptr) {
    for (const registry::Topic& topic : *topics) {
      if (topic.kind() != registry::Topic::Kind::kService) continue;
      const std::string name(topic.name());
      UpdateOne(name, FindVisible(*access_, snapshot, name), changes);
    }
  } else {
    std::vector<std::string> gone;
    for (const auto& [name, summary] : seen_) {
      if (FindVisible(*access_, snapshot, name) == nullptr) gone.push_back(name);
    }
    for (const std::string& name : gone) UpdateOne(name, nullptr, changes);
    snapshot.ForEachService([&](const registry::ServiceEntry& service) {
      if (FindVisible(*access_, snapshot, service.name)) UpdateOne(service.name, &service, changes);
    });
  }
  if (changes.changed().empty() && changes.removed().empty()) return std::nullopt;
  changes.set_index(index());
  changes.set_epoch(epoch());
  return Encode(changes);
}

std::vector<::grpc::ByteBuffer> ServicesView::EncodeFull(const registry::Snapshot&) const {
  FullSet<discovery::v1::WatchServicesResponse> full(index(), epoch());
  for (const auto& [name, summary] : seen_) full.Add(summary);
  return full.Take();
}

::grpc::ByteBuffer ServicesView::EncodeUnchanged() const {
  discovery::v1::WatchServicesResponse unchanged;
  unchanged.set_index(index());
  unchanged.set_epoch(epoch());
  return Encode(unchanged);
}

}  // namespace pharos::rpc
