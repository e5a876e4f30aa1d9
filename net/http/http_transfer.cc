#include "net/http/http_transfer.h"

#include <utility>

namespace pharos::net {

HttpTransfer::HttpTransfer(CurlMulti& curl, HttpRequest request, TlsClient& tls, Done done)
    : curl_(curl), exchange_(std::move(request), tls), done_(std::move(done)) {
  Perform();
}

void HttpTransfer::Perform() {
  curl_.Add(exchange_.handle(), [this](CURLcode code) {
    std::optional<absl::StatusOr<HttpReply>> result = exchange_.Finish(code);
    if (!result) return Perform();
    std::exchange(done_, nullptr)(*std::move(result));
  });
}

}  // namespace pharos::net
