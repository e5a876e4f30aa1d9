// URLs of outgoing requests. Any thread.
#pragma once

#include <curl/curl.h>

#include <string>
#include <string_view>

namespace pharos::net {

class Url {
 public:
  // The path is kept as it is.
  explicit Url(const std::string& text);
  ~Url() { curl_url_cleanup(url_); }
  Url(const Url&) = delete;
  Url& operator=(const Url&) = delete;

  // Each is empty if the text is no URL. The host is in lower case, and an IPv6 address in
  // brackets.
  std::string scheme() const { return Get(CURLUPART_SCHEME); }
  std::string host() const;
  // As getaddrinfo takes it: an IPv6 address without brackets, and with its zone.
  std::string host_to_resolve() const;
  std::string port() const { return Get(CURLUPART_PORT, CURLU_DEFAULT_PORT); }
  std::string host_and_explicit_port() const;
  std::string text() const { return Get(CURLUPART_URL); }
  // Whether the host is localhost, ::1 or in 127.0.0.0/8.
  bool is_loopback() const;

  // Both return false, and change nothing, for an invalid argument.
  bool SetHost(const std::string& host);
  bool Resolve(const std::string& reference);

 private:
  std::string Get(CURLUPart part, unsigned flags = 0) const;

  CURLU* const url_ = curl_url();
};

// Makes libcurl accept what Go's parser does: a missing host, spaces, and `@` in a password. Adds
// `default_scheme`, unless that is empty.
std::string CompleteUrl(std::string url, std::string_view default_scheme);

// Without the password. Use it for every URL in an error, a log or a check's output.
std::string RedactUrl(std::string url);

// `Get "URL": reason`, as in Consul's errors.
std::string DescribeFailure(std::string_view method, const std::string& url,
                            std::string_view reason);

}  // namespace pharos::net
