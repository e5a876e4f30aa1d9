#include "net/discover/request.h"

#include <cstdint>
#include <cstdlib>
#include <thread>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/time/time.h"
#include "net/http/http_client.h"

namespace pharos::net {
namespace {

constexpr int kRetriesMax = 10;
constexpr absl::Duration kRetryPollInterval = absl::Milliseconds(100);

// Infinite if the reply does not ask for a retry.
absl::Duration RetryAfter(const HttpReply& reply) {
  const auto header = reply.headers.find("retry-after");
  uint32_t seconds = 0;
  const bool asks = (reply.code == 429 || reply.code >= 500) && header != reply.headers.end() &&
                    absl::SimpleAtoi(header->second, &seconds);
  return asks ? absl::Seconds(seconds) : absl::InfiniteDuration();
}

}  // namespace

HttpRequest ProviderRequest(std::string url) {
  return {.url = std::move(url),
          .default_scheme = "https",
          .use_proxy = true,
          .connect_timeout = absl::Seconds(5),
          .timeout = absl::Seconds(20)};
}

absl::StatusOr<HttpReply> SendRequest(HttpRequest request, const StillWanted& wanted) {
  request.loopback_only = PHAROS_LOOPBACK_ONLY != 0;
  return SendHttp(request, {}, [&wanted] { return !wanted(); });
}

absl::StatusOr<HttpReply> SendWithRetries(const HttpRequest& request, const StillWanted& wanted) {
  absl::Duration waited;
  for (int retries = 0;; ++retries) {
    absl::StatusOr<HttpReply> reply = SendRequest(request, wanted);
    if (!reply.ok() || retries == kRetriesMax) return reply;
    const absl::Duration until = waited + RetryAfter(*reply);
    if (until > request.timeout) return reply;
    for (; waited < until; waited += kRetryPollInterval) {
      if (!wanted()) return reply;
      std::this_thread::sleep_for(absl::ToChronoMilliseconds(kRetryPollInterval));
    }
  }
}

std::string Environment(const char* name, std::string_view otherwise) {
  const char* const value = std::getenv(name);
  return value != nullptr && *value != '\0' ? value : std::string(otherwise);
}

}  // namespace pharos::net
