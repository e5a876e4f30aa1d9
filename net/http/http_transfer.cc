#include "net/http/http_transfer.h"

#include <utility>

#include "base/text/text.h"
#include "net/http/url.h"

namespace pharos::net {

HttpTransfer::HttpTransfer(CurlMulti& curl, HttpRequest request, TlsLoader& tls, Done done)
    : curl_(curl), tls_(tls), exchange_(std::move(request), tls.client()), done_(std::move(done)) {
  Begin();
}

void HttpTransfer::Begin() {
  if (Url(exchange_.url()).scheme() != "https") return Connect();
  waits_for_tls_files_ = true;
  loading_ = tls_.Load([this](const absl::Status& loaded) {
    waits_for_tls_files_ = false;
    if (loaded.ok()) return Connect();
    std::exchange(done_, nullptr)(loaded);
  });
}

void HttpTransfer::Connect() {
  const Url url(exchange_.url());
  uint16_t port = 0;
  // libcurl says what is wrong with any other URL.
  const bool is_valid =
      (url.scheme() == "http" || url.scheme() == "https") && ParseInteger(url.port(), port);
  if (!is_valid || !exchange_.is_direct()) return Perform();
  dialer_.emplace(curl_.loop(), [this](absl::StatusOr<Socket> socket) {
    if (!socket.ok()) return std::exchange(done_, nullptr)(socket.status());
    exchange_.UseConnection(*std::move(socket));
    Perform();
  });
  dialer_->Start(url.host_to_resolve(), port);
}

void HttpTransfer::Perform() {
  curl_.Add(exchange_.handle(), [this](CURLcode code) {
    std::optional<absl::StatusOr<HttpReply>> result = exchange_.Finish(code);
    if (!result) return Begin();
    std::exchange(done_, nullptr)(*std::move(result));
  });
}

}  // namespace pharos::net
