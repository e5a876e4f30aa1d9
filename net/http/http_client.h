// Sends an HTTP request and waits for the reply. Any thread.
#pragma once

#include <functional>

#include "absl/status/statusor.h"
#include "net/http/http_request.h"
#include "net/tls/tls_settings.h"

namespace pharos::net {

// A complete reply is OK, whatever its status. Otherwise the result is Unavailable, with the method
// and the URL, or Cancelled. `is_cancelled` may be null; it is asked ten times a second.
absl::StatusOr<HttpReply> SendHttp(const HttpRequest& request, const TlsSettings& tls = {},
                                   const std::function<bool()>& is_cancelled = nullptr);

}  // namespace pharos::net
