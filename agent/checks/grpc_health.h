// The messages of gRPC's health check. Sources: doc/health-checking.md and doc/PROTOCOL-HTTP2.md in
// https://github.com/grpc/grpc.
#pragma once

#include <string>

#include "absl/status/status.h"
#include "agent/checks/http2_session.h"

namespace pharos::agent {

// The body of a call of Health/Check. An empty `service` means the whole server.
std::string GrpcHealthRequest(const std::string& service);

// OK if the call succeeded and the service is serving. Otherwise the message is the service's
// status, such as NOT_SERVING, or the call's error.
absl::Status JudgeGrpcHealth(const Http2Session::Response& response);

}  // namespace pharos::agent
