#include "cli/client/api_client.h"

#include <cstdlib>
#include <iostream>
#include <optional>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_format.h"
#include "base/files/text_file.h"
#include "base/status_macros.h"
#include "base/text/text.h"
#include "base/text/url.h"
#include "http/api/read_options.h"

namespace pharos::agent {
namespace {

constexpr size_t kTokenOctetsMax = 4096;
constexpr absl::Duration kApiConnectTimeout = absl::Seconds(5);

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

// What a variable of the environment turns on or off.
absl::StatusOr<bool> Switch(std::string_view name, std::string_view text, bool otherwise) {
  if (text.empty()) return otherwise;
  const std::optional<bool> on = ParseBool(text);
  if (on) return *on;
  return absl::InvalidArgumentError(
      absl::StrFormat("%s is \"%s\"; expected true or false", name, text));
}

absl::StatusCode CodeOf(int http_status) {
  using absl::StatusCode;
  constexpr std::pair<int, StatusCode> kCodes[] = {
      {401, StatusCode::kUnauthenticated},  {403, StatusCode::kPermissionDenied},
      {404, StatusCode::kNotFound},         {408, StatusCode::kInternal},
      {409, StatusCode::kAborted},          {413, StatusCode::kOutOfRange},
      {429, StatusCode::kResourceExhausted}};
  for (const auto& [status, code] : kCodes) {
    if (status == http_status) return code;
  }
  return http_status >= 500 ? StatusCode::kInternal : StatusCode::kInvalidArgument;
}

absl::Status Unexpected(const ApiReply& reply) {
  return {CodeOf(reply.status),
          absl::StrFormat("Unexpected response code: %d (%s)", reply.status,
                          std::string(absl::StripAsciiWhitespace(reply.body)))};
}

absl::StatusOr<ApiReply> FoundOrMissing(absl::StatusOr<ApiReply> reply) {
  // Without an index, a 404 comes from an agent that does not know the route, or from a proxy.
  if (!reply.ok() || reply->status == 200 || (reply->status == 404 && reply->index() > 0)) {
    return reply;
  }
  return Unexpected(*reply);
}

TlsSettings TlsSettingsOf(const ApiOptions& options) {
  TlsSettings tls;
  tls.ca_file = options.ca_file;
  tls.ca_path = options.ca_path;
  tls.cert_file = options.client_cert;
  // One file may have both.
  if (!tls.cert_file.empty()) {
    tls.key_file = options.client_key.empty() ? tls.cert_file : options.client_key;
  }
  return tls;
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
    ASSIGN_OR_RETURN(std::string token, ReadTextFile(token_file, kTokenOctetsMax));
    absl::StripAsciiWhitespace(&token);
    if (token.empty()) {
      std::cerr << "Warning: ignoring the empty token file " << token_file
                << "; expected a SecretID\n";
    } else {
      options.token = std::move(token);
    }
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

ApiClient::ApiClient(ApiOptions options) : options_(std::move(options)) {
  if (options_.reuses_connection) {
    session_ = std::make_shared<net::HttpSession>(TlsSettingsOf(options_));
  }
}

absl::StatusOr<ApiReply> ApiClient::Perform(const std::string& path, const QueryPairs& query,
                                            net::HttpRequest request) const {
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

  request.url = std::move(url);
  request.path_as_is = true;  // An ID may be `.` or `..`.
  request.credentials = options_.user_and_password;
  request.unix_socket = options_.unix_path;
  request.connect_timeout = kApiConnectTimeout;
  request.timeout = options_.timeout;
  request.reuses_connection = options_.reuses_connection;
  request.tls_skip_verify = !options_.verify_tls;
  request.ca_pem = options_.ca_pem;
  request.tls_server_name = options_.tls_server_name;
  request.reply_bytes_max = SIZE_MAX;  // A command may ask for the whole store.
  if (!options_.token.empty()) request.headers = {"X-Consul-Token: " + options_.token};
  ASSIGN_OR_RETURN(net::HttpReply reply,
                   session_ != nullptr
                       ? session_->Send(request, options_.is_cancelled)
                       : net::SendHttp(request, TlsSettingsOf(options_), options_.is_cancelled));
  return ApiReply{reply.code, std::move(reply.headers), std::move(reply.body)};
}

absl::StatusOr<ApiReply> ApiClient::Ask(std::string_view method, const std::string& path,
                                        const QueryPairs& query, const std::string& body) const {
  return Perform(path, query, {.method = std::string(method), .body = body});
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

absl::StatusOr<nlohmann::json> ApiClient::GetJson(const std::string& path,
                                                  const QueryPairs& query) const {
  return SendJson("GET", path, nullptr, query);
}

absl::StatusOr<nlohmann::json> ApiClient::SendJson(std::string_view method, const std::string& path,
                                                   const nlohmann::json& body,
                                                   const QueryPairs& query) const {
  const std::string text =
      body.is_null() ? "" : body.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
  ASSIGN_OR_RETURN(const ApiReply reply, Send(method, path, query, text));
  nlohmann::json value = nlohmann::json::parse(reply.body, nullptr, false);
  if (value.is_discarded()) return absl::DataLossError("/v1/" + path + " does not return JSON");
  return value;
}

absl::StatusOr<bool> ApiClient::IsAllowed(std::string_view access, std::string_view resource,
                                          std::string_view name) const {
  const nlohmann::json question = {{"Resource", resource}, {"Segment", name}, {"Access", access}};
  ASSIGN_OR_RETURN(const nlohmann::json answers,
                   SendJson("POST", "internal/acl/authorize", nlohmann::json::array({question})));
  const nlohmann::json::json_pointer allow("/0/Allow");
  return answers.contains(allow) && answers.at(allow) == true;
}

absl::StatusOr<nlohmann::json> ApiClient::GetSelf() const {
  ApiOptions local = options_;
  local.datacenter.clear();
  return ApiClient(std::move(local)).GetJson("agent/self");
}

absl::StatusOr<ApiReply> ApiClient::GetOrMissing(const std::string& path,
                                                 const QueryPairs& query) const {
  return FoundOrMissing(Ask("GET", path, query));
}

absl::StatusOr<ApiReply> ApiClient::GetOrMissing(const std::string& path, const QueryPairs& query,
                                                 std::function<bool(std::string_view)> take) const {
  return FoundOrMissing(Perform(path, query, {.on_body = std::move(take)}));
}

absl::StatusOr<ApiReply> ApiClient::GetHeader(const std::string& path,
                                              const QueryPairs& query) const {
  return FoundOrMissing(Perform(path, query, {.wants_only_header = true}));
}

absl::Status ApiClient::Put(const std::string& path, const QueryPairs& query,
                            const std::string& body) const {
  return Send("PUT", path, query, body).status();
}

absl::StatusOr<ApiReply> ApiClient::Upload(const std::string& path, const QueryPairs& query,
                                           const Blob& body) const {
  ASSIGN_OR_RETURN(ApiReply reply, Perform(path, query, {.method = "PUT", .upload = &body}));
  // A response with a body does not come from an agent.
  if (reply.status != 200 || !reply.body.empty()) return Unexpected(reply);
  return reply;
}

absl::Status ApiClient::Stream(const std::string& path, const QueryPairs& query,
                               const std::function<bool(std::string_view)>& take) const {
  ASSIGN_OR_RETURN(const ApiReply reply, Perform(path, query, {.on_body = take}));
  return reply.status == 200 ? absl::OkStatus() : Unexpected(reply);
}

}  // namespace pharos::agent
