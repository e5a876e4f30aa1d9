#include "agent/discover/request.h"

#include <cstdlib>
#include <utility>

#include "net/http_client.h"

namespace pharos::agent {

net::HttpRequest ProviderRequest(std::string url) {
  return {.url = std::move(url),
          .default_scheme = "https",
          .use_proxy = true,
          .connect_timeout = absl::Seconds(5),
          .timeout = absl::Seconds(20)};
}

absl::StatusOr<net::HttpReply> SendRequest(net::HttpRequest request, const StillWanted& wanted) {
  request.loopback_only = PHAROS_LOOPBACK_ONLY != 0;
  return net::SendHttp(request, {}, [&wanted] { return !wanted(); });
}

std::string Environment(const char* name, std::string_view otherwise) {
  const char* const value = std::getenv(name);
  return value != nullptr && *value != '\0' ? value : std::string(otherwise);
}

}  // namespace pharos::agent
