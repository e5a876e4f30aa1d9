#include "net/http/http_client.h"

#include <optional>
#include <string>
#include <utility>

#include "base/owned.h"
#include "net/http/http_exchange.h"
#include "net/http/url.h"
#include "net/tls/tls_client.h"

namespace pharos::net {
namespace {

constexpr int kPollMs = 100;

// nullopt if it was canceled.
std::optional<CURLcode> PerformUntil(CURLM* multi, CURL* handle,
                                     const std::function<bool()>& is_cancelled) {
  curl_multi_add_handle(multi, handle);
  int running = 0, queued = 0;
  while (curl_multi_perform(multi, &running) == CURLM_OK && running > 0 &&
         (is_cancelled == nullptr || !is_cancelled())) {
    curl_multi_poll(multi, nullptr, 0, kPollMs, nullptr);
  }
  const CURLMsg* const done = curl_multi_info_read(multi, &queued);
  const std::optional<CURLcode> code =
      done == nullptr ? std::nullopt : std::optional(done->data.result);
  curl_multi_remove_handle(multi, handle);
  return code;
}

}  // namespace

absl::StatusOr<HttpReply> SendHttp(const HttpRequest& request, const TlsSettings& tls,
                                   const std::function<bool()>& is_cancelled) {
  return HttpSession(tls).Send(request, is_cancelled);
}

struct HttpSession::State {
  explicit State(TlsSettings settings) : tls(std::move(settings)) {}

  TlsClient tls;
  const OwnedPtr<CURLM, curl_multi_cleanup> multi{NewCurlMulti()};
};

HttpSession::HttpSession(TlsSettings tls) : state_(std::make_unique<State>(std::move(tls))) {}

HttpSession::~HttpSession() = default;

absl::StatusOr<HttpReply> HttpSession::Send(const HttpRequest& request,
                                            const std::function<bool()>& is_cancelled) {
  state_->tls.ForgetChangedFiles();
  HttpExchange exchange(request, state_->tls);
  std::optional<absl::StatusOr<HttpReply>> result;
  while (!result) {
    const std::optional<CURLcode> code =
        PerformUntil(state_->multi.get(), exchange.handle(), is_cancelled);
    if (!code)
      return absl::CancelledError(DescribeFailure(request.method, request.url, "canceled"));
    result = exchange.Finish(*code);
  }
  if (result->ok() && (*result)->cut.empty()) return *std::move(result);
  const std::string reason =
      result->ok() ? (*result)->cut : std::string(result->status().message());
  return absl::UnavailableError(DescribeFailure(request.method, request.url, reason));
}

}  // namespace pharos::net
