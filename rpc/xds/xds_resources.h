// Services of the catalog as xDS resources, as gRPC clients of `xds:///NAME` ask for them: of each
// name a Listener, a RouteConfiguration and a Cluster that say the same of every service, and a
// ClusterLoadAssignment with its healthy instances.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "base/memory/memory_budget.h"
#include "google/protobuf/any.pb.h"
#include "rpc/calls/service_name.h"

namespace pharos::rpc {

enum class XdsType : uint8_t { kListener, kRoute, kCluster, kEndpoints };
inline constexpr size_t kXdsTypes = 4;

std::string_view TypeUrlOf(XdsType type);
// nullopt for a type that is not served.
std::optional<XdsType> ParseTypeUrl(std::string_view type_url);

struct XdsResource {
  std::string version;  // The same for the same content.
  google::protobuf::Any content;
  // Why endpoints are missing, for the log. Unavailable: their datacenter has not answered yet, so
  // the content must not be sent.
  absl::Status problem;
  SteeringInputs inputs;

  // `known_version` is what the client has on this stream. A client that has endpoints of a steered
  // name must learn that they no longer count, even if their failover cannot be reached.
  bool is_pending(const std::string& known_version = "") const {
    return absl::IsUnavailable(problem) && (inputs.subjects.empty() || known_version.empty());
  }
};

// Makes resources, each once for all streams. One thread.
class XdsResources {
 public:
  // Names whose endpoints are cached. Beyond it, or when memory is short, the cache is emptied.
  static constexpr size_t kKeptMax = 10'000;

  // Of all that `caller`, which is borrowed, may see; null: everything.
  explicit XdsResources(NameScope scope = {}, ReadAccess* caller = nullptr,
                        MemoryBudget& budget = MemoryBudget::Shared())
      : scope_(std::move(scope)), caller_(caller), share_(MemoryShare::Cache{"xds"}, budget) {}

  // The resource; null for a name that is none (rpc/calls/service_name.h). Good until the next
  // call.
  const XdsResource* Get(XdsType type, const std::string& name, const Catalogs& catalogs);
  // Frees the last resource if it is not in the cache.
  void DropUncached() { made_ = XdsResource(); }

 private:
  struct Kept {
    // Of the service entry for each reading of the name; 0: none. Indexes would not do, because the
    // changes that a cut-off agent makes locally all have the same one.
    // For a steered reading it is that of the whole snapshot, which has the entries.
    std::vector<uint64_t> identities;
    std::vector<uint64_t> input_identities;  // Of the snapshots that have the resource's inputs.
    XdsResource resource;
    size_t bytes = 0;
  };
  // Moves `made_` into the cache, if there is room.
  const XdsResource* Keep(const std::string& name, std::vector<uint64_t> identities,
                          const Catalogs& catalogs);
  XdsResource MakeEndpoints(const std::string& name, const ServiceName& parsed,
                            const Catalogs& catalogs);

  const NameScope scope_;
  ReadAccess* const caller_;
  ReadAccess everything_{nullptr, http::Access::Everything()};
  absl::flat_hash_map<std::string, Kept> endpoints_;  // By name.
  MemoryShare share_;                                 // For `endpoints_`.
  XdsResource made_;
};

}  // namespace pharos::rpc
