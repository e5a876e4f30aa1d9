// One HTTP request by libcurl, on a connection of its own.
#pragma once

#include <curl/curl.h>

#include <array>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "agent/checks/curl_multi.h"
#include "base/tls_client.h"

namespace pharos::agent {

struct HttpRequest {
  std::string url{};  // http or https.
  std::string method = "GET";
  std::vector<std::string> headers{};  // `Name: value`; what libcurl adds by itself is left out.
  std::string body{};
  std::string unix_socket{};  // A path: what is connected to, whatever the URL says.
  bool tls_skip_verify = false;
  std::string tls_server_name{};  // Asked for and verified in place of the URL's host.
};

struct HttpReply {
  int code = 0;
  std::string status;    // `200 OK`: of the last response's status line.
  std::string body;      // The first `octets_max` octets.
  std::string cut;       // Why the body ended early, in libcurl's words; empty: it is whole.
  std::string location;  // The Location field, as it came.
};

// A part of a URL, or empty.
std::string UrlPart(CURLU* url, CURLUPart part, unsigned flags);

// All calls are on the loop's thread.
class HttpTransfer {
 public:
  // An error is Unavailable, in libcurl's words: there was no response to the end of its header.
  // The transfer may be destroyed within.
  using Done = std::function<void(absl::StatusOr<HttpReply>)>;

  // Keeps `octets_max` of the body. A body is read on to 1 MiB, and what comes after is not waited
  // for; all header fields together are at most 64 KiB.
  HttpTransfer(CurlMulti& curl, size_t octets_max) : curl_(curl), octets_max_(octets_max) {}
  // Ends the transfer, if it runs.
  ~HttpTransfer();
  HttpTransfer(const HttpTransfer&) = delete;
  HttpTransfer& operator=(const HttpTransfer&) = delete;

  // Sends the request; `done` is called once, later. Redirects are not followed. `tls` is
  // borrowed. There is no time limit but the transfer's destruction. Once.
  void Start(const HttpRequest& request, TlsClient& tls, Done done);

  // While it runs: the response whose body is still coming; nullopt before its header is complete.
  std::optional<HttpReply> SoFar() const;

 private:
  static size_t OnHeader(char* text, size_t one, size_t octets, void* self);
  static size_t OnBody(char* text, size_t one, size_t octets, void* self);
  void SetUp(const HttpRequest& request);
  void SetUpMethod(const HttpRequest& request);
  void SetUpTls(const HttpRequest& request);
  static CURLcode OnTlsContext(CURL* easy, void* context, void* self);
  void UseServerName(const HttpRequest& request);
  void TakeEnd(CURLcode code);
  int ResponseCode() const;

  CurlMulti& curl_;
  size_t octets_max_;
  TlsClient* tls_ = nullptr;
  absl::Status tls_error_;
  CURL* easy_ = nullptr;
  curl_slist* headers_ = nullptr;
  curl_slist* connect_to_ = nullptr;
  std::array<char, CURL_ERROR_SIZE> error_{};
  Done done_;
  HttpReply reply_;
  size_t header_octets_ = 0;
  size_t body_octets_ = 0;
  bool stopped_reading_ = false;
  bool header_complete_ = false;  // Of the last response.
};

}  // namespace pharos::agent
