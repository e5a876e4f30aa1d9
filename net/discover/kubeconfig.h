// Where a Kubernetes API server is and how to authenticate there, as client-go finds it:
// https://kubernetes.io/docs/reference/config-api/kubeconfig.v1/
#pragma once

#include <string>

#include "absl/status/statusor.h"
#include "net/discover/discover.h"
#include "net/http/http_request.h"

namespace pharos::net {

// A request for the server's base URL. Uses the first that there is of: the file at `path` (may be
// empty), the files of KUBECONFIG, ~/.kube/config and the pod's service account. If that fails, or
// has a setting about identity or trust that is not supported, the next one is not tried.
// May run a credential plugin.
absl::StatusOr<HttpRequest> FindKubernetesServer(const std::string& path,
                                                 const StillWanted& wanted);

// Whether this process runs in a Kubernetes pod.
bool IsInPod();

}  // namespace pharos::net
