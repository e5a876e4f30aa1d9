#include "cli/sync/object_store.h"

#include "absl/strings/str_format.h"
#include "base/status_macros.h"

namespace pharos::agent::k8s {

absl::Status CheckStoreBytes(size_t bytes, size_t bytes_max) {
  if (bytes <= bytes_max) return absl::OkStatus();
  return absl::ResourceExhaustedError(
      absl::StrFormat("the Kubernetes objects need more than %d bytes", bytes_max));
}

absl::Status ObjectStore::Put(Object object) {
  const Object* const old = Find(object.kind(), object.key);
  RETURN_IF_ERROR(
      CheckStoreBytes(bytes_ - (old == nullptr ? 0 : old->bytes) + object.bytes, bytes_max_));
  Store(std::move(object));
  return absl::OkStatus();
}

absl::Status ObjectStore::Replace(Kind kind, std::vector<Object> objects,
                                  const std::string& space) {
  size_t bytes = bytes_;
  std::set<std::string> gone;
  for (const Object* const old : Within(kind, space)) {
    bytes -= old->bytes;
    gone.insert(old->key);
  }
  for (const Object& object : objects) {
    bytes += object.bytes;
    gone.erase(object.key);
  }
  RETURN_IF_ERROR(CheckStoreBytes(bytes, bytes_max_));
  for (const std::string& key : gone) Erase(kind, key);
  for (Object& object : objects) Store(std::move(object));
  if (!listed_.emplace(kind, space).second) return absl::OkStatus();
  if (kind == Kind::kNode) {
    nodes_changed_ = true;
  } else {
    for (const Object* const each : Within(Kind::kService, space)) changed_.insert(each->key);
  }
  return absl::OkStatus();
}

void ObjectStore::Store(Object object) {
  const Kind kind = object.kind();
  const std::string key = object.key;
  if (const Object* const old = Find(kind, key); old != nullptr && *old == object) return;
  Erase(kind, key);
  const Object& stored = table(kind)[key] = std::move(object);
  bytes_ += stored.bytes;
  for (const std::string& service : stored.services) {
    related_[service][{kind, key}] = &stored;
    changed_.insert(service);
  }
  if (kind == Kind::kNode) nodes_changed_ = true;
}

void ObjectStore::Erase(Kind kind, const std::string& key) {
  const auto erased = table(kind).extract(key);
  if (erased.empty()) return;
  bytes_ -= erased.mapped().bytes;
  for (const std::string& service : erased.mapped().services) {
    related_[service].erase({kind, key});
    if (related_[service].empty()) related_.erase(service);
    changed_.insert(service);
  }
  if (kind == Kind::kNode) nodes_changed_ = true;
}

std::vector<const Object*> ObjectStore::Within(Kind kind, const std::string& space) const {
  const Table& objects = tables_[static_cast<size_t>(kind)];
  const std::string prefix = space.empty() ? "" : space + ".";
  std::vector<const Object*> found;
  for (auto at = objects.lower_bound(prefix); at != objects.end(); ++at) {
    if (!at->first.starts_with(prefix)) break;
    found.push_back(&at->second);
  }
  return found;
}

const Object* ObjectStore::Find(Kind kind, const std::string& key) const {
  const Table& objects = tables_[static_cast<size_t>(kind)];
  const auto found = objects.find(key);
  return found == objects.end() ? nullptr : &found->second;
}

const Service* ObjectStore::FindService(const std::string& key) const {
  const Object* const object = Find(Kind::kService, key);
  return object == nullptr ? nullptr : std::get_if<Service>(&object->value);
}

const Node* ObjectStore::FindNode(const std::string& name) const {
  const Object* const object = Find(Kind::kNode, name);
  return object == nullptr ? nullptr : std::get_if<Node>(&object->value);
}

std::vector<std::string> ObjectStore::NodeNames() const {
  std::vector<std::string> names;
  for (const Object* const node : Within(Kind::kNode)) names.push_back(node->key);
  return names;
}

std::set<std::string> ObjectStore::ServiceKeys() const {
  std::set<std::string> keys;
  for (const Object* const service : Within(Kind::kService)) keys.insert(service->key);
  return keys;
}

std::set<std::string> ObjectStore::TakeChanged() {
  if (std::exchange(nodes_changed_, false)) {
    for (const auto& [key, object] : table(Kind::kService)) {
      if (std::get<Service>(object.value).type == "NodePort") changed_.insert(key);
    }
  }
  return std::exchange(changed_, {});
}

}  // namespace pharos::agent::k8s
