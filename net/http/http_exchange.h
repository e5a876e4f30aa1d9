// Makes libcurl perform an HttpRequest. This is the one place that decides on CAs, proxies,
// redirects and limits. It is used through net/http/http_client.h or net/http/http_transfer.h.
#pragma once

#include <curl/curl.h>

#include <array>
#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/sockets/socket.h"
#include "net/http/http_request.h"
#include "net/tls/tls_client.h"

namespace pharos::net {

class HttpExchange {
 public:
  // `tls` has the trusted CAs and the client certificate, and outlives the exchange.
  HttpExchange(HttpRequest request, TlsClient& tls);
  ~HttpExchange();
  HttpExchange(const HttpExchange&) = delete;
  HttpExchange& operator=(const HttpExchange&) = delete;

  const std::string& url() const { return request_.url; }
  // Whether the request goes straight to the URL's host, which may be any host.
  bool is_direct() const;
  // Makes the next perform use this connection to that host, instead of opening its own.
  void UseConnection(Socket connection);
  // Ready to be performed.
  CURL* handle() const { return handle_; }
  // Takes libcurl's result. nullopt: the handle must be performed again, for a redirect. An error
  // does not name the URL.
  std::optional<absl::StatusOr<HttpReply>> Finish(CURLcode code);
  // The final reply, once its header is complete; its body may still be arriving.
  std::optional<HttpReply> ReplySoFar() const;

 private:
  // What is reset for a redirect.
  struct Progress {
    HttpReply reply;
    bool was_connected = false;  // By UseConnection.
    bool has_header = false;
    bool is_abandoned = false;  // The rest of the body is not wanted.
    size_t header_bytes = 0, body_bytes = 0;
    uint64_t uploaded_bytes = 0;
    absl::Status error;  // Why one of our callbacks ended the transfer.
    std::array<char, CURL_ERROR_SIZE> curl_error{};
  };

  void Configure();
  void ConfigureConnection();
  void ConfigureBody();
  void ConfigureTls();
  void AddHeader(const std::string& name, const std::string& value);
  bool FollowsRedirect() const;
  absl::Status Failure(CURLcode code) const;

  static size_t OnHeader(char* data, size_t one, size_t size, void* self);
  static size_t OnBody(char* data, size_t one, size_t size, void* self);
  static size_t OnUpload(char* data, size_t one, size_t size, void* self);
  static CURLcode OnTlsContext(CURL* handle, void* context, void* self);

  HttpRequest request_;
  TlsClient& tls_;
  CURL* const handle_;
  curl_slist* headers_ = nullptr;
  curl_slist* connect_to_ = nullptr;
  Socket connection_;  // Until libcurl takes it.
  Progress progress_;
  int redirects_ = 0;
};

// Initializes libcurl, once.
CURLM* NewCurlMulti();

}  // namespace pharos::net
