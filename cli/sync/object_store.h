// The objects of a Kubernetes cluster, and which Services their changes affect. No I/O.
#pragma once

#include <array>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "cli/sync/objects.h"

namespace pharos::agent::k8s {

inline constexpr size_t kStoreBytesMax = size_t{256} << 20;

// ResourceExhausted above `bytes_max`.
absl::Status CheckStoreBytes(size_t bytes, size_t bytes_max = kStoreBytesMax);

class ObjectStore {
 public:
  explicit ObjectStore(size_t bytes_max = kStoreBytesMax) : bytes_max_(bytes_max) {}

  // Both change nothing if the result would exceed the limit. Replace takes a complete list.
  absl::Status Put(Object object);
  absl::Status Replace(Kind kind, std::vector<Object> objects);
  void Erase(Kind kind, const std::string& key);

  // Whether a list has been stored since the last Invalidate. If not, absence means nothing.
  bool is_listed(Kind kind) const { return tables_[static_cast<size_t>(kind)].is_listed; }
  void Invalidate();

  // Results are valid until the next change.
  const Service* FindService(const std::string& key) const;
  const Node* FindNode(const std::string& name) const;
  // The slices or Ingresses of a Service, ordered by name.
  template <typename T>
  std::vector<const T*> Related(const std::string& service) const {
    std::vector<const T*> found;
    const auto related = related_.find(service);
    if (related == related_.end()) return found;
    for (const auto& [name, object] : related->second) {
      if (const T* value = std::get_if<T>(&object->value)) found.push_back(value);
    }
    return found;
  }
  std::set<std::string> ServiceKeys() const;

  // The keys of the Services that were affected since the last call.
  std::set<std::string> TakeChanged();
  bool has_changed() const { return !changed_.empty() || nodes_changed_; }
  size_t bytes() const { return bytes_; }

 private:
  struct Table {
    std::map<std::string, Object> objects;
    bool is_listed = false;
  };
  Table& table(Kind kind) { return tables_[static_cast<size_t>(kind)]; }
  const Object* Find(Kind kind, const std::string& key) const;
  void Store(Object object);

  size_t bytes_max_, bytes_ = 0;
  std::array<Table, kKindCount> tables_;
  std::map<std::string, std::map<std::pair<Kind, std::string>, const Object*>> related_;
  std::set<std::string> changed_;
  bool nodes_changed_ = false;
};

}  // namespace pharos::agent::k8s
