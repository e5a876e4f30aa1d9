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

  // Both change nothing if the result would exceed the limit. Replace takes the complete list of
  // one namespace, or of the cluster if `space` is empty.
  absl::Status Put(Object object);
  absl::Status Replace(Kind kind, std::vector<Object> objects, const std::string& space = "");
  void Erase(Kind kind, const std::string& key);

  // Whether a list that covers `space` has been stored since it was last invalidated. If not,
  // absence means nothing.
  bool is_listed(Kind kind, const std::string& space = "") const {
    return listed_.contains({kind, ""}) || listed_.contains({kind, space});
  }
  void Invalidate() { listed_.clear(); }
  void Invalidate(Kind kind, const std::string& space) { listed_.erase({kind, space}); }

  // Results are valid until the next change.
  const Service* FindService(const std::string& key) const;
  const Node* FindNode(const std::string& name) const;
  std::vector<std::string> NodeNames() const;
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
  using Table = std::map<std::string, Object>;
  Table& table(Kind kind) { return tables_[static_cast<size_t>(kind)]; }
  // The objects of a namespace, or all if `space` is empty.
  std::vector<const Object*> Within(Kind kind, const std::string& space = "") const;
  const Object* Find(Kind kind, const std::string& key) const;
  void Store(Object object);

  size_t bytes_max_, bytes_ = 0;
  std::array<Table, kKindCount> tables_;
  std::map<std::string, std::map<std::pair<Kind, std::string>, const Object*>> related_;
  std::set<std::pair<Kind, std::string>> listed_;
  std::set<std::string> changed_;
  bool nodes_changed_ = false;
};

}  // namespace pharos::agent::k8s
