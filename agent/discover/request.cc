#include "agent/discover/request.h"

#include <arpa/inet.h>
#include <curl/curl.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cstdlib>
#include <memory>

#include "absl/strings/ascii.h"
#include "absl/strings/str_format.h"
#include "base/ip_address.h"
#include "base/system_authorities.h"

namespace pharos::agent {
namespace {

#ifdef PHAROS_LOOPBACK_ONLY
constexpr bool kLoopbackOnly = true;
#else
constexpr bool kLoopbackOnly = false;
#endif

constexpr size_t kReplyOctetsMax = size_t{64} << 20;

struct FreeUrl {
  void operator()(CURLU* url) const { curl_url_cleanup(url); }
};
struct FreeEasy {
  void operator()(CURL* easy) const { curl_easy_cleanup(easy); }
};
struct FreeList {
  void operator()(curl_slist* list) const { curl_slist_free_all(list); }
};

bool IsLoopback(const sockaddr& address) {
  if (address.sa_family == AF_INET) {
    const auto& v4 = reinterpret_cast<const sockaddr_in&>(address);
    return ntohl(v4.sin_addr.s_addr) >> 24 == 127;
  }
  return address.sa_family == AF_INET6 &&
         IN6_IS_ADDR_LOOPBACK(&reinterpret_cast<const sockaddr_in6&>(address).sin6_addr) != 0;
}

// Also for what a redirection, a proxy or a name leads to.
curl_socket_t OpenSocket(void*, curlsocktype, curl_sockaddr* address) {
  if (kLoopbackOnly && !IsLoopback(address->addr)) return CURL_SOCKET_BAD;
  return socket(address->family, address->socktype | SOCK_CLOEXEC, address->protocol);
}

size_t Take(char* data, size_t, size_t octets, void* target) {
  auto& body = *static_cast<std::string*>(target);
  if (body.size() + octets > kReplyOctetsMax) return 0;
  body.append(data, octets);
  return octets;
}

int OnProgress(void* wanted, curl_off_t, curl_off_t, curl_off_t, curl_off_t) {
  return (*static_cast<const StillWanted*>(wanted))() ? 0 : 1;
}

void SetPem(CURL* easy, CURLoption option, const std::string& pem) {
  if (pem.empty()) return;
  curl_blob blob{.data = const_cast<char*>(pem.data()), .len = pem.size(), .flags = CURL_BLOB_COPY};
  curl_easy_setopt(easy, option, &blob);
}

}  // namespace

std::string Environment(const char* name, std::string_view otherwise) {
  const char* const value = std::getenv(name);
  return value != nullptr && *value != '\0' ? value : std::string(otherwise);
}

std::string HostOfUrl(std::string_view url) {
  const std::unique_ptr<CURLU, FreeUrl> parsed(curl_url());
  char* part = nullptr;
  if (curl_url_set(parsed.get(), CURLUPART_URL, std::string(url).c_str(), 0) != CURLUE_OK ||
      curl_url_get(parsed.get(), CURLUPART_HOST, &part, 0) != CURLUE_OK) {
    return "";
  }
  std::string host(part);
  curl_free(part);
  return host;
}

bool IsLoopbackUrl(std::string_view url) {
  std::string host = HostOfUrl(url);
  if (host.starts_with('[')) host = host.substr(1, host.size() - 2);
  if (host == "localhost" || host == "::1") return true;
  in_addr address{};
  return inet_pton(AF_INET, host.c_str(), &address) == 1 && ntohl(address.s_addr) >> 24 == 127;
}

absl::StatusOr<DiscoverReply> SendRequest(const DiscoverRequest& request,
                                          const StillWanted& wanted) {
  if (kLoopbackOnly && !IsLoopbackUrl(request.url)) {
    return absl::PermissionDeniedError(absl::StrFormat(
        "test builds connect only to loopback, not to %s; build with --buildtype=release",
        request.url));
  }
  const std::unique_ptr<CURL, FreeEasy> easy(curl_easy_init());
  DiscoverReply reply;
  char error[CURL_ERROR_SIZE] = "";
  curl_slist* list = nullptr;
  for (const std::string& header : request.headers) list = curl_slist_append(list, header.c_str());
  const std::unique_ptr<curl_slist, FreeList> headers(list);
  std::string url = request.url;
  std::unique_ptr<curl_slist, FreeList> connect_to;
  if (const std::string host = HostOfUrl(url); !request.server_name.empty() && !host.empty()) {
    // libcurl verifies the name in the URL, and can be told to connect elsewhere.
    const size_t at = absl::AsciiStrToLower(url).find(absl::AsciiStrToLower(host), url.find("//"));
    if (at == std::string::npos) return absl::InvalidArgumentError(url + " is not a plain URL");
    url.replace(at, host.size(), request.server_name);
    connect_to.reset(curl_slist_append(nullptr, ("::" + host + ":").c_str()));
    curl_easy_setopt(easy.get(), CURLOPT_CONNECT_TO, connect_to.get());
  }
  curl_easy_setopt(easy.get(), CURLOPT_URL, url.c_str());
  curl_easy_setopt(easy.get(), CURLOPT_PROTOCOLS_STR, "http,https");
  curl_easy_setopt(easy.get(), CURLOPT_CUSTOMREQUEST, request.method.c_str());
  curl_easy_setopt(easy.get(), CURLOPT_HTTPHEADER, headers.get());
  curl_easy_setopt(easy.get(), CURLOPT_USERAGENT, "pharos");
  curl_easy_setopt(easy.get(), CURLOPT_NOSIGNAL, 1L);
  curl_easy_setopt(easy.get(), CURLOPT_ERRORBUFFER, error);
  curl_easy_setopt(easy.get(), CURLOPT_CONNECTTIMEOUT_MS,
                   static_cast<long>(absl::ToInt64Milliseconds(request.connect_timeout)));
  curl_easy_setopt(easy.get(), CURLOPT_TIMEOUT_MS,
                   static_cast<long>(absl::ToInt64Milliseconds(request.timeout)));
  curl_easy_setopt(easy.get(), CURLOPT_WRITEFUNCTION, Take);
  curl_easy_setopt(easy.get(), CURLOPT_WRITEDATA, &reply.body);
  curl_easy_setopt(easy.get(), CURLOPT_OPENSOCKETFUNCTION, OpenSocket);
  curl_easy_setopt(easy.get(), CURLOPT_NOPROGRESS, 0L);
  curl_easy_setopt(easy.get(), CURLOPT_XFERINFOFUNCTION, OnProgress);
  curl_easy_setopt(easy.get(), CURLOPT_XFERINFODATA, &wanted);
  if (request.direct) curl_easy_setopt(easy.get(), CURLOPT_NOPROXY, "*");
  if (!request.body.empty()) {
    curl_easy_setopt(easy.get(), CURLOPT_POSTFIELDSIZE, static_cast<long>(request.body.size()));
    curl_easy_setopt(easy.get(), CURLOPT_POSTFIELDS, request.body.c_str());
  }
  if (!request.sign.empty()) {
    curl_easy_setopt(easy.get(), CURLOPT_AWS_SIGV4, request.sign.c_str());
    curl_easy_setopt(easy.get(), CURLOPT_USERPWD, request.credentials.c_str());
  }
  if (const std::string bundle = SystemCaFile(); request.authorities.empty() && !bundle.empty()) {
    curl_easy_setopt(easy.get(), CURLOPT_CAINFO, bundle.c_str());
  }
  SetPem(easy.get(), CURLOPT_CAINFO_BLOB, request.authorities);
  SetPem(easy.get(), CURLOPT_SSLCERT_BLOB, request.certificate);
  SetPem(easy.get(), CURLOPT_SSLKEY_BLOB, request.key);
  curl_easy_setopt(easy.get(), CURLOPT_SSL_VERIFYPEER, request.verify ? 1L : 0L);
  curl_easy_setopt(easy.get(), CURLOPT_SSL_VERIFYHOST, request.verify ? 2L : 0L);
  const CURLcode result = curl_easy_perform(easy.get());
  if (result == CURLE_ABORTED_BY_CALLBACK) return absl::CancelledError("lookup canceled");
  if (result != CURLE_OK) {
    return absl::UnavailableError(absl::StrFormat(
        "%s %s: %s", request.method, request.url,
        error[0] != '\0' ? static_cast<const char*>(error) : curl_easy_strerror(result)));
  }
  curl_easy_getinfo(easy.get(), CURLINFO_RESPONSE_CODE, &reply.status);
  return reply;
}

}  // namespace pharos::agent
