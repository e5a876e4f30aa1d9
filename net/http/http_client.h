// Sends an HTTP request and waits for the reply. Any thread.
#pragma once

#include <functional>
#include <memory>

#include "absl/status/statusor.h"
#include "net/http/http_request.h"
#include "net/tls/tls_settings.h"

namespace pharos::net {

// A complete reply is OK, whatever its status. Otherwise the result is Unavailable, with the method
// and the URL, or Cancelled. `is_cancelled` may be null; it is asked ten times a second.
absl::StatusOr<HttpReply> SendHttp(const HttpRequest& request, const TlsSettings& tls = {},
                                   const std::function<bool()>& is_cancelled = nullptr);

// For many requests: it loads the certificates once, and keeps the connection of a request with
// reuses_connection open. One thread at a time.
class HttpSession {
 public:
  explicit HttpSession(TlsSettings tls);
  ~HttpSession();
  HttpSession(const HttpSession&) = delete;
  HttpSession& operator=(const HttpSession&) = delete;

  // As SendHttp.
  absl::StatusOr<HttpReply> Send(const HttpRequest& request,
                                 const std::function<bool()>& is_cancelled);

 private:
  struct State;
  const std::unique_ptr<State> state_;
};

}  // namespace pharos::net
