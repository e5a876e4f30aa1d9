// What became of the catalog's nodes and instances, and when: by comparing one snapshot with the
// next. The caller locks and says the time.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "absl/time/time.h"
#include "base/memory/memory_budget.h"
#include "http/ui/change.h"
#include "http/ui/shared_values.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::http {

// As a member of JSON, and as a word in `status`.
std::string_view WordOf(Change::What what);

class History {
 public:
  static constexpr size_t kChangesMax = 10'000;
  static constexpr size_t kBytesMax = size_t{32} << 20;
  // Changes up to this size are kept even if other caches leave no room in the memory budget.
  static constexpr size_t kBytesMin = size_t{1} << 20;
  // Of nodes, services, instances and checks of which a time is kept; the older half goes first.
  static constexpr size_t kTimesMax = size_t{1} << 18;

  // What was proposed before `started` was so already, and is no news.
  explicit History(absl::Time started, MemoryBudget& budget = MemoryBudget::Shared())
      : started_(started), kept_since_(started), share_(MemoryShare::Cache{"history"}, budget) {}

  // Notes what differs between the two. The cost depends on the differences.
  void Compare(const registry::Snapshot& before, const registry::Snapshot& after, absl::Time now);

  // The newest last.
  const std::deque<Change>& changes() const { return changes_; }
  size_t CountOf(Change::What what) const { return counts_[static_cast<size_t>(what)]; }
  // All changes after this time are there.
  absl::Time kept_since() const { return kept_since_; }

  // When the health of any of a service's instances changed last, or one came or went; nullopt:
  // not since the start, or it is forgotten. So for the others.
  std::optional<absl::Time> ServiceSince(std::string_view name) const;
  // An instance's health.
  std::optional<absl::Time> InstanceSince(std::string_view node, std::string_view id) const;
  // The status of a check.
  std::optional<absl::Time> CheckSince(std::string_view node, std::string_view id) const;
  // When the last healthy instance of a service went, or of those with `tag` (empty: all). With
  // `only_passing`, one with a warning is not healthy.
  std::optional<absl::Time> OutageSince(std::string_view name, std::string_view tag,
                                        bool only_passing) const;
  // Since when some instance of a service has not been passing, without a break.
  std::optional<absl::Time> DegradedSince(std::string_view name) const;

 private:
  enum class Of : uint8_t {
    kService,
    kInstance,
    kCheck,
    kNoneHealthy,
    kNonePassing,
    kDegraded,
    kGone
  };

  // A change of the node, or of one of its instances, with the state that `node` has.
  Change OfNode(const registry::NodeEntry& node);
  Change OfInstance(const registry::NodeEntry& node, const registry::Service& service);
  std::shared_ptr<const Change::Instance> Describe(const registry::NodeEntry& node,
                                                   const registry::Service& service);
  std::shared_ptr<const Change::Labels> Share(Change::Labels labels);
  size_t bytes() const { return changes_bytes_ + labels_.bytes() + instances_.bytes(); }

  void Touch(const registry::Service& service);
  void NoteOutages(const registry::Snapshot& before, const registry::Snapshot& after,
                   const std::string& name, const std::string& tag);

  // Of a new node, whose own change stands for the healthy ones.
  void AddUnhealthyInstances(const registry::NodeEntry& node);
  void CompareNode(const registry::NodeEntry& before, const registry::NodeEntry& after);
  void CompareServices(const registry::NodeEntry& before, const registry::NodeEntry& after);
  void CompareChecks(const registry::NodeEntry& before, const registry::NodeEntry& after);
  void NoteCheck(const registry::NodeEntry& old_node, const registry::NodeEntry& node,
                 const registry::HealthCheck* before, const registry::HealthCheck* after);
  void NoteAllOf(const registry::NodeEntry& node);
  void Note(Of of, std::string_view first, std::string_view second);
  void Add(Change change);
  std::optional<absl::Time> Find(Of of, std::string_view first, std::string_view second) const;
  void Forget();

  const absl::Time started_;
  absl::Time kept_since_;
  absl::Time now_;  // Of the comparison under way, as the index.
  uint64_t index_ = 0;
  uint64_t sequence_ = 0;
  SharedValues<Change::Labels> labels_;  // These two are declared before what points into them.
  SharedValues<Change::Instance> instances_;
  std::deque<Change> changes_;
  std::array<size_t, static_cast<size_t>(Change::What::kMaintenanceEnded) + 1> counts_{};
  size_t changes_bytes_ = 0;
  MemoryShare share_;  // For the changes beyond kBytesMin.
  // The services and tags (empty: all instances) that the comparison has met, in lower case.
  std::set<std::pair<std::string, std::string>> touched_;
  // By a hash of what it is about: two that have the same hash would share a time, which nobody
  // will live to see.
  absl::flat_hash_map<uint64_t, int64_t> times_ms_;
};

}  // namespace pharos::http
