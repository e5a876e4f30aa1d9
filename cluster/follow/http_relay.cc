#include "cluster/follow/http_relay.h"

#include <algorithm>
#include <chrono>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "base/go_duration.h"
#include "base/mutex.h"
#include "base/utf8.h"
#include "cluster/follow/catalog_service.h"
#include "cluster/follow/refusal.h"
#include "cluster/follow/server_connection.h"
#include "cluster/raft/peer_status.h"
#include "net/grpc/grpc_status.h"

namespace pharos::cluster {
namespace {

constexpr int kSeconds = 660;  // Blocking queries wait for 10 min at most.
constexpr int kAttemptsMax = 3;
// So that one snapshot does not hold up ordinary registrations.
constexpr uint64_t kSmallBodyBytes = uint64_t{16} << 10;
constexpr absl::Duration kRetryHeldEvery = absl::Milliseconds(100);

absl::Status UnknownDatacenter() { return absl::NotFoundError("No path to datacenter"); }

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

bool MayBeSentAgain(const peer::v1::HttpRequest& request, const grpc::Status& failure) {
  if (failure.error_code() != grpc::StatusCode::UNAVAILABLE) return false;
  // These two have no code: gRPC's own error, and NoPathTo of a server that relays.
  const bool is_unsent =
      absl::StrContains(failure.error_message(), "failed to connect to all addresses") ||
      absl::StartsWith(failure.error_message(), kNoServerPrefix);
  return IsRefusal(failure) || is_unsent || request.method() == "GET" ||
         request.path().starts_with("/v1/session/renew/");
}

// A request, and who has answered it or could not be reached.
struct HttpRelay::Call {
  struct Attempt {
    std::shared_ptr<ServerConnection> server;
    Path path;
    grpc::ClientContext context;
    peer::v1::HttpResponse response;
  };
  peer::v1::HttpRequest request;
  Done done;
  bool only_direct = false;
  Hold hold;
  int attempts = 0;
  MonotonicTime sent_at = MonotonicTime::Now();  // The request's `wait` counts from here.
  std::optional<MonotonicTime> held_until;
  Mutex mutex;
  bool given_up ABSL_GUARDED_BY(mutex) = false;
  std::shared_ptr<Attempt> attempt ABSL_GUARDED_BY(mutex);
};

std::function<void()> HttpRelay::Send(peer::v1::HttpRequest request, Done done, Hold hold,
                                      bool only_direct) {
  // A client agent leaves that to its server, whose list is newer.
  if (paths_.uses_own_servers() ? !IsUtf8(request.datacenter()) : !IsKnown(request.datacenter())) {
    done(UnknownDatacenter());
    return nullptr;
  }
  const uint64_t bytes = request.body().size();
  const uint64_t others = bytes_.fetch_add(bytes);
  const bool is_full = bytes > kSmallBodyBytes && others > options_.bytes_max;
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
  if (paths_.uses_own_servers()) call->hold = hold;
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

bool HttpRelay::IsKnown(const std::string& datacenter) const {
  return std::ranges::count(paths_.Datacenters(), datacenter) > 0;
}

void HttpRelay::Try(const std::shared_ptr<Call>& call, const std::string& except) {
  const std::string datacenter = call->request.datacenter();
  const std::optional<Path> path = paths_.PathTo(datacenter, except);
  auto attempt = std::make_shared<Call::Attempt>();
  const bool usable = path && !(path->by_neighbour && call->only_direct);
  if (usable) attempt->server = servers_.To(*path);
  if (attempt->server == nullptr) return OnNoPath(call);
  attempt->path = *path;
  {
    const MutexLock lock(call->mutex);
    if (call->given_up) return call->done(absl::CancelledError("client disconnected"));
    call->attempt = attempt;
  }
  if (!calls_.Begin(&attempt->context)) {
    return call->done(absl::UnavailableError("the agent is stopping"));
  }
  const MonotonicTime now = MonotonicTime::Now();
  if (++call->attempts > 1 || call->held_until)
    ShortenWait(call->request, now - std::exchange(call->sent_at, now));
  if (path->by_neighbour) attempt->context.AddMetadata(kOnlyDirect, "1");
  attempt->context.set_deadline(std::chrono::system_clock::now() + std::chrono::seconds(kSeconds));
  attempt->server->stub->async()->Http(&attempt->context, &call->request, &attempt->response,
                                       [this, call, attempt](const grpc::Status& status) {
                                         if (status.ok()) {
                                           call->done(std::move(attempt->response));
                                         } else {
                                           OnFailure(call, attempt->path.address, status);
                                         }
                                         calls_.End(&attempt->context);
                                       });
}

void HttpRelay::OnNoPath(const std::shared_ptr<Call>& call) {
  const std::string& datacenter = call->request.datacenter();
  const bool is_known = IsKnown(datacenter);
  const absl::Status why = is_known ? NoPathTo(datacenter) : UnknownDatacenter();
  if (!call->hold.for_server || (!is_known && paths_.IsComplete())) return call->done(why);
  paths_.OnPathWanted();
  HoldOrFail(call, why);
}

void HttpRelay::OnFailure(const std::shared_ptr<Call>& call, const std::string& address,
                          const grpc::Status& status) {
  const std::string& datacenter = call->request.datacenter();
  if (status.error_code() == grpc::StatusCode::UNAVAILABLE) paths_.OnFailed(datacenter, address);
  if (!MayBeSentAgain(call->request, status)) return call->done(net::FromGrpc(status));
  // A blocking query may outlive several servers. Its time at one of them does not count as held.
  if (call->held_until && IsBlockingQuery(call->request))
    call->held_until = *call->held_until + (MonotonicTime::Now() - call->sent_at);
  if (call->attempts < kAttemptsMax && paths_.PathTo(datacenter, address))
    return Try(call, address);
  // If another datacenter is down, the caller may want to fail over at once.
  if (IsRefusal(status) || (call->hold.for_server && datacenter == options_.datacenter))
    return HoldOrFail(call, net::FromGrpc(status));
  call->done(net::FromGrpc(status));
}

void HttpRelay::HoldOrFail(const std::shared_ptr<Call>& call, const absl::Status& why) {
  const MonotonicTime now = MonotonicTime::Now();
  if (!call->held_until) call->held_until = now + options_.hold;
  bool is_over = now >= *call->held_until;
  {
    const MutexLock lock(call->mutex);
    is_over = is_over || call->given_up;
  }
  MutexLock lock(mutex_);
  if (is_over || is_stopped_) {
    lock.Unlock();
    return call->done(why);
  }
  if (held_.empty()) retries_.Post([this] { RetryHeld(); }, kRetryHeldEvery);
  held_.push_back(call);
}

std::vector<std::shared_ptr<HttpRelay::Call>> HttpRelay::TakeHeld() {
  const MutexLock lock(mutex_);
  return std::exchange(held_, {});
}

void HttpRelay::RetryHeld() {
  for (const std::shared_ptr<Call>& call : TakeHeld()) {
    const std::optional<Path> path = paths_.PathTo(call->request.datacenter());
    if (call->hold.for_leader && path && !path->has_leader) {
      HoldOrFail(call, NoLeader());
    } else {
      Try(call, "");
    }
  }
}

void HttpRelay::Stop() {
  {
    const MutexLock lock(mutex_);
    is_stopped_ = true;
  }
  retries_.Stop();
  calls_.Stop();
  for (const std::shared_ptr<Call>& call : TakeHeld()) call->done(Stopping());
}

}  // namespace pharos::cluster
