#include "cluster/relay/http_relay.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "base/text/go_duration.h"
#include "base/text/utf8.h"
#include "cluster/paths/refusal.h"
#include "cluster/raft/peer_status.h"
#include "cluster/relay/old_servers.h"
#include "cluster/relay/relay_client.h"
#include "net/grpc/grpc_status.h"

namespace pharos::cluster {
namespace {

constexpr int kAttemptsMax = 3;
constexpr absl::Duration kIdleLinkLifetime = absl::Minutes(2);
// The client of the memory budget for requests that the agent makes by itself.
constexpr const char* kOwnRequestsClient = "agent";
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

// A request, from Send until it is answered.
struct HttpRelay::Call {
  std::shared_ptr<peer::v1::HttpRequest> request;  // Shared with the attempt in flight.
  RelayTerms terms;
  Done done;  // Null once it is answered.
  std::function<void()> cancel_attempt;
  int attempts = 0;
  MonotonicTime sent_at = MonotonicTime::Now();  // The request's `wait` counts from here.
  std::optional<MonotonicTime> held_until;
};

HttpRelay::HttpRelay(Loop& loop, const RelaySetup& setup)
    : loop_(loop),
      setup_(setup),
      paths_(setup.paths),
      old_servers_(std::make_unique<OldServers>(loop, setup.servers)),
      retry_timer_(loop.uv()),
      idle_timer_(loop.uv()) {}

HttpRelay::~HttpRelay() {
  is_stopping_ = true;
  for (const std::shared_ptr<Call>& call : std::exchange(calls_, {}))
    Finish(call, absl::UnavailableError("the agent is stopping"));
  old_servers_.reset();
  servers_.clear();
}

std::function<void()> HttpRelay::Send(peer::v1::HttpRequest request, RelayTerms terms, Done done) {
  ++setup_.requests;
  // A client agent leaves that to its server, whose list is newer.
  const bool is_unknown =
      paths_.uses_own_servers() ? !IsUtf8(request.datacenter()) : !IsKnown(request.datacenter());
  if (is_unknown || is_stopping_) {
    done(is_unknown ? UnknownDatacenter() : Stopping());
    return [] {};
  }
  setup_.bytes += request.body().size();
  const auto call = std::make_shared<Call>();
  call->request = std::make_shared<peer::v1::HttpRequest>(std::move(request));
  call->terms = std::move(terms);
  if (!paths_.uses_own_servers()) call->terms.hold = {};
  call->done = std::move(done);
  calls_.insert(call);
  Try(call, "");
  return [this, weak = std::weak_ptr<Call>(call)] {
    const std::shared_ptr<Call> alive = weak.lock();
    if (alive == nullptr || !alive->done) return;
    if (alive->cancel_attempt) alive->cancel_attempt();
    Finish(alive, absl::CancelledError("client disconnected"));
  };
}

void HttpRelay::Finish(const std::shared_ptr<Call>& call,
                       absl::StatusOr<RelayedResponse> response) {
  if (!call->done) return;
  setup_.bytes -= std::exchange(call->request, nullptr)->body().size();
  calls_.erase(call);
  std::exchange(call->done, nullptr)(std::move(response));
}

bool HttpRelay::IsKnown(const std::string& datacenter) const {
  return std::ranges::count(paths_.Datacenters(), datacenter) > 0;
}

void HttpRelay::Try(const std::shared_ptr<Call>& call, const std::string& except) {
  const std::optional<Path> path = paths_.PathTo(call->request->datacenter(), except);
  if (!path || (path->by_neighbour && call->terms.only_direct)) return OnNoPath(call);
  const MonotonicTime now = MonotonicTime::Now();
  if (++call->attempts > 1 || call->held_until)
    ShortenWait(*call->request, now - std::exchange(call->sent_at, now));
  SendTo(call, *path);
}

void HttpRelay::SendTo(const std::shared_ptr<Call>& call, const Path& path) {
  const bool is_old = old_servers_->Has(path.address);
  RelayClient::Done done = [this, weak = std::weak_ptr<Call>(call), path, is_old](
                               const grpc::Status& status, RelayedResponse response) {
    const std::shared_ptr<Call> alive = weak.lock();
    if (alive == nullptr || !alive->done) return;
    if (status.ok()) return Finish(alive, std::move(response));
    if (is_old || status.error_code() != grpc::StatusCode::UNIMPLEMENTED)
      return OnFailure(alive, path.address, status);
    old_servers_->Add(path.address);
    SendTo(alive, path);
  };
  RelayTerms terms = call->terms;
  terms.only_direct = path.by_neighbour;
  // A call that can go nowhere else, and is not held, waits for the link to connect again.
  const auto has_alternative = [&] {
    const std::string& datacenter = call->request->datacenter();
    return (call->terms.hold.for_server && datacenter == setup_.datacenter) ||
           paths_.PathTo(datacenter, path.address).has_value();
  };
  if (is_old) {
    call->cancel_attempt = old_servers_->Start(path, call->request, terms, std::move(done));
  } else if (RelayClient& client = ClientFor(path); client.outage() && has_alternative()) {
    OnFailure(call, path.address, *client.outage());
  } else {
    call->cancel_attempt = client.Start(call->request, terms, std::move(done));
  }
}

RelayClient& HttpRelay::ClientFor(const Path& path) {
  if (servers_.empty()) idle_timer_.Every(kIdleLinkLifetime / 4, [this] { CloseIdle(); });
  Server& server = servers_[{path.datacenter, path.address}];
  if (server.client == nullptr)
    server.client = std::make_unique<RelayClient>(loop_, setup_.tls, path);
  server.used = MonotonicTime::Now();
  return *server.client;
}

void HttpRelay::CloseIdle() {
  const MonotonicTime now = MonotonicTime::Now();
  for (auto& [key, server] : servers_) {
    if (server.client->has_calls()) server.used = now;
  }
  std::erase_if(servers_,
                [now](const auto& each) { return now - each.second.used >= kIdleLinkLifetime; });
  if (servers_.empty()) idle_timer_.Cancel();
}

void HttpRelay::OnNoPath(const std::shared_ptr<Call>& call) {
  const std::string& datacenter = call->request->datacenter();
  const bool is_known = IsKnown(datacenter);
  const absl::Status why = is_known ? NoPathTo(datacenter) : UnknownDatacenter();
  if (!call->terms.hold.for_server || (!is_known && paths_.IsComplete())) return Finish(call, why);
  paths_.OnPathWanted();
  HoldOrFail(call, why);
}

void HttpRelay::OnFailure(const std::shared_ptr<Call>& call, const std::string& address,
                          const grpc::Status& status) {
  const std::string& datacenter = call->request->datacenter();
  if (status.error_code() == grpc::StatusCode::UNAVAILABLE) paths_.OnFailed(datacenter, address);
  if (!MayBeSentAgain(*call->request, status)) return Finish(call, net::FromGrpc(status));
  // A blocking query may outlive several servers. Its time at one of them does not count as held.
  if (call->held_until && IsBlockingQuery(*call->request))
    call->held_until = *call->held_until + (MonotonicTime::Now() - call->sent_at);
  if (call->attempts < kAttemptsMax && paths_.PathTo(datacenter, address))
    return Try(call, address);
  // If another datacenter is down, the caller may want to fail over at once.
  if (IsRefusal(status) || (call->terms.hold.for_server && datacenter == setup_.datacenter))
    return HoldOrFail(call, net::FromGrpc(status));
  Finish(call, net::FromGrpc(status));
}

void HttpRelay::HoldOrFail(const std::shared_ptr<Call>& call, const absl::Status& why) {
  const MonotonicTime now = MonotonicTime::Now();
  if (!call->held_until) call->held_until = now + setup_.hold;
  if (now >= *call->held_until) return Finish(call, why);
  if (held_.empty()) retry_timer_.Once(kRetryHeldEvery, [this] { RetryHeld(); });
  held_.push_back(call);
}

void HttpRelay::RetryHeld() {
  for (const std::shared_ptr<Call>& call : std::exchange(held_, {})) {
    if (!call->done) continue;
    const std::optional<Path> path = paths_.PathTo(call->request->datacenter());
    if (call->terms.hold.for_leader && path && !path->has_leader) {
      HoldOrFail(call, NoLeader());
    } else {
      Try(call, "");
    }
  }
}

std::function<void()> SharedHttpRelay::Send(peer::v1::HttpRequest request, Done done, Hold hold) {
  const auto share = std::make_shared<MemoryShare>(kOwnRequestsClient);
  if (absl::Status room = share->Resize(RelayedRequestBytes(request.ByteSizeLong())); !room.ok()) {
    done(std::move(room));
    return nullptr;
  }
  // It lives until the request is answered, and only the loop uses it.
  const auto give_up = std::make_shared<std::function<void()>>();
  const auto take = [done = std::move(done), share,
                     give_up](absl::StatusOr<RelayedResponse> response) {
    response.ok() ? done(std::move(response->message)) : done(response.status());
  };
  const bool is_posted =
      loop_.Post([this, request = std::move(request), hold, take, give_up]() mutable {
        if (is_stopped_) return take(Stopping());
        if (relay_ == nullptr) relay_ = std::make_unique<HttpRelay>(loop_, setup_);
        *give_up =
            relay_->Send(std::move(request), {.hold = hold, .client = kOwnRequestsClient}, take);
      });
  if (!is_posted) take(Stopping());
  return [this, weak = std::weak_ptr(give_up)] {
    if (const auto alive = weak.lock()) loop_.Post([alive] { *alive ? (*alive)() : void(); });
  };
}

void SharedHttpRelay::Stop() {
  loop_.PostAndWait([this] {
    is_stopped_ = true;
    relay_.reset();
  });
}

}  // namespace pharos::cluster
