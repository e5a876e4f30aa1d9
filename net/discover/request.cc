#include "net/discover/request.h"

#include <cstdlib>
#include <utility>

#include "net/http/http_client.h"

namespace pharos::net {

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

std::string Environment(const char* name, std::string_view otherwise) {
  const char* const value = std::getenv(name);
  return value != nullptr && *value != '\0' ? value : std::string(otherwise);
}

}  // namespace pharos::net
