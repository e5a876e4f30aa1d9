#include "agent/cli/api_client.h"

#include <curl/curl.h>

#include <cstdlib>
#include <memory>
#include <optional>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_format.h"
#include "base/file.h"
#include "base/status_macros.h"
#include "base/system_authorities.h"
#include "base/url.h"
#include "http/api/read_options.h"

namespace pharos::agent {
namespace {

constexpr size_t kTokenOctetsMax = 4096;
constexpr long kConnectTimeoutS = 5;

constexpr Flag kApiFlags[] = {
    {"http-addr", "address", "Address of the agent: HOST:PORT, a URL or unix:///path."},
    {"token", "value", "ACL token to use."},
    {"token-file", "path", "File containing the ACL token."},
    {"ca-file", "path", "File of CA certificates to trust."},
    {"ca-path", "path", "Directory of CA certificates to trust."},
    {"client-cert", "path", "Client certificate file."},
    {"client-key", "path", "Private key file for the client certificate."},
    {"tls-server-name", "name", "Name to expect in the agent's certificate."},
    {"datacenter", "name", "Datacenter to query. Default: the agent's datacenter."},
    {"stale", "", "Allow any server to answer, even with stale data."},
};

struct FreeCurl {
  void operator()(CURL* curl) const { curl_easy_cleanup(curl); }
  void operator()(curl_slist* list) const { curl_slist_free_all(list); }
};

CURLcode PerformUntil(CURL* curl, const std::function<bool()>& is_cancelled) {
  constexpr int kPollMs = 100;
  CURLM* const multi = curl_multi_init();
  curl_multi_add_handle(multi, curl);
  int running = 1, left = 0;
  while (curl_multi_perform(multi, &running) == CURLM_OK && running > 0 && !is_cancelled()) {
    curl_multi_poll(multi, nullptr, 0, kPollMs, nullptr);
  }
  const CURLMsg* const done = curl_multi_info_read(multi, &left);
  const CURLcode code = done == nullptr ? CURLE_ABORTED_BY_CALLBACK : done->data.result;
  curl_multi_remove_handle(multi, curl);
  curl_multi_cleanup(multi);
  return code;
}

struct Transfer {
  ApiReply reply;
  const std::function<bool(std::string_view)>* take = nullptr;  // Null: kept in reply.body.
  const Blob* upload = nullptr;
  uint64_t uploaded = 0;
  absl::Status upload_error;
};

size_t GiveBody(char* data, size_t size, size_t count, void* from) {
  auto& transfer = *static_cast<Transfer*>(from);
  const absl::StatusOr<std::string> piece = transfer.upload->Read(transfer.uploaded, size * count);
  transfer.upload_error = piece.status();
  if (!piece.ok()) return CURL_READFUNC_ABORT;
  transfer.uploaded += piece->size();
  return piece->copy(data, piece->size());
}

size_t TakeBody(char* data, size_t size, size_t count, void* to) {
  auto& transfer = *static_cast<Transfer*>(to);
  const std::string_view piece(data, size * count);
  if (transfer.take != nullptr && transfer.reply.status == 200) {
    return (*transfer.take)(piece) ? piece.size() : 0;
  }
  transfer.reply.body += piece;
  return piece.size();
}

size_t TakeHeader(char* data, size_t size, size_t count, void* to) {
  auto& reply = static_cast<Transfer*>(to)->reply;
  const std::string line(data, size * count);
  if (line.starts_with("HTTP/")) {
    if (!absl::SimpleAtoi(line.substr(line.find(' ') + 1, 3), &reply.status)) reply.status = 0;
  } else if (const size_t colon = line.find(':'); colon != std::string::npos) {
    reply.headers[absl::AsciiStrToLower(line.substr(0, colon))] =
        std::string(absl::StripAsciiWhitespace(line.substr(colon + 1)));
  }
  return line.size();
}

// What a variable of the environment turns on or off.
absl::StatusOr<bool> Switch(std::string_view name, std::string_view text, bool otherwise) {
  if (text.empty()) return otherwise;
  const std::optional<bool> on = http::ParseBool(text);
  if (on) return *on;
  return absl::InvalidArgumentError(
      absl::StrFormat("%s is \"%s\"; expected true or false", name, text));
}

// libcurl expects the certificate of the name in the URL, so the URL gets that name, and the
// connection goes where the URL pointed before, which is returned.
curl_slist* UseServerName(const std::string& name, std::string& url) {
  constexpr std::string_view kScheme = "https://";
  if (name.empty() || !url.starts_with(kScheme)) return nullptr;
  const size_t begin = kScheme.size();
  const size_t end = url[begin] == '[' ? url.find(']', begin) + 1 : url.find_first_of(":/", begin);
  const std::string host = url.substr(begin, end - begin);
  url.replace(begin, host.size(), name);
  return curl_slist_append(nullptr, absl::StrFormat("%s::%s:", name, host).c_str());
}

std::string Capitalized(std::string_view method) {
  std::string word = absl::AsciiStrToLower(std::string(method));
  word[0] = absl::ascii_toupper(static_cast<unsigned char>(word[0]));
  return word;
}

absl::Status Unexpected(const ApiReply& reply) {
  return absl::InternalError(absl::StrFormat("Unexpected response code: %d (%s)", reply.status,
                                             std::string(absl::StripAsciiWhitespace(reply.body))));
}

void SetAddress(const std::string& given, bool tls, ApiOptions& options) {
  if (given.starts_with("unix://")) {
    options.unix_path = given.substr(7);
    options.base_url = "http://localhost";
  } else if (given.find("://") != std::string::npos) {
    options.base_url = given;
  } else {
    options.base_url = (tls ? "https://" : "http://") + given;
  }
  while (options.base_url.ends_with('/')) options.base_url.pop_back();
}

}  // namespace

uint64_t ApiReply::index() const {
  const auto found = headers.find("x-consul-index");
  uint64_t number = 0;
  return found != headers.end() && absl::SimpleAtoi(found->second, &number) ? number : 0;
}

std::vector<Flag> WithApiFlags(std::vector<Flag> own) {
  own.insert(own.end(), std::begin(kApiFlags), std::end(kApiFlags));
  return own;
}

std::string ReadProcessEnvironment(const char* name) {
  const char* value = std::getenv(name);
  return value == nullptr ? "" : value;
}

absl::StatusOr<ApiOptions> ReadApiOptions(const ParsedFlags& parsed, const ReadEnvironment& read) {
  const auto variable = [&read](const char* name) {
    const std::string ours = read((std::string("PHAROS_") + name).c_str());
    return ours.empty() ? read((std::string("CONSUL_") + name).c_str()) : ours;
  };
  const auto value = [&](const char* flag, const char* name) {
    const std::string given(parsed.Last(flag));
    return given.empty() ? variable(name) : given;
  };
  ApiOptions options;
  const std::string address = value("http-addr", "HTTP_ADDR");
  ASSIGN_OR_RETURN(const bool tls, Switch("HTTP_SSL", variable("HTTP_SSL"), false));
  SetAddress(address.empty() ? "127.0.0.1:8500" : address, tls, options);
  options.token = value("token", "HTTP_TOKEN");
  const std::string token_file = value("token-file", "HTTP_TOKEN_FILE");
  if (!token_file.empty()) {
    ASSIGN_OR_RETURN(const std::string token, ReadFile(token_file, kTokenOctetsMax));
    options.token = std::string(absl::StripAsciiWhitespace(token));
  }
  options.user_and_password = variable("HTTP_AUTH");
  options.ca_file = value("ca-file", "CACERT");
  options.ca_path = value("ca-path", "CAPATH");
  options.client_cert = value("client-cert", "CLIENT_CERT");
  options.client_key = value("client-key", "CLIENT_KEY");
  options.tls_server_name = value("tls-server-name", "TLS_SERVER_NAME");
  ASSIGN_OR_RETURN(options.verify_tls,
                   Switch("HTTP_SSL_VERIFY", variable("HTTP_SSL_VERIFY"), true));
  options.datacenter = std::string(parsed.Last("datacenter"));
  options.stale = parsed.Has("stale");
  return options;
}

absl::StatusOr<ApiReply> ApiClient::Perform(std::string_view method, const std::string& path,
                                            const QueryPairs& query, const std::string& body,
                                            const std::function<bool(std::string_view)>& take,
                                            const Blob* upload) const {
  // What an agent says of itself it says of no other datacenter.
  if (!options_.datacenter.empty() && (path.starts_with("agent/") || path.starts_with("dns/"))) {
    return absl::InvalidArgumentError(
        "-datacenter has no effect on this command, which applies to a single agent; use "
        "-http-addr to select an agent in that datacenter");
  }
  std::string url = options_.base_url + "/v1/" + path;
  QueryPairs all = query;
  if (!options_.datacenter.empty()) all.emplace_back("dc", options_.datacenter);
  if (options_.stale) all.emplace_back("stale", "");
  char separator = '?';
  for (const auto& [name, value] : all) {
    url += separator + EncodePathPart(name) + (value.empty() ? "" : "=" + EncodePathPart(value));
    separator = '&';
  }

  const std::unique_ptr<CURL, FreeCurl> curl(curl_easy_init());
  CURL* c = curl.get();
  const std::unique_ptr<curl_slist, FreeCurl> connect_to(
      UseServerName(options_.tls_server_name, url));
  if (connect_to != nullptr) curl_easy_setopt(c, CURLOPT_CONNECT_TO, connect_to.get());
  Transfer transfer;
  if (take) transfer.take = &take;
  char why[CURL_ERROR_SIZE] = "";
  std::unique_ptr<curl_slist, FreeCurl> headers;
  if (!options_.token.empty()) {
    headers.reset(curl_slist_append(nullptr, ("X-Consul-Token: " + options_.token).c_str()));
    curl_easy_setopt(c, CURLOPT_HTTPHEADER, headers.get());
  }
  curl_easy_setopt(c, CURLOPT_URL, url.c_str());
  curl_easy_setopt(c, CURLOPT_PATH_AS_IS, 1L);  // An ID may be `.` or `..`.
  curl_easy_setopt(c, CURLOPT_NOSIGNAL, 1L);
  curl_easy_setopt(c, CURLOPT_PROXY, "");
  curl_easy_setopt(c, CURLOPT_CONNECTTIMEOUT, kConnectTimeoutS);
  curl_easy_setopt(c, CURLOPT_ERRORBUFFER, why);
  curl_easy_setopt(c, CURLOPT_WRITEFUNCTION, TakeBody);
  curl_easy_setopt(c, CURLOPT_WRITEDATA, &transfer);
  curl_easy_setopt(c, CURLOPT_HEADERFUNCTION, TakeHeader);
  curl_easy_setopt(c, CURLOPT_HEADERDATA, &transfer);
  curl_easy_setopt(c, CURLOPT_CUSTOMREQUEST, std::string(method).c_str());
  if (upload != nullptr) {
    transfer.upload = upload;
    curl_easy_setopt(c, CURLOPT_UPLOAD, 1L);
    curl_easy_setopt(c, CURLOPT_INFILESIZE_LARGE, static_cast<curl_off_t>(upload->size()));
    curl_easy_setopt(c, CURLOPT_READFUNCTION, GiveBody);
    curl_easy_setopt(c, CURLOPT_READDATA, &transfer);
  } else if (method != "GET") {
    curl_easy_setopt(c, CURLOPT_POSTFIELDSIZE, static_cast<long>(body.size()));
    curl_easy_setopt(c, CURLOPT_COPYPOSTFIELDS, body.c_str());
  }
  const auto set = [c](CURLoption option, const std::string& value) {
    if (!value.empty()) curl_easy_setopt(c, option, value.c_str());
  };
  set(CURLOPT_UNIX_SOCKET_PATH, options_.unix_path);
  set(CURLOPT_USERPWD, options_.user_and_password);
  set(CURLOPT_CAINFO, options_.ca_file.empty() ? SystemCaFile() : options_.ca_file);
  set(CURLOPT_CAPATH, options_.ca_path);
  set(CURLOPT_SSLCERT, options_.client_cert);
  set(CURLOPT_SSLKEY, options_.client_key);
  if (!options_.verify_tls) {
    curl_easy_setopt(c, CURLOPT_SSL_VERIFYPEER, 0L);
    curl_easy_setopt(c, CURLOPT_SSL_VERIFYHOST, 0L);
  }
  curl_easy_setopt(c, CURLOPT_TIMEOUT_MS,
                   static_cast<long>(absl::ToInt64Milliseconds(options_.timeout)));
  const CURLcode code =
      options_.is_cancelled ? PerformUntil(c, options_.is_cancelled) : curl_easy_perform(c);
  RETURN_IF_ERROR(transfer.upload_error);
  const bool ended_by_taker = code == CURLE_WRITE_ERROR && take != nullptr;
  if (code != CURLE_OK && !ended_by_taker) {
    return absl::UnavailableError(absl::StrFormat("%s \"%s\": %s", Capitalized(method), url,
                                                  why[0] == '\0' ? curl_easy_strerror(code) : why));
  }
  return std::move(transfer.reply);
}

absl::StatusOr<ApiReply> ApiClient::Ask(std::string_view method, const std::string& path,
                                        const QueryPairs& query, const std::string& body) const {
  return Perform(method, path, query, body, nullptr);
}

absl::StatusOr<ApiReply> ApiClient::Send(std::string_view method, const std::string& path,
                                         const QueryPairs& query, const std::string& body) const {
  ASSIGN_OR_RETURN(ApiReply reply, Ask(method, path, query, body));
  if (reply.status != 200) return Unexpected(reply);
  return reply;
}

absl::StatusOr<ApiReply> ApiClient::Get(const std::string& path, const QueryPairs& query) const {
  return Send("GET", path, query);
}

absl::StatusOr<ApiReply> ApiClient::GetOrMissing(const std::string& path,
                                                 const QueryPairs& query) const {
  ASSIGN_OR_RETURN(ApiReply reply, Ask("GET", path, query));
  // Without an index, it comes from an agent that does not know the route, or from a proxy.
  if (reply.status == 200 || (reply.status == 404 && reply.index() > 0)) return reply;
  return Unexpected(reply);
}

absl::Status ApiClient::Put(const std::string& path, const QueryPairs& query,
                            const std::string& body) const {
  return Send("PUT", path, query, body).status();
}

absl::Status ApiClient::Upload(const std::string& path, const Blob& body) const {
  ASSIGN_OR_RETURN(const ApiReply reply, Perform("PUT", path, {}, "", nullptr, &body));
  return reply.status == 200 ? absl::OkStatus() : Unexpected(reply);
}

absl::Status ApiClient::Stream(const std::string& path, const QueryPairs& query,
                               const std::function<bool(std::string_view)>& take) const {
  ASSIGN_OR_RETURN(const ApiReply reply, Perform("GET", path, query, "", take));
  return reply.status == 200 ? absl::OkStatus() : Unexpected(reply);
}

}  // namespace pharos::agent
