// Services and nodes as whoever reads a list may see them. What is hidden is neither counted nor
// found, whatever words it is searched by. Cheap to copy; all that is given is borrowed.
#pragma once

#include <cstddef>
#include <string_view>

#include "http/server/access.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::http {

class SeenService {
 public:
  // Without a viewer all of it is seen.
  explicit SeenService(const registry::ServiceEntry& entry, const Access* viewer = nullptr)
      : entry_(&entry), viewer_(viewer) {
    const registry::Selection& everyone = entry.all.everyone;
    if (viewer == nullptr) {
      registered_ = everyone.size();
      passing_ = everyone.passing_count();
      healthy_ = everyone.healthy_count();
      return;
    }
    ForEach([this](const registry::Instance& instance) {
      ++registered_;
      passing_ += instance.health == registry::Health::kPassing ? 1 : 0;
      healthy_ += instance.health != registry::Health::kCritical ? 1 : 0;
    });
  }

  const registry::ServiceEntry& entry() const { return *entry_; }
  bool Sees(const registry::Instance& instance) const {
    return viewer_ == nullptr || viewer_->Sees(instance);
  }
  // As the first that is seen spells it; there is one.
  std::string_view name() const {
    for (const auto& instance : entry_->instances) {
      if (Sees(*instance)) return instance->service->name;
    }
    return entry_->name;
  }
  // Of those that are seen.
  size_t registered() const { return registered_; }
  size_t passing() const { return passing_; }
  size_t healthy() const { return healthy_; }

  // visit(const Instance&), in the order of the catalog.
  template <typename Visit>
  void ForEach(Visit visit) const {
    for (const auto& instance : entry_->instances) {
      if (Sees(*instance)) visit(*instance);
    }
  }
  template <typename Predicate>
  bool Any(Predicate predicate) const {
    return FindFrom(0, predicate) != nullptr;
  }
  // The first that does not pass, the best first; null: all do.
  const registry::Instance* FirstFailing() const {
    return FindFrom(entry_->all.everyone.passing_count(),
                    [](const registry::Instance&) { return true; });
  }
  // Those that do not pass: visit(const Instance&).
  template <typename Visit>
  void ForEachFailing(Visit visit) const {
    FindFrom(entry_->all.everyone.passing_count(), [&](const registry::Instance& instance) {
      visit(instance);
      return false;
    });
  }
  // Each tag that some instance has, in lower case: visit(const std::string&).
  template <typename Visit>
  void ForEachTag(Visit visit) const {
    for (const auto& [tag, records] : entry_->by_tag) {
      bool seen = viewer_ == nullptr;
      for (size_t i = 0; !seen && i < records.everyone.size(); ++i) {
        seen = Sees(records.everyone.Nth(registry::InstanceList(entry_->instances), i));
      }
      if (seen) visit(tag);
    }
  }

 private:
  // The first behind so many, by their health.
  template <typename Predicate>
  const registry::Instance* FindFrom(size_t first, Predicate predicate) const {
    const registry::Selection& everyone = entry_->all.everyone;
    for (size_t i = first; i < everyone.size(); ++i) {
      const registry::Instance& instance =
          everyone.Nth(registry::InstanceList(entry_->instances), i);
      if (Sees(instance) && predicate(instance)) return &instance;
    }
    return nullptr;
  }

  const registry::ServiceEntry* entry_;
  const Access* viewer_;
  size_t registered_ = 0, passing_ = 0, healthy_ = 0;
};

class SeenNode {
 public:
  explicit SeenNode(const registry::NodeEntry& entry, const Access* viewer = nullptr)
      : entry_(&entry), viewer_(viewer) {}

  const registry::NodeEntry& entry() const { return *entry_; }
  const registry::Node& node() const { return *entry_->node; }

  template <typename Visit>
  void ForEachService(Visit visit) const {
    for (const auto& service : entry_->services) {
      if (viewer_ == nullptr || viewer_->SeesService(service->name.str())) visit(*service);
    }
  }
  template <typename Visit>
  void ForEachCheck(Visit visit) const {
    for (const auto& check : entry_->checks) {
      if (viewer_ == nullptr || viewer_->Sees(*check, node().name)) visit(*check);
    }
  }
  template <typename Predicate>
  bool AnyService(Predicate predicate) const {
    bool any = false;
    ForEachService([&](const registry::Service& service) { any = any || predicate(service); });
    return any;
  }
  template <typename Predicate>
  bool AnyCheck(Predicate predicate) const {
    bool any = false;
    ForEachCheck([&](const registry::HealthCheck& check) { any = any || predicate(check); });
    return any;
  }
  size_t service_count() const {
    size_t count = 0;
    ForEachService([&count](const registry::Service&) { ++count; });
    return count;
  }

 private:
  const registry::NodeEntry* entry_;
  const Access* viewer_;
};

}  // namespace pharos::http
