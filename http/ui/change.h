// One entry in the history of the catalog.
#pragma once

#include <compare>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/time/time.h"
#include "http/server/access.h"
#include "http/ui/row_state.h"
#include "registry/records/types.h"

namespace pharos::http {

struct Change {
  enum class Kind : uint8_t { kInstance, kNode };
  enum class What : uint8_t {
    kRegistered,
    kChanged,  // Registered again, as something else.
    kDeregistered,
    kCritical,
    kWarning,
    kPassing,
    kMaintenance,
    kMaintenanceEnded,
  };
  // What filters match of an instance or a node. These are copies, as a change outlives the
  // catalog's records, and changes share the equal ones.
  struct Labels {
    std::vector<std::string> tags;
    registry::StringPairs meta;
    friend auto operator<=>(const Labels&, const Labels&) = default;
  };
  struct Instance {
    std::string id, service;
    std::string address;  // With the port.
    std::shared_ptr<const Labels> labels;
    friend auto operator<=>(const Instance&, const Instance&) = default;
  };

  // The detail of a node that comes or goes counts all its instances, so a viewer with limited
  // permissions does not get it.
  std::string_view DetailFor(const Access* viewer) const {
    const bool counts =
        kind == Kind::kNode && (what == What::kRegistered || what == What::kDeregistered);
    return counts && viewer != nullptr ? std::string_view() : detail;
  }

  uint64_t sequence = 0;  // Above that of all before.
  absl::Time time = {};
  uint64_t index = 0;  // Of the catalog that had it first.
  Kind kind = Kind::kInstance;
  What what = What::kRegistered;
  std::string name = {};     // The instance's id, or the node.
  std::string service = {};  // Of an instance.
  std::string node = {};
  // What differs (a check's status, or the metadata and tags), as it was and is.
  std::string from = {}, to = {};
  std::string detail = {};  // A check's output, or the reason of a maintenance.
  // Of the instance, or of the node by its own checks, after the change; nullopt: it is gone.
  std::optional<RowState> state = {};
  // The instance, as it was and as it is if that differs. Of a node: all its instances.
  std::vector<std::shared_ptr<const Instance>> instances = {};
  std::shared_ptr<const Labels> node_labels = {};
};

}  // namespace pharos::http
