// Requests to cloud and identity providers. They block.
//
// A build for tests (any whose buildtype is not release, plain or minsize) refuses every address
// but those of loopback, before anything is sent or looked up: no test can reach a cloud.
#pragma once

#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "net/discover/discover.h"
#include "net/http/http_request.h"

namespace pharos::net {

// With the defaults for providers: HTTPS, the environment's proxy, and timeouts.
HttpRequest ProviderRequest(std::string url);

// As SendHttp. It trusts the request's CAs, or else the system's.
absl::StatusOr<HttpReply> SendRequest(HttpRequest request, const StillWanted& wanted);

// The same, but as in Kubernetes's clients, a reply with status 429 or 5xx and Retry-After makes it
// wait and try again. Returns that reply if the waits would add up to more than the timeout.
absl::StatusOr<HttpReply> SendWithRetries(const HttpRequest& request, const StillWanted& wanted);

// The value of an environment variable, or `otherwise`.
std::string Environment(const char* name, std::string_view otherwise = "");

}  // namespace pharos::net
