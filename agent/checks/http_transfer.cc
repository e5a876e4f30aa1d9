#include "agent/checks/http_transfer.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_format.h"
#include "base/check.h"

namespace pharos::agent {
namespace {

constexpr size_t kHeaderOctetsMax = size_t{64} * 1024;
constexpr size_t kBodyReadOctetsMax = size_t{1024} * 1024;

bool Names(const std::vector<std::string>& headers, std::string_view name) {
  return std::any_of(headers.begin(), headers.end(), [&](const std::string& header) {
    return header.size() > name.size() && header[name.size()] == ':' &&
           absl::EqualsIgnoreCase(header.substr(0, name.size()), std::string(name));
  });
}

}  // namespace

std::string UrlPart(CURLU* url, CURLUPart part, unsigned flags) {
  char* text = nullptr;
  if (curl_url_get(url, part, &text, flags) != CURLUE_OK) return {};
  std::string copy(text);
  curl_free(text);
  return copy;
}

HttpTransfer::~HttpTransfer() {
  if (easy_ != nullptr) {
    curl_.Remove(easy_);
    curl_easy_cleanup(easy_);
  }
  curl_slist_free_all(headers_);
  curl_slist_free_all(connect_to_);
}

void HttpTransfer::Start(const HttpRequest& request, TlsClient& tls, Done done) {
  done_ = std::move(done);
  tls_ = &tls;
  easy_ = curl_easy_init();
  CHECK(easy_ != nullptr);
  SetUp(request);
  SetUpMethod(request);
  SetUpTls(request);
  curl_.Add(easy_, [this](CURLcode code) { TakeEnd(code); });
}

void HttpTransfer::SetUp(const HttpRequest& request) {
  curl_easy_setopt(easy_, CURLOPT_URL, request.url.c_str());
  curl_easy_setopt(easy_, CURLOPT_PROTOCOLS_STR, "http,https");
  curl_easy_setopt(easy_, CURLOPT_DNS_CACHE_TIMEOUT, 0L);  // Else 60 s, whatever the TTL.
  curl_easy_setopt(easy_, CURLOPT_HTTP_VERSION, long{CURL_HTTP_VERSION_1_1});
  curl_easy_setopt(easy_, CURLOPT_NOSIGNAL, 1L);
  curl_easy_setopt(easy_, CURLOPT_PROXY, "");  // Not the environment's.
  curl_easy_setopt(easy_, CURLOPT_FRESH_CONNECT, 1L);
  curl_easy_setopt(easy_, CURLOPT_FORBID_REUSE, 1L);
  // Ending a transfer while its resolver's thread still waits for DNS must not wait for it too.
  curl_easy_setopt(easy_, CURLOPT_QUICK_EXIT, 1L);
  curl_easy_setopt(easy_, CURLOPT_ERRORBUFFER, error_.data());
  curl_easy_setopt(easy_, CURLOPT_HEADERFUNCTION, &HttpTransfer::OnHeader);
  curl_easy_setopt(easy_, CURLOPT_HEADERDATA, this);
  curl_easy_setopt(easy_, CURLOPT_WRITEFUNCTION, &HttpTransfer::OnBody);
  curl_easy_setopt(easy_, CURLOPT_WRITEDATA, this);
  if (!request.unix_socket.empty()) {
    curl_easy_setopt(easy_, CURLOPT_UNIX_SOCKET_PATH, request.unix_socket.c_str());
  }
}

void HttpTransfer::SetUpMethod(const HttpRequest& request) {
  if (request.method == "HEAD") {
    curl_easy_setopt(easy_, CURLOPT_NOBODY, 1L);
  } else if (!request.body.empty() || request.method == "POST") {
    curl_easy_setopt(easy_, CURLOPT_POSTFIELDSIZE_LARGE,
                     static_cast<curl_off_t>(request.body.size()));
    curl_easy_setopt(easy_, CURLOPT_COPYPOSTFIELDS, request.body.c_str());
    if (request.method != "POST") {
      curl_easy_setopt(easy_, CURLOPT_CUSTOMREQUEST, request.method.c_str());
    }
  } else if (request.method != "GET") {
    curl_easy_setopt(easy_, CURLOPT_CUSTOMREQUEST, request.method.c_str());
  }
  for (const std::string& header : request.headers) {
    headers_ = curl_slist_append(headers_, header.c_str());
  }
  for (const std::string_view own : {"Content-Type", "Expect"}) {
    if (Names(request.headers, own)) continue;
    headers_ = curl_slist_append(headers_, absl::StrFormat("%s:", own).c_str());
  }
}

CURLcode HttpTransfer::OnTlsContext(CURL*, void* context, void* self) {
  auto& transfer = *static_cast<HttpTransfer*>(self);
  transfer.tls_error_ = transfer.tls_->ApplyTo(static_cast<SSL_CTX*>(context));
  return transfer.tls_error_.ok() ? CURLE_OK : CURLE_SSL_CERTPROBLEM;
}

void HttpTransfer::SetUpTls(const HttpRequest& request) {
  // libcurl would parse the system's authorities for each request, and trust them beside ours.
  curl_easy_setopt(easy_, CURLOPT_CAINFO, nullptr);
  curl_easy_setopt(easy_, CURLOPT_CAPATH, nullptr);
  CHECK(curl_easy_setopt(easy_, CURLOPT_SSL_CTX_FUNCTION, &HttpTransfer::OnTlsContext) == CURLE_OK);
  curl_easy_setopt(easy_, CURLOPT_SSL_CTX_DATA, this);
  curl_easy_setopt(easy_, CURLOPT_SSL_VERIFYPEER, request.tls_skip_verify ? 0L : 1L);
  curl_easy_setopt(easy_, CURLOPT_SSL_VERIFYHOST, request.tls_skip_verify ? 0L : 2L);
  if (!request.tls_server_name.empty()) UseServerName(request);
  curl_easy_setopt(easy_, CURLOPT_HTTPHEADER, headers_);
}

// libcurl takes the server name from the URL, so the URL gets that name, the connection goes where
// the URL pointed before, and the Host field stays as it was.
void HttpTransfer::UseServerName(const HttpRequest& request) {
  CURLU* url = curl_url();
  if (curl_url_set(url, CURLUPART_URL, request.url.c_str(), 0) == CURLUE_OK &&
      UrlPart(url, CURLUPART_SCHEME, 0) == "https") {
    const std::string host = UrlPart(url, CURLUPART_HOST, 0);
    const std::string explicit_port = UrlPart(url, CURLUPART_PORT, 0);
    const std::string port = UrlPart(url, CURLUPART_PORT, CURLU_DEFAULT_PORT);
    if (curl_url_set(url, CURLUPART_HOST, request.tls_server_name.c_str(), 0) == CURLUE_OK) {
      connect_to_ = curl_slist_append(
          connect_to_,
          absl::StrFormat("%s:%s:%s:%s", request.tls_server_name, port, host, port).c_str());
      curl_easy_setopt(easy_, CURLOPT_CONNECT_TO, connect_to_);
      curl_easy_setopt(easy_, CURLOPT_URL, UrlPart(url, CURLUPART_URL, 0).c_str());
      if (!Names(request.headers, "Host")) {
        const std::string field =
            explicit_port.empty() ? host : absl::StrFormat("%s:%s", host, explicit_port);
        headers_ = curl_slist_append(headers_, absl::StrFormat("Host: %s", field).c_str());
      }
    }
  }
  curl_url_cleanup(url);
}

size_t HttpTransfer::OnHeader(char* text, size_t, size_t octets, void* self) {
  auto* transfer = static_cast<HttpTransfer*>(self);
  std::string_view line(text, octets);
  transfer->header_octets_ += octets;
  if (transfer->header_octets_ > kHeaderOctetsMax) return 0;  // Ends the transfer.
  // A status line begins another header; what comes behind a body is no part of it.
  if (line.starts_with("HTTP/")) transfer->header_complete_ = false;
  if (line == "\r\n" || line == "\n") transfer->header_complete_ = true;
  while (!line.empty() && (line.back() == '\r' || line.back() == '\n')) line.remove_suffix(1);
  const size_t space = line.find(' ');
  if (line.starts_with("HTTP/") && space != std::string_view::npos) {
    // A final response follows an informational one.
    transfer->reply_.status = line.substr(space + 1, transfer->octets_max_);
    transfer->reply_.body.clear();
  }
  const std::string field(line);
  if (absl::StartsWithIgnoreCase(field, "location:")) {
    transfer->reply_.location =
        std::string(absl::StripAsciiWhitespace(field.substr(field.find(':') + 1)));
  }
  return octets;
}

size_t HttpTransfer::OnBody(char* text, size_t, size_t octets, void* self) {
  auto* transfer = static_cast<HttpTransfer*>(self);
  std::string& body = transfer->reply_.body;
  body.append(text, std::min(octets, transfer->octets_max_ - body.size()));
  transfer->body_octets_ += octets;
  transfer->stopped_reading_ = transfer->body_octets_ > kBodyReadOctetsMax;
  return transfer->stopped_reading_ ? 0 : octets;
}

int HttpTransfer::ResponseCode() const {
  long response = 0;
  curl_easy_getinfo(easy_, CURLINFO_RESPONSE_CODE, &response);
  return static_cast<int>(response);
}

std::optional<HttpReply> HttpTransfer::SoFar() const {
  const int code = easy_ == nullptr || !header_complete_ ? 0 : ResponseCode();
  // Those below 200 announce another response.
  if (code < 200) return std::nullopt;
  HttpReply reply = reply_;
  reply.code = code;
  return reply;
}

void HttpTransfer::TakeEnd(CURLcode code) {
  const Done done = std::move(done_);
  // To libcurl, a connection that closes within the header may have said all.
  if (code == CURLE_OK && !header_complete_) code = CURLE_GOT_NOTHING;
  if (code == CURLE_OK || (code == CURLE_WRITE_ERROR && stopped_reading_)) {
    reply_.code = ResponseCode();
    done(std::move(reply_));
    return;
  }
  if (std::optional<HttpReply> cut = SoFar()) {
    cut->cut = error_[0] != '\0' ? error_.data() : curl_easy_strerror(code);
    done(*std::move(cut));
    return;
  }
  if (!tls_error_.ok()) {
    done(absl::UnavailableError(tls_error_.message()));
    return;
  }
  // In TLS 1.3 a server refuses a client after the handshake, and libcurl then says only this.
  if (absl::StartsWith(error_.data(), "getpeername() failed")) {
    done(absl::UnavailableError(
        "the server closed the connection; over TLS it may require a client certificate "
        "(enable_agent_tls_for_checks)"));
    return;
  }
  if (header_octets_ > kHeaderOctetsMax) {
    done(absl::UnavailableError(
        absl::StrFormat("the response headers exceed %d bytes", kHeaderOctetsMax)));
    return;
  }
  done(absl::UnavailableError(error_[0] != '\0' ? error_.data() : curl_easy_strerror(code)));
}

}  // namespace pharos::agent
