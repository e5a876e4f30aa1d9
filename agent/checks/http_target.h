// Where the requests of an HTTP check go, by the rules of Go's client, which Consul uses.
#pragma once

#include <string>

#include "absl/status/statusor.h"
#include "agent/checks/http_transfer.h"

namespace pharos::agent {

// The URL in a form that libcurl accepts: with a host, and with spaces encoded.
std::string CompleteUrl(std::string url);

bool IsRedirect(const HttpReply& reply);
// The request that follows a redirect. InvalidArgument for a Location that is no URL.
absl::StatusOr<HttpRequest> Redirect(HttpRequest request, const HttpReply& reply);

}  // namespace pharos::agent
