#include "net/http/http_exchange.h"

#include <netinet/in.h>
#include <sys/socket.h>

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/check.h"
#include "net/http/http_redirect.h"
#include "net/http/url.h"
#include "net/tls/issuers.h"

namespace pharos::net {
namespace {

constexpr size_t kHeaderBytesMax = size_t{64} << 10;
// Of a truncated body. Closing the connection earlier would cause errors in the server's log.
constexpr size_t kDrainedBytesMax = size_t{1} << 20;
constexpr int kRedirectsMax = 10;

// Covers the addresses that a name or a proxy setting leads to.
curl_socket_t OpenLoopbackSocket(void*, curlsocktype, curl_sockaddr* to) {
  const bool is_loopback =
      to->family == AF_INET
          ? ntohl(reinterpret_cast<const sockaddr_in&>(to->addr).sin_addr.s_addr) >> 24 == 127
          : to->family == AF_INET6 &&
                IN6_IS_ADDR_LOOPBACK(&reinterpret_cast<const sockaddr_in6&>(to->addr).sin6_addr) !=
                    0;
  return is_loopback ? socket(to->family, to->socktype | SOCK_CLOEXEC, to->protocol)
                     : CURL_SOCKET_BAD;
}

int ShrinkReceiveWindow(void*, curl_socket_t socket, curlsocktype) {
  constexpr int kBytes = 2048;
  setsockopt(socket, SOL_SOCKET, SO_RCVBUF, &kBytes, sizeof kBytes);
  return CURL_SOCKOPT_OK;
}

curl_socket_t TakeSocket(void* socket, curlsocktype, curl_sockaddr*) {
  return static_cast<Socket*>(socket)->Release();
}

int SayConnected(void*, curl_socket_t, curlsocktype) { return CURL_SOCKOPT_ALREADY_CONNECTED; }

void SetText(CURL* handle, CURLoption option, const std::string& text) {
  if (!text.empty()) curl_easy_setopt(handle, option, text.c_str());
}

void SetPem(CURL* handle, CURLoption option, std::string& pem) {
  curl_blob blob{.data = pem.data(), .len = pem.size(), .flags = CURL_BLOB_COPY};
  if (!pem.empty()) curl_easy_setopt(handle, option, &blob);
}

void SetTimeout(CURL* handle, CURLoption option, absl::Duration timeout) {
  curl_easy_setopt(handle, option, static_cast<long>(absl::ToInt64Milliseconds(timeout)));
}

void InitCurl() {
  static const CURLcode initialized = curl_global_init(CURL_GLOBAL_DEFAULT);
  CHECK(initialized == CURLE_OK);
}

CURL* NewCurlEasy() {
  InitCurl();
  return curl_easy_init();
}

}  // namespace

CURLM* NewCurlMulti() {
  InitCurl();
  CURLM* const multi = curl_multi_init();
  CHECK(multi != nullptr);
  return multi;
}

HttpExchange::HttpExchange(HttpRequest request, TlsClient& tls)
    : request_(std::move(request)), tls_(tls), handle_(NewCurlEasy()) {
  CHECK(handle_ != nullptr);
  request_.url = CompleteUrl(request_.url, request_.default_scheme);
  Configure();
}

HttpExchange::~HttpExchange() {
  curl_easy_cleanup(handle_);
  curl_slist_free_all(headers_);
  curl_slist_free_all(connect_to_);
}

// The request ----------------------------------------------------------------------------------

void HttpExchange::Configure() {
  curl_easy_reset(handle_);
  curl_slist_free_all(std::exchange(headers_, nullptr));
  curl_slist_free_all(std::exchange(connect_to_, nullptr));
  progress_ = {};
  if (request_.loopback_only && !Url(request_.url).is_loopback()) {
    // Without a URL the handle fails at once, before any name is looked up.
    progress_.error = absl::PermissionDeniedError(
        "test builds connect only to loopback; build with --buildtype=release");
    return;
  }
  for (const std::string& header : request_.headers)
    headers_ = curl_slist_append(headers_, header.c_str());
  ConfigureConnection();
  ConfigureBody();
  ConfigureTls();
  curl_easy_setopt(handle_, CURLOPT_HTTPHEADER, headers_);
  curl_easy_setopt(handle_, CURLOPT_USERAGENT, "pharos");
  SetText(handle_, CURLOPT_USERPWD, request_.credentials);
  SetText(handle_, CURLOPT_AWS_SIGV4, request_.aws_signature);
  curl_easy_setopt(handle_, CURLOPT_ERRORBUFFER, progress_.curl_error.data());
  curl_easy_setopt(handle_, CURLOPT_HEADERFUNCTION, &HttpExchange::OnHeader);
  curl_easy_setopt(handle_, CURLOPT_HEADERDATA, this);
  curl_easy_setopt(handle_, CURLOPT_WRITEFUNCTION, &HttpExchange::OnBody);
  curl_easy_setopt(handle_, CURLOPT_WRITEDATA, this);
}

void HttpExchange::ConfigureConnection() {
  SetText(handle_, CURLOPT_URL, request_.url);
  SetText(handle_, CURLOPT_UNIX_SOCKET_PATH, request_.unix_socket);
  curl_easy_setopt(handle_, CURLOPT_PATH_AS_IS, request_.path_as_is ? 1L : 0L);
  curl_easy_setopt(handle_, CURLOPT_PROTOCOLS_STR, "http,https");
  curl_easy_setopt(handle_, CURLOPT_HTTP_VERSION, long{CURL_HTTP_VERSION_1_1});
  curl_easy_setopt(handle_, CURLOPT_NOSIGNAL, 1L);
  // By default, each request looks up the name and connects again, as a health check must.
  const long is_fresh = request_.reuses_connection && !request_.wants_only_header ? 0 : 1;
  curl_easy_setopt(handle_, CURLOPT_DNS_CACHE_TIMEOUT, 0L);
  curl_easy_setopt(handle_, CURLOPT_FRESH_CONNECT, is_fresh);
  curl_easy_setopt(handle_, CURLOPT_FORBID_REUSE, is_fresh);
  if (request_.wants_only_header) {
    curl_easy_setopt(handle_, CURLOPT_SOCKOPTFUNCTION, ShrinkReceiveWindow);
  }
  // Canceling a request must not wait for its lookup.
  curl_easy_setopt(handle_, CURLOPT_QUICK_EXIT, 1L);
  SetTimeout(handle_, CURLOPT_CONNECTTIMEOUT_MS, request_.connect_timeout);
  SetTimeout(handle_, CURLOPT_TIMEOUT_MS, request_.timeout);
  if (!request_.proxy.empty()) {
    SetText(handle_, CURLOPT_PROXY, CompleteUrl(request_.proxy, "http"));
    curl_easy_setopt(handle_, CURLOPT_NOPROXY, "");
    // As in Go, the CAs of the request also verify its proxy.
    SetPem(handle_, CURLOPT_PROXY_CAINFO_BLOB, request_.ca_pem);
    if (!request_.ca_pem.empty()) curl_easy_setopt(handle_, CURLOPT_PROXY_CAPATH, nullptr);
  } else if (!request_.use_proxy || Url(request_.url).is_loopback()) {
    curl_easy_setopt(handle_, CURLOPT_PROXY, "");
  }
  curl_easy_setopt(handle_, CURLOPT_SUPPRESS_CONNECT_HEADERS, 1L);
  if (request_.loopback_only)
    curl_easy_setopt(handle_, CURLOPT_OPENSOCKETFUNCTION, OpenLoopbackSocket);
}

bool HttpExchange::is_direct() const {
  return request_.unix_socket.empty() && request_.proxy.empty() && !request_.use_proxy &&
         !request_.loopback_only;
}

void HttpExchange::UseConnection(Socket connection) {
  connection_ = std::move(connection);
  progress_.was_connected = true;
  curl_easy_setopt(handle_, CURLOPT_OPENSOCKETFUNCTION, TakeSocket);
  curl_easy_setopt(handle_, CURLOPT_OPENSOCKETDATA, &connection_);
  curl_easy_setopt(handle_, CURLOPT_SOCKOPTFUNCTION, SayConnected);
  // Any address keeps libcurl from looking up the name. It does not connect to it.
  curl_slist_free_all(std::exchange(connect_to_, curl_slist_append(nullptr, "::127.0.0.1:")));
  curl_easy_setopt(handle_, CURLOPT_CONNECT_TO, connect_to_);
}

// Unless the request has it. An empty value keeps libcurl from adding its own.
void HttpExchange::AddHeader(const std::string& name, const std::string& value) {
  const auto is_it = [&name](const std::string& header) { return HasName(header, name.c_str()); };
  if (std::ranges::any_of(request_.headers, is_it)) return;
  headers_ =
      curl_slist_append(headers_, absl::StrCat(name, value.empty() ? ":" : ": ", value).c_str());
}

void HttpExchange::ConfigureBody() {
  const std::string& method = request_.method;
  SetText(handle_, CURLOPT_CUSTOMREQUEST, method);
  if (method == "HEAD") {
    curl_easy_setopt(handle_, CURLOPT_NOBODY, 1L);
  } else if (request_.upload != nullptr) {
    curl_easy_setopt(handle_, CURLOPT_UPLOAD, 1L);
    curl_easy_setopt(handle_, CURLOPT_INFILESIZE_LARGE,
                     static_cast<curl_off_t>(request_.upload->size()));
    curl_easy_setopt(handle_, CURLOPT_READFUNCTION, &HttpExchange::OnUpload);
    curl_easy_setopt(handle_, CURLOPT_READDATA, this);
  } else if (!request_.body.empty() || method == "POST" || method == "PUT" || method == "PATCH") {
    curl_easy_setopt(handle_, CURLOPT_POSTFIELDSIZE_LARGE,
                     static_cast<curl_off_t>(request_.body.size()));
    curl_easy_setopt(handle_, CURLOPT_POSTFIELDS, request_.body.c_str());
    AddHeader("Content-Type", "");
    // libcurl 7 would sign the header that it leaves out.
    if (request_.aws_signature.empty()) AddHeader("Expect", "");
  }
}

void HttpExchange::ConfigureTls() {
  // libcurl would trust the system's CAs in addition to the configured ones.
  curl_easy_setopt(handle_, CURLOPT_CAINFO, nullptr);
  curl_easy_setopt(handle_, CURLOPT_CAPATH, nullptr);
  SetPem(handle_, CURLOPT_CAINFO_BLOB, request_.ca_pem);
  SetPem(handle_, CURLOPT_SSLCERT_BLOB, request_.certificate_pem);
  SetPem(handle_, CURLOPT_SSLKEY_BLOB, request_.key_pem);
  CHECK(curl_easy_setopt(handle_, CURLOPT_SSL_CTX_FUNCTION, &HttpExchange::OnTlsContext) ==
        CURLE_OK);
  curl_easy_setopt(handle_, CURLOPT_SSL_CTX_DATA, this);
  curl_easy_setopt(handle_, CURLOPT_SSL_VERIFYPEER, request_.tls_skip_verify ? 0L : 1L);
  curl_easy_setopt(handle_, CURLOPT_SSL_VERIFYHOST, request_.tls_skip_verify ? 0L : 2L);
  if (request_.tls_server_name.empty()) return;

  // libcurl takes the server name from the URL. So the URL gets that name, while the connection and
  // the Host header keep the original one.
  const Url original(request_.url);
  Url renamed(request_.url);
  if (original.scheme() != "https" || !renamed.SetHost(request_.tls_server_name)) return;
  connect_to_ = curl_slist_append(nullptr, absl::StrCat("::", original.host(), ":").c_str());
  curl_easy_setopt(handle_, CURLOPT_CONNECT_TO, connect_to_);
  SetText(handle_, CURLOPT_URL, renamed.text());
  AddHeader("Host", original.host_and_explicit_port());
}

CURLcode HttpExchange::OnTlsContext(CURL*, void* context, void* self) {
  auto& exchange = *static_cast<HttpExchange*>(self);
  if (!exchange.request_.ca_pem.empty()) {
    FindIssuersBySignature(SSL_CTX_get_cert_store(static_cast<SSL_CTX*>(context)));
    return CURLE_OK;
  }
  exchange.progress_.error = exchange.tls_.ApplyTo(static_cast<SSL_CTX*>(context));
  return exchange.progress_.error.ok() ? CURLE_OK : CURLE_SSL_CERTPROBLEM;
}

size_t HttpExchange::OnUpload(char* data, size_t, size_t size, void* self) {
  auto& exchange = *static_cast<HttpExchange*>(self);
  Progress& progress = exchange.progress_;
  const absl::StatusOr<std::string> piece =
      exchange.request_.upload->Read(progress.uploaded_bytes, size);
  progress.error = piece.status();
  if (!piece.ok()) return CURL_READFUNC_ABORT;
  progress.uploaded_bytes += piece->size();
  return piece->copy(data, size);
}

// The reply ------------------------------------------------------------------------------------

size_t HttpExchange::OnHeader(char* data, size_t, size_t size, void* self) {
  auto& exchange = *static_cast<HttpExchange*>(self);
  Progress& progress = exchange.progress_;
  progress.header_bytes += size;
  if (progress.header_bytes > kHeaderBytesMax) {
    progress.error = absl::UnavailableError(
        absl::StrFormat("the response headers exceed %d bytes", kHeaderBytesMax));
    return 0;
  }
  if (progress.has_header) return size;  // A trailer.
  HttpReply& reply = progress.reply;
  const std::string line(absl::StripTrailingAsciiWhitespace({data, size}));
  if (line.starts_with("HTTP/")) {
    reply = {};
    reply.status = line.substr(line.find(' ') + 1, exchange.request_.reply_bytes_max);
  } else if (const size_t colon = line.find(':'); colon != std::string::npos) {
    reply.headers[absl::AsciiStrToLower(line.substr(0, colon))] =
        std::string(absl::StripAsciiWhitespace(line.substr(colon + 1)));
  } else if (line.empty()) {
    long code = 0;
    curl_easy_getinfo(exchange.handle_, CURLINFO_RESPONSE_CODE, &code);
    reply.code = static_cast<int>(code);
    progress.has_header = code >= 200;  // Otherwise another header follows.
  }
  return size;
}

size_t HttpExchange::OnBody(char* data, size_t, size_t size, void* self) {
  auto& exchange = *static_cast<HttpExchange*>(self);
  const HttpRequest& request = exchange.request_;
  Progress& progress = exchange.progress_;
  std::string& body = progress.reply.body;
  if ((request.on_body != nullptr || request.wants_only_header) && progress.reply.code == 200) {
    progress.is_abandoned = request.wants_only_header || !request.on_body({data, size});
    return progress.is_abandoned ? 0 : size;
  }
  progress.body_bytes += size;
  if (!request.truncates_reply && progress.body_bytes > request.reply_bytes_max) {
    progress.error = absl::UnavailableError(
        absl::StrFormat("the response exceeds %d bytes", request.reply_bytes_max));
    return 0;
  }
  body.append(data, std::min(size, request.reply_bytes_max - body.size()));
  progress.is_abandoned = progress.body_bytes > std::max(request.reply_bytes_max, kDrainedBytesMax);
  return progress.is_abandoned ? 0 : size;
}

bool HttpExchange::FollowsRedirect() const {
  return request_.redirects != Redirects::kNone && IsRedirect(progress_.reply);
}

std::optional<HttpReply> HttpExchange::ReplySoFar() const {
  if (!progress_.has_header || FollowsRedirect()) return std::nullopt;
  return progress_.reply;
}

absl::Status HttpExchange::Failure(CURLcode code) const {
  if (!progress_.error.ok()) return progress_.error;
  // libcurl would name the address from UseConnection.
  if (progress_.was_connected && code == CURLE_COULDNT_CONNECT)
    return absl::UnavailableError("connection reset by peer");
  const std::string message = progress_.curl_error.data();
  // In TLS 1.3 a server refuses a client after the handshake, and libcurl then says only this.
  if (message.starts_with("getpeername() failed")) {
    return absl::UnauthenticatedError(
        "the server closed the connection; over TLS it may require a client certificate");
  }
  // libcurl reports no error if the connection ends within the header.
  return absl::UnavailableError(
      message.empty() ? curl_easy_strerror(code == CURLE_OK ? CURLE_GOT_NOTHING : code) : message);
}

std::optional<absl::StatusOr<HttpReply>> HttpExchange::Finish(CURLcode code) {
  if (!progress_.has_header) return Failure(code);
  if (!FollowsRedirect()) {
    if (code != CURLE_OK && !progress_.is_abandoned)
      progress_.reply.cut = std::string(Failure(code).message());
    progress_.has_header = false;
    return std::move(progress_.reply);
  }
  if (++redirects_ > kRedirectsMax) {
    return absl::UnavailableError(absl::StrFormat("stopped after %d redirects", kRedirectsMax));
  }
  absl::StatusOr<HttpRequest> next = Redirect(std::move(request_), progress_.reply);
  if (!next.ok()) return next.status();
  request_ = *std::move(next);
  Configure();
  return std::nullopt;
}

}  // namespace pharos::net
