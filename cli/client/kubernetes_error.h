// The error in a reply of the Kubernetes API server.
#pragma once

#include <nlohmann/json.hpp>
#include <string>

#include "absl/status/status.h"
#include "absl/strings/str_format.h"
#include "base/text/utf8.h"
#include "net/http/http_request.h"

namespace pharos::agent {

inline absl::Status KubernetesError(const net::HttpReply& reply) {
  constexpr size_t kReasonBytesMax = 400;
  const auto body = nlohmann::json::parse(reply.body, nullptr, false);
  const bool has_message = body.contains("message") && body["message"].is_string();
  // A successful reply that is cut short may contain a Secret.
  const std::string reason = has_message        ? body["message"].get<std::string>()
                             : reply.code < 300 ? "not an answer of Kubernetes"
                                                : reply.body;
  absl::StatusCode code = absl::StatusCode::kInternal;
  if (reply.code == 401) code = absl::StatusCode::kUnauthenticated;
  if (reply.code == 403) code = absl::StatusCode::kPermissionDenied;
  if (reply.code == 404) code = absl::StatusCode::kNotFound;
  if (reply.code == 410) code = absl::StatusCode::kOutOfRange;
  return {code, absl::StrFormat("status %d: %s", reply.code, ToUtf8(reason, kReasonBytesMax))};
}

}  // namespace pharos::agent
