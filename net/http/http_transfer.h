// Sends an HTTP request on an event loop. All calls are on the loop's thread.
#pragma once

#include <functional>
#include <optional>

#include "absl/status/statusor.h"
#include "net/dialer.h"
#include "net/http/curl_multi.h"
#include "net/http/http_exchange.h"
#include "net/http/http_request.h"
#include "net/http/tls_loader.h"

namespace pharos::net {

class HttpTransfer {
 public:
  // An error means that no complete header arrived. The callback may destroy the transfer.
  using Done = std::function<void(absl::StatusOr<HttpReply>)>;

  // `done` is called once, later. `curl` and `tls` outlive the transfer.
  HttpTransfer(CurlMulti& curl, HttpRequest request, TlsLoader& tls, Done done);
  // Cancels it.
  ~HttpTransfer() { curl_.Remove(exchange_.handle()); }
  HttpTransfer(const HttpTransfer&) = delete;
  HttpTransfer& operator=(const HttpTransfer&) = delete;

  std::optional<HttpReply> ReplySoFar() const { return exchange_.ReplySoFar(); }
  bool waits_for_tls_files() const { return waits_for_tls_files_; }

 private:
  void Begin();
  void Connect();
  void Perform();

  CurlMulti& curl_;
  TlsLoader& tls_;
  HttpExchange exchange_;
  Done done_;
  bool waits_for_tls_files_ = false;
  Subscription loading_;
  std::optional<Dialer> dialer_;
};

}  // namespace pharos::net
