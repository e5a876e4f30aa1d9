// Reads and changes single Kubernetes objects. Blocks.
#pragma once

#include <nlohmann/json.hpp>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "cli/chart/release.h"

namespace pharos::agent::chart {

struct ObjectName {
  std::string group;     // `api/v1` or `apis/GROUP/VERSION`.
  std::string resource;  // Such as `secrets`.
  std::string kubernetes_namespace, name;
};

inline ObjectName StatefulSetOf(const Release& release) {
  return {"apis/apps/v1", "statefulsets", release.kubernetes_namespace, release.NameOf("server")};
}

// Null if the object does not exist. PermissionDenied for 401 and 403.
absl::StatusOr<nlohmann::json> ReadObject(const ObjectName& name);

// Stores `wanted`, which is a changed copy of `found`, unless they are equal. Creates the object if
// `found` is null. Fails if someone else has changed or created it since it was read.
absl::Status WriteObject(const ObjectName& name, const nlohmann::json& found,
                         nlohmann::json wanted);

// Adds the annotations with which Helm, Argo CD and Flux leave an object alone when the chart does
// not render it.
void MarkAsKept(nlohmann::json& object);

}  // namespace pharos::agent::chart
