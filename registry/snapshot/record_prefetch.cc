#include "registry/snapshot/record_prefetch.h"

#include <algorithm>
#include <cstddef>
#include <string>
#include <utility>
#include <vector>

#include "base/check.h"
#include "base/containers/prefetch.h"
#include "registry/records/records.h"

namespace pharos::registry {
namespace {

// More would push the first records out of the processor's cache before they are read.
constexpr size_t kRecordsAtOnce = 32;

void PrefetchBytes(const void* begin, size_t bytes) {
  // The processor follows longer blocks by itself.
  constexpr size_t kLineBytes = 64, kBytesMax = 256;
  const char* const first = static_cast<const char*>(begin);
  const size_t last = std::min(bytes, kBytesMax) - 1;
  for (size_t at = 0; at < last; at += kLineBytes) PrefetchLine(first + at);
  PrefetchLine(first + last);
}

// Asks for the blocks that are `kLinks` pointers away from a value. It reads those that are nearer.
template <int kLinks>
struct Links {
  using Next = Links<std::max(kLinks - 1, 1)>;

  template <typename T>
  static void Of(const T* pointer) {
    kLinks == 1 ? PrefetchBytes(pointer, sizeof(T)) : Next::Of(*pointer);
  }
  template <typename T>
  static void Of(const Rare<T>& rare) {
    if (!rare.empty()) Of(&rare.get());
  }
  template <typename T>
  static void Of(const std::vector<T>& list) {
    if (kLinks == 1) return PrefetchBytes(list.data(), list.size() * sizeof(T));
    for (const T& each : list) Next::Of(each);
  }
  static void Of(std::string_view text) {
    constexpr size_t kInlineBytesMax = 15;
    if (kLinks == 1 && text.size() > kInlineBytesMax) PrefetchBytes(text.data(), text.size());
  }
  static void Of(const std::string& text) { Of(std::string_view(text)); }
  static void Of(const CompactString& text) { Of(text.view()); }
  static void Of(const StringPairs::value_type& pair) { All(pair.first, pair.second); }
  static void Of(const Node& node) { All(node.id, node.name, node.tagged_addresses, node.meta); }
  static void Of(const Service& service) {
    All(service.id, service.name, service.tags, service.meta);
  }
  static void Of(const HealthCheck& check) {
    All(check.id, check.name, check.output, check.service_id, check.service_name);
  }
  static void All(const auto&... members) { (Of(members), ...); }
};

// Collects records, and asks for all their blocks.
struct RecordBatch {
  void Prefetch() {
    PrefetchAt<1>();
    PrefetchAt<2>();
    PrefetchAt<3>();
    PrefetchAt<4>();
    nodes.clear();
    services.clear();
    checks.clear();
  }
  template <int kLinks>
  void PrefetchAt() const {
    for (const Node* node : nodes) Links<kLinks>::Of(node);
    for (const Service* service : services) Links<kLinks>::Of(service);
    for (const HealthCheck* check : checks) Links<kLinks>::Of(check);
  }

  std::vector<const Node*> nodes;
  std::vector<const Service*> services;
  std::vector<const HealthCheck*> checks;
};

template <typename T>
void ForEachBatch(std::span<T> all, size_t size, auto visit) {
  for (size_t at = 0; at < all.size(); at += size)
    visit(all.subspan(at, std::min(size, all.size() - at)));
}

template <typename T>
void PrefetchEach(std::span<const T* const> records) {
  for (const T* record : records) PrefetchBytes(record, sizeof(T));
}

// Finding a service's checks compares the service IDs of several others.
void PrefetchServiceIds(const std::vector<const NodeEntry*>& nodes) {
  std::vector<const HealthCheck*> checks;
  for (const NodeEntry* node : nodes) {
    if (node->checks_by_service.size() > kRecordsAtOnce) continue;
    checks.insert(checks.end(), node->checks_by_service.begin(), node->checks_by_service.end());
  }
  for (const HealthCheck* check : checks) PrefetchLine(&check->service_id);
  for (const HealthCheck* check : checks) Links<1>::Of(check->service_id);
}

}  // namespace

void VisitNodes(std::span<const NodeEntry* const> nodes,
                absl::FunctionRef<void(const NodeEntry&)> visit) {
  RecordBatch records;
  ForEachBatch(nodes, kRecordsAtOnce, [&](auto batch) {
    for (const NodeEntry* node : batch) records.nodes.push_back(node->node.get());
    records.Prefetch();
    for (const NodeEntry* node : batch) visit(*node);
  });
}

void VisitChecksOf(std::span<const NodeEntry* const> nodes,
                   absl::FunctionRef<void(const NodeEntry&)> visit) {
  constexpr size_t kNodesAtOnce = 4;
  RecordBatch records;
  ForEachBatch(nodes, kNodesAtOnce, [&](auto batch) {
    for (const NodeEntry* node : batch) {
      for (const auto& service : node->services) records.services.push_back(service.get());
      for (const auto& check : node->checks) records.checks.push_back(check.get());
    }
    records.Prefetch();
    for (const NodeEntry* node : batch) visit(*node);
  });
}

void VisitInstances(const Snapshot& snapshot, std::span<const Instance* const> instances,
                    absl::FunctionRef<void(const Instance&, const NodeEntry&)> visit) {
  RecordBatch records;
  std::vector<const NodeEntry*> nodes;
  ForEachBatch(instances, kRecordsAtOnce, [&](auto batch) {
    PrefetchEach(batch);
    for (const Instance* instance : batch) {
      records.nodes.push_back(instance->node.get());
      records.services.push_back(instance->service.get());
    }
    records.Prefetch();
    nodes.clear();
    for (const Instance* instance : batch) {
      nodes.push_back(snapshot.FindNode(LowerCase(instance->node->name)));
      CHECK(nodes.back() != nullptr);  // An instance's node is in the same snapshot.
      PrefetchLine(nodes.back());
    }
    PrefetchServiceIds(nodes);
    for (size_t i = 0; i < batch.size(); ++i) {
      for (const std::string_view id : {std::string_view(), batch[i]->service->id.view()}) {
        for (const HealthCheck* check : nodes[i]->ChecksOf(id)) records.checks.push_back(check);
      }
    }
    records.Prefetch();
    for (size_t i = 0; i < batch.size(); ++i) visit(*batch[i], *nodes[i]);
  });
}

void PrefetchTags(std::span<const ServiceEntry* const> services) {
  PrefetchEach(services);
  std::vector<const Instance*> instances;
  for (const ServiceEntry* service : services) {
    if (service->instances.size() > kSmallServiceMax) continue;
    for (const auto& instance : service->instances) instances.push_back(instance.get());
  }
  for (const Instance* instance : instances) PrefetchLine(&instance->service);
  for (const Instance* instance : instances) Links<1>::Of(instance->service.get());
  for (const Instance* instance : instances)
    Links<1>::All(instance->service->name, instance->service->tags);
  for (const Instance* instance : instances) Links<2>::Of(instance->service->tags);
  for (const Instance* instance : instances) Links<3>::Of(instance->service->tags);
}

}  // namespace pharos::registry
