#include "agent/dnssec/key_exchange.h"

#include <algorithm>
#include <utility>

#include "base/log/fault.h"
#include "cluster/follow/catalog_service.h"

namespace pharos::agent {
namespace {

static_assert(std::string_view(kGrantPath).starts_with(cluster::kSecretsPath) &&
              std::string_view(kKeyCopyPath).starts_with(cluster::kSecretsPath));

constexpr absl::Duration kKeyTroubleDelay = absl::Seconds(5);

absl::StatusOr<std::string> BodyOfKeyResponse(absl::StatusOr<peer::v1::HttpResponse> response) {
  if (!response.ok()) return response.status();
  if (response->status() == 200) return std::move(*response->mutable_body());
  if (response->status() == 403) return absl::PermissionDeniedError(response->body());
  if (response->status() == 412) return absl::AlreadyExistsError(response->body());
  return absl::UnavailableError(response->body());
}

}  // namespace

std::function<void()> AskForKeys(cluster::PartCache& remote, SecretRequest request,
                                 std::function<void(absl::StatusOr<std::string>)> done) {
  peer::v1::HttpRequest message;
  message.set_datacenter(std::move(request.datacenter));
  message.set_method("POST");
  message.set_path(std::move(request.path));
  message.set_body(std::move(request.body));
  peer::v1::HttpPair& header = *message.add_headers();
  header.set_name("x-consul-token");
  header.set_value(std::move(request.token));
  return remote.Http(std::move(message),
                     [done = std::move(done)](absl::StatusOr<peer::v1::HttpResponse> response) {
                       done(BodyOfKeyResponse(std::move(response)));
                     });
}

void LastingFault::Report(const absl::Status& status, MonotonicTime now) {
  since_ = status.ok() ? MonotonicTime::InfiniteFuture() : std::min(since_, now);
  if (status.ok() || now - since_ >= kKeyTroubleDelay) {
    ReportFault(kind_, status);
  }
}

}  // namespace pharos::agent
