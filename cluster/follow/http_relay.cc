#include "cluster/follow/http_relay.h"

#include <algorithm>
#include <chrono>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "base/go_duration.h"
#include "base/mutex.h"
#include "cluster/follow/catalog_service.h"
#include "cluster/follow/server_connection.h"
#include "net/grpc/grpc_status.h"

namespace pharos::cluster {
namespace {

constexpr int kSeconds = 660;  // Blocking queries wait for 10 min at most.
constexpr int kAttemptsMax = 3;
// So that one snapshot does not hold up ordinary registrations.
constexpr uint64_t kSmallBodyBytes = uint64_t{16} << 10;

}  // namespace

bool IsBlockingQuery(const peer::v1::HttpRequest& request) {
  return request.method() == "GET" &&
         std::ranges::count(request.parameters(), "index", &peer::v1::HttpPair::name) > 0;
}

void ShortenWait(peer::v1::HttpRequest& request, absl::Duration waited) {
  for (peer::v1::HttpPair& parameter : *request.mutable_parameters()) {
    if (parameter.name() != "wait") continue;
    const absl::Duration wait = ParseGoDuration(parameter.value()).value_or(absl::ZeroDuration());
    // 0 stands for the default.
    if (wait <= absl::ZeroDuration()) continue;
    parameter.set_value(FormatGoDuration(std::max(wait - waited, absl::Milliseconds(1))));
  }
}

bool MayBeSentAgain(std::string_view method, std::string_view path, const absl::Status& failure) {
  if (!absl::IsUnavailable(failure)) return false;
  const bool is_unsent =
      absl::StrContains(failure.message(), "failed to connect to all addresses") ||
      absl::StartsWith(failure.message(), "no server in datacenter");  // NoPathTo
  return is_unsent || method == "GET" || path.starts_with("/v1/session/renew/");
}

// A request, and who has answered it or could not be reached.
struct HttpRelay::Call {
  struct Attempt {
    std::shared_ptr<ServerConnection> server;
    Path path;
    std::chrono::steady_clock::time_point sent = std::chrono::steady_clock::now();
    grpc::ClientContext context;
    peer::v1::HttpResponse response;
  };
  peer::v1::HttpRequest request;
  Done done;
  bool only_direct = false;
  int attempts = 0;
  Mutex mutex;
  bool given_up ABSL_GUARDED_BY(mutex) = false;
  std::shared_ptr<Attempt> attempt ABSL_GUARDED_BY(mutex);
};

std::function<void()> HttpRelay::Send(peer::v1::HttpRequest request, Done done, bool only_direct) {
  const std::vector<std::string> all = paths_.Datacenters();
  if (std::find(all.begin(), all.end(), request.datacenter()) == all.end()) {
    done(absl::NotFoundError("No path to datacenter"));
    return nullptr;
  }
  const uint64_t bytes = request.body().size();
  const uint64_t others = bytes_.fetch_add(bytes);
  const bool is_full = bytes > kSmallBodyBytes && others > bytes_max_;
  const bool waits = IsBlockingQuery(request);
  auto& running = waits ? waiting_ : running_;
  if (running.fetch_add(1) >= (waits ? kBlockingQueriesMax : kRequestsMax) || is_full) {
    running.fetch_sub(1);
    bytes_.fetch_sub(bytes);
    done(absl::ResourceExhaustedError(
        "too many requests to other datacenters are in flight; try again"));
    return nullptr;
  }
  auto call = std::make_shared<Call>();
  call->only_direct = only_direct;
  call->request = std::move(request);
  call->done = [this, bytes, &running,
                done = std::move(done)](absl::StatusOr<peer::v1::HttpResponse> response) {
    bytes_.fetch_sub(bytes);
    running.fetch_sub(1);
    done(std::move(response));
  };
  Try(call, "");
  return [weak = std::weak_ptr<Call>(call)] {
    const auto alive = weak.lock();
    if (alive == nullptr) return;
    const MutexLock lock(alive->mutex);
    alive->given_up = true;
    if (alive->attempt != nullptr) alive->attempt->context.TryCancel();
  };
}

void HttpRelay::Try(const std::shared_ptr<Call>& call, const std::string& except) {
  const std::string datacenter = call->request.datacenter();
  const std::optional<Path> path = paths_.PathTo(datacenter, except);
  auto attempt = std::make_shared<Call::Attempt>();
  const bool usable = path && !(path->by_neighbour && call->only_direct);
  if (usable) attempt->server = servers_.To(*path);
  if (attempt->server == nullptr) return call->done(NoPathTo(datacenter));
  attempt->path = *path;
  {
    const MutexLock lock(call->mutex);
    if (call->given_up) return call->done(absl::CancelledError("client disconnected"));
    call->attempt = attempt;
  }
  if (!calls_.Begin(&attempt->context)) {
    return call->done(absl::UnavailableError("the agent is stopping"));
  }
  ++call->attempts;
  if (path->by_neighbour) attempt->context.AddMetadata(kOnlyDirect, "1");
  attempt->context.set_deadline(std::chrono::system_clock::now() + std::chrono::seconds(kSeconds));
  attempt->server->stub->async()->Http(
      &attempt->context, &call->request, &attempt->response,
      [this, call, attempt, datacenter](const grpc::Status& status) {
        const std::string& address = attempt->path.address;
        const bool unavailable = status.error_code() == grpc::StatusCode::UNAVAILABLE;
        if (unavailable) paths_.OnFailed(datacenter, address);
        const bool again = unavailable &&
                           MayBeSentAgain(call->request.method(), call->request.path(),
                                          absl::UnavailableError(status.error_message())) &&
                           call->attempts < kAttemptsMax && paths_.PathTo(datacenter, address);
        if (again) {
          ShortenWait(call->request,
                      absl::FromChrono(std::chrono::steady_clock::now() - attempt->sent));
          Try(call, address);
        } else if (status.ok()) {
          call->done(std::move(attempt->response));
        } else {
          call->done(net::FromGrpc(status));
        }
        calls_.End(&attempt->context);
      });
}

}  // namespace pharos::cluster
