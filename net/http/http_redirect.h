// Redirects, by the rules of Go's HTTP client, which Consul uses.
#pragma once

#include "absl/status/statusor.h"
#include "net/http/http_request.h"

namespace pharos::net {

bool IsRedirect(const HttpReply& reply);
// The request that follows a redirect. Credentials stay within the domain that they were meant for.
absl::StatusOr<HttpRequest> Redirect(HttpRequest request, const HttpReply& reply);

}  // namespace pharos::net
