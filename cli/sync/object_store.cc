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

absl::Status ObjectStore::Replace(Kind kind, std::vector<Object> objects) {
  size_t bytes = bytes_;
  std::set<std::string> gone;
  for (const auto& [key, old] : table(kind).objects) {
    bytes -= old.bytes;
    gone.insert(key);
  }
  for (const Object& object : objects) {
    bytes += object.bytes;
    gone.erase(object.key);
  }
  RETURN_IF_ERROR(CheckStoreBytes(bytes, bytes_max_));
  for (const std::string& key : gone) Erase(kind, key);
  for (Object& object : objects) Store(std::move(object));
  if (!std::exchange(table(kind).is_listed, true) && kind == Kind::kNode) nodes_changed_ = true;
  return absl::OkStatus();
}

void ObjectStore::Store(Object object) {
  const Kind kind = object.kind();
  const std::string key = object.key;
  if (const Object* const old = Find(kind, key); old != nullptr && *old == object) return;
  Erase(kind, key);
  const Object& stored = table(kind).objects[key] = std::move(object);
  bytes_ += stored.bytes;
  for (const std::string& service : stored.services) {
    related_[service][{kind, key}] = &stored;
    changed_.insert(service);
  }
  if (kind == Kind::kNode) nodes_changed_ = true;
}

void ObjectStore::Erase(Kind kind, const std::string& key) {
  const auto erased = table(kind).objects.extract(key);
  if (erased.empty()) return;
  bytes_ -= erased.mapped().bytes;
  for (const std::string& service : erased.mapped().services) {
    related_[service].erase({kind, key});
    if (related_[service].empty()) related_.erase(service);
    changed_.insert(service);
  }
  if (kind == Kind::kNode) nodes_changed_ = true;
}

void ObjectStore::Invalidate() {
  for (Table& each : tables_) each.is_listed = false;
}

const Object* ObjectStore::Find(Kind kind, const std::string& key) const {
  const auto& objects = tables_[static_cast<size_t>(kind)].objects;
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

std::set<std::string> ObjectStore::ServiceKeys() const {
  std::set<std::string> keys;
  for (const auto& [key, object] : tables_[static_cast<size_t>(Kind::kService)].objects) {
    keys.insert(key);
  }
  return keys;
}

std::set<std::string> ObjectStore::TakeChanged() {
  if (std::exchange(nodes_changed_, false)) {
    for (const auto& [key, object] : table(Kind::kService).objects) {
      if (std::get<Service>(object.value).type == "NodePort") changed_.insert(key);
    }
  }
  return std::exchange(changed_, {});
}

}  // namespace pharos::agent::k8s
