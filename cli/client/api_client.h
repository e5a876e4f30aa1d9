// The HTTP API of an agent as commands use it. Blocks.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include <nlohmann/json.hpp>
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "base/storage/blob.h"
#include "cli/client/flags.h"
#include "net/http/http_client.h"

namespace pharos::agent {

// The options that every command which asks an agent takes, behind the command's own.
std::vector<Flag> WithApiFlags(std::vector<Flag> own);

// Reads an environment variable; empty if it is not set. Tests give their own.
using ReadEnvironment = std::function<std::string(const char* name)>;
std::string ReadProcessEnvironment(const char* name);

// Where the agent is and who asks.
struct ApiOptions {
  std::string base_url = "http://127.0.0.1:8500";  // Without a final slash.
  std::string unix_path;                           // Empty: over TCP.
  std::string token, user_and_password;
  std::string ca_file, ca_path, client_cert, client_key, tls_server_name;
  std::string ca_pem;  // If set, these are the only trusted CAs, and no client certificate is sent.
  bool verify_tls = true;
  std::string datacenter;
  bool stale = false;
  absl::Duration timeout = absl::ZeroDuration();  // Of each request; 0: none.
  std::function<bool()> is_cancelled;             // Asked during a request, if set.
  // The client and its copies share one connection, so only one thread may use them.
  bool reuses_connection = false;
};

// From the options, else from PHAROS_HTTP_ADDR and the like, else from CONSUL_HTTP_ADDR and the
// like. InvalidArgument for a token file that cannot be read.
absl::StatusOr<ApiOptions> ReadApiOptions(const ParsedFlags& parsed, const ReadEnvironment& read);

struct ApiReply {
  int status = 0;
  std::map<std::string, std::string> headers;  // Names in lower case.
  std::string body;

  uint64_t index() const;  // X-Consul-Index, or 0.
  bool is_filtered() const { return headers.contains("x-consul-results-filtered-by-acls"); }
};

using QueryPairs = std::vector<std::pair<std::string, std::string>>;

class ApiClient {
 public:
  explicit ApiClient(ApiOptions options);
  const ApiOptions& options() const { return options_; }

  // `path` stands behind /v1/ and is encoded already; `query` is not. Unavailable when nobody
  // answers, in the form `Get "URL": REASON`.
  absl::StatusOr<ApiReply> Ask(std::string_view method, const std::string& path,
                               const QueryPairs& query = {}, const std::string& body = "") const;
  // The same, and any status but 200 is an error: `Unexpected response code: 500 (TEXT)`. Its code
  // is Unauthenticated for 401, PermissionDenied for 403, NotFound for 404, Aborted for 409,
  // OutOfRange for 413, ResourceExhausted for 429, Internal for 408 and from 500 on, and otherwise
  // InvalidArgument.
  absl::StatusOr<ApiReply> Get(const std::string& path, const QueryPairs& query = {}) const;
  absl::StatusOr<ApiReply> Send(std::string_view method, const std::string& path,
                                const QueryPairs& query = {}, const std::string& body = "") const;
  // As Get and Send, for a response in JSON; DataLoss if it is none. A null `body` is not sent.
  absl::StatusOr<nlohmann::json> GetJson(const std::string& path,
                                         const QueryPairs& query = {}) const;
  absl::StatusOr<nlohmann::json> SendJson(std::string_view method, const std::string& path,
                                          const nlohmann::json& body = nullptr,
                                          const QueryPairs& query = {}) const;
  // Whether the token has that access, such as "read", to the resource with this name.
  absl::StatusOr<bool> IsAllowed(std::string_view access, std::string_view resource,
                                 std::string_view name) const;
  // /v1/agent/self, also if the options select another datacenter.
  absl::StatusOr<nlohmann::json> GetSelf() const;
  // Also accepts the 404 of a missing key.
  absl::StatusOr<ApiReply> GetOrMissing(const std::string& path, const QueryPairs& query) const;
  // The same, but `take` gets the body of a 200 as it arrives, until it returns false.
  absl::StatusOr<ApiReply> GetOrMissing(const std::string& path, const QueryPairs& query,
                                        std::function<bool(std::string_view)> take) const;
  // The same without the body, which the agent sends only the start of.
  absl::StatusOr<ApiReply> GetHeader(const std::string& path, const QueryPairs& query) const;
  absl::Status Put(const std::string& path, const QueryPairs& query = {},
                   const std::string& body = "") const;
  // As Put, and reads the body while it is sent.
  absl::StatusOr<ApiReply> Upload(const std::string& path, const QueryPairs& query,
                                  const Blob& body) const;
  // Hands on what comes as it comes, until `take` returns false or the agent ends it.
  absl::Status Stream(const std::string& path, const QueryPairs& query,
                      const std::function<bool(std::string_view)>& take) const;

 private:
  absl::StatusOr<ApiReply> Perform(const std::string& path, const QueryPairs& query,
                                   net::HttpRequest request) const;

  ApiOptions options_;
  std::shared_ptr<net::HttpSession> session_;  // Null unless it reuses its connection.
};

}  // namespace pharos::agent
