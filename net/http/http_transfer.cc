#include "net/http/http_transfer.h"

#include <utility>

#include "net/http/url.h"

namespace pharos::net {

HttpTransfer::HttpTransfer(CurlMulti& curl, HttpRequest request, TlsLoader& tls, Done done)
    : curl_(curl), tls_(tls), exchange_(std::move(request), tls.client()), done_(std::move(done)) {
  Begin();
}

void HttpTransfer::Begin() {
  if (Url(exchange_.url()).scheme() != "https") return Perform();
  waits_for_tls_files_ = true;
  loading_ = tls_.Load([this](const absl::Status& loaded) {
    waits_for_tls_files_ = false;
    if (loaded.ok()) return Perform();
    std::exchange(done_, nullptr)(loaded);
  });
}

void HttpTransfer::Perform() {
  curl_.Add(exchange_.handle(), [this](CURLcode code) {
    std::optional<absl::StatusOr<HttpReply>> result = exchange_.Finish(code);
    if (!result) return Begin();
    std::exchange(done_, nullptr)(*std::move(result));
  });
}

}  // namespace pharos::net
