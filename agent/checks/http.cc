// HTTP checks.

#include "absl/strings/match.h"
#include "absl/strings/str_format.h"
#include "agent/checks/probe.h"
#include "base/text/text.h"
#include "net/http/http_transfer.h"
#include "net/http/url.h"

namespace pharos::agent {
namespace {

using registry::Health;

Health HealthOf(int code) {
  if (code >= 200 && code <= 299) return Health::kPassing;
  return code == 429 ? Health::kWarning : Health::kCritical;  // Too Many Requests (RFC 6585).
}

// The output of a check is shown to everyone who may read its service, and a query may hold a
// token.
std::string HideQuery(const std::string& url) {
  const size_t query = url.find('?');
  return query == std::string::npos ? url : url.substr(0, query) + "?***";
}

// RFC 9110 section 5.6.2.
bool IsToken(std::string_view text) {
  return !text.empty() && IsAlphanumericOr("!#$%&'*+-.^_`|~", text);
}

class HttpProbe : public Probe {
 public:
  HttpProbe(const ProbeContext& context, const CheckDefinition& definition, size_t octets_max)
      : context_(context),
        definition_(definition),
        method_(definition.method.empty() ? "GET" : definition.method),
        octets_max_(octets_max) {}

  ProbeResult TimedOut(absl::Duration) override {
    if (transfer_->waits_for_tls_files()) return Failure(kTlsFilesTimedOut);
    // The status is what is judged: a body that comes slowly, or never ends, changes nothing in it.
    const std::optional<net::HttpReply> reply = transfer_->ReplySoFar();
    if (reply) return Judge(*reply);
    return Failure("context deadline exceeded (Client.Timeout exceeded while awaiting headers)");
  }

 protected:
  std::optional<ProbeResult> Begin() override {
    if (!IsToken(method_))
      return Failure(absl::StrFormat("\"%s\" is not a valid HTTP method", method_));
    net::HttpRequest request{.url = definition_.http,
                             .method = method_,
                             .body = definition_.body,
                             .redirects = definition_.disable_redirects ? net::Redirects::kNone
                                                                        : net::Redirects::kFollow,
                             .tls_skip_verify = definition_.tls_skip_verify,
                             .tls_server_name = definition_.tls_server_name,
                             .reply_bytes_max = octets_max_,
                             .truncates_reply = true};
    const std::string why_not = AddHeaders(request);
    if (!why_not.empty()) return Failure(why_not);
    transfer_ = std::make_unique<net::HttpTransfer>(
        context_.curl, std::move(request), context_.tls,
        [this](const absl::StatusOr<net::HttpReply>& reply) { TakeReply(reply); });
    return std::nullopt;
  }

 private:
  // Returns why the definition's header fields cannot be sent, or nothing.
  std::string AddHeaders(net::HttpRequest& request) const {
    bool has_user_agent = false, has_accept = false;
    for (const auto& [name, values] : definition_.header) {
      if (!IsToken(name)) return absl::StrFormat("\"%s\" is not a valid header name", name);
      has_user_agent |= absl::EqualsIgnoreCase(name, "User-Agent");
      has_accept |= absl::EqualsIgnoreCase(name, "Accept");
      for (const std::string& value : values) {
        if (value.find_first_of(std::string_view("\r\n\0", 3)) != std::string::npos) {
          return absl::StrFormat("the value of header %s contains a line break", name);
        }
        // libcurl takes `Name:` as "leave it out" and `Name;` as "empty".
        request.headers.push_back(value.empty() ? absl::StrFormat("%s;", name)
                                                : absl::StrFormat("%s: %s", name, value));
      }
    }
    if (!has_user_agent) request.headers.push_back("User-Agent: " + context_.options.user_agent);
    if (!has_accept) request.headers.emplace_back("Accept: text/plain, text/*, */*");
    return {};
  }

  void TakeReply(const absl::StatusOr<net::HttpReply>& reply) {
    if (reply.ok()) return Finish(Judge(*reply));
    const char* const hint =
        absl::IsUnauthenticated(reply.status()) ? " (enable_agent_tls_for_checks)" : "";
    Finish(Failure(std::string(reply.status().message()) + hint));
  }

  ProbeResult Judge(const net::HttpReply& reply) const {
    return {HealthOf(reply.code),
            absl::StrFormat("HTTP %s %s: %s Output: %s", method_,
                            HideQuery(net::RedactUrl(definition_.http)), reply.status, reply.body)};
  }

  ProbeResult Failure(const std::string& why) const {
    return {Health::kCritical,
            net::DescribeFailure(method_, HideQuery(net::RedactUrl(definition_.http)), why)};
  }

  const ProbeContext& context_;
  const CheckDefinition& definition_;
  const std::string method_;
  const size_t octets_max_;
  std::unique_ptr<net::HttpTransfer> transfer_;
};

}  // namespace

std::unique_ptr<Probe> MakeHttpProbe(const ProbeContext& context, const CheckDefinition& definition,
                                     size_t octets_max) {
  return std::make_unique<HttpProbe>(context, definition, octets_max);
}

}  // namespace pharos::agent
