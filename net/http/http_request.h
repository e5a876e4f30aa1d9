// An outgoing HTTP request and its reply. net/http/http_client.h sends one and waits;
// net/http/http_transfer.h sends one on an event loop.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "absl/strings/match.h"
#include "absl/time/time.h"
#include "base/storage/blob.h"

namespace pharos::net {

enum class Redirects : uint8_t { kNone, kFollow, kFollowUnlessTlsIsLost };

struct HttpRequest {
  std::string url{};                    // http or https.
  std::string default_scheme = "http";  // For a URL without one.
  bool path_as_is = false;              // Whether `.` and `..` in the path are sent.
  std::string method = "GET";
  std::vector<std::string> headers{};  // `Name: value`, or `Name;` for an empty value.
  std::string body{};
  const Blob* upload = nullptr;  // A body that is read while it is sent.

  std::string credentials{};    // `USER:PASSWORD` for basic authentication, or AWS's `KEY:SECRET`.
  std::string aws_signature{};  // `aws:amz:REGION:SERVICE`, if the request is signed.

  std::string unix_socket{};   // Connects to this path instead of the URL's host.
  bool use_proxy = false;      // The environment's, except for loopback.
  std::string proxy{};         // A URL. Replaces the environment's, for every destination.
  bool loopback_only = false;  // Refuses any other destination, proxy or redirect.
  Redirects redirects = Redirects::kNone;
  absl::Duration connect_timeout{};  // Zero: five minutes.
  absl::Duration timeout{};          // Zero: none. Each redirect starts it again.
  // Only in an HttpSession. libcurl sends the request again if a reused connection was closed.
  bool reuses_connection = false;

  bool tls_skip_verify = false;
  std::string tls_server_name{};  // Sent and verified instead of the URL's host.
  // If set, these are the only trusted CAs, and the TlsClient is not used.
  std::string ca_pem{};
  std::string certificate_pem{}, key_pem{};

  size_t reply_bytes_max = size_t{64} << 20;  // Of the body.
  bool truncates_reply = false;               // Otherwise a longer body is an error.
  // Receives the body of a reply with status 200 as it arrives. False ends the transfer.
  std::function<bool(std::string_view)> on_body{};
  // Closes the connection at the start of such a body. A small receive window keeps the server
  // from sending more than a few kilobytes of it.
  bool wants_only_header = false;
};

struct HttpReply {
  int code = 0;
  std::string status;                          // Such as `200 OK`.
  std::map<std::string, std::string> headers;  // Names are in lower case.
  std::string body;
  std::string cut;  // Why the body ended early; empty if it did not.
};

// For an element of HttpRequest::headers.
inline bool HasName(const std::string& header, const char* name) {
  return absl::EqualsIgnoreCase(header.substr(0, header.find_first_of(":;")), name);
}

}  // namespace pharos::net
