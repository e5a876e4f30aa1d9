// HTTP requests on their way to a server that can answer them: of another datacenter, or of this
// one. This is the one place that holds them while there is no server, and sends them again.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/status/statusor.h"
#include "base/memory/memory_budget.h"
#include "base/threads/loop.h"
#include "base/times.h"
#include "cluster/paths/path_finder.h"
#include "cluster/paths/server_connections.h"
#include "cluster/peer/peer_tls.h"
#include "proto/peer.pb.h"

namespace grpc {
class Status;
}

namespace pharos::cluster {

class OldServers;
class RelayClient;

bool IsBlockingQuery(const peer::v1::HttpRequest& request);
// For one that is sent again: its client allows for only one `wait`.
void ShortenWait(peer::v1::HttpRequest& request, absl::Duration waited);
// Whether a request that failed so was not carried out, or may be carried out twice.
bool MayBeSentAgain(const peer::v1::HttpRequest& request, const grpc::Status& failure);

// What a request waits for at a client agent that has no server. One that a server has refused
// (cluster/paths/refusal.h) is sent again in any case.
struct Hold {
  bool for_server = false;
  bool for_leader = false;  // A server without one would hold the request for as long again.
};

struct RelayTerms {
  Hold hold = {};
  bool only_direct = false;  // Not by way of another server of this datacenter.
  bool streams = false;      // A large body may be a RelayedResponse::stream.
  std::string client = {};   // Whose share of the memory budget the response uses.
};

// A body that arrives no faster than it is read. It is used like http::BodyStream.
class RelayedBody {
 public:
  using Piece = absl::StatusOr<std::string>;
  virtual ~RelayedBody() = default;
  virtual void Next(std::function<void(Piece)> done) = 0;
};

struct RelayedResponse {
  peer::v1::HttpResponse message;
  std::shared_ptr<MemoryShare> share = nullptr;   // For a large body in `message`.
  std::shared_ptr<RelayedBody> stream = nullptr;  // Instead of that body.
};

// What the relays of an agent have in common. The references outlive them.
struct RelaySetup {
  PathFinder& paths;
  ServerConnections& servers;
  PeerTls tls;
  std::string datacenter;  // This agent's.
  absl::Duration hold;     // From the first failure of a request.
  // Counters: all requests, and the size of the bodies that are in flight or held.
  std::atomic<uint64_t>&requests, &bytes;
};

// Each loop that relays requests has its own, with its own connections. On that loop's thread.
class HttpRelay {
 public:
  // `setup` is borrowed.
  HttpRelay(Loop& loop, const RelaySetup& setup);
  // Answers all requests that are in flight or held.
  ~HttpRelay();
  HttpRelay(const HttpRelay&) = delete;
  HttpRelay& operator=(const HttpRelay&) = delete;

  // NotFound: the datacenter is unknown. ResourceExhausted: a hop has no memory for the request.
  using Done = std::function<void(absl::StatusOr<RelayedResponse>)>;
  // Calls `done` once, possibly at once, and never sends the request again afterwards. The caller
  // holds a share for the request until then. The result gives the request up, at any time.
  std::function<void()> Send(peer::v1::HttpRequest request, RelayTerms terms, Done done);

 private:
  struct Call;
  struct Server {
    std::unique_ptr<RelayClient> client;
    MonotonicTime used;
  };

  bool IsKnown(const std::string& datacenter) const;
  void Try(const std::shared_ptr<Call>& call, const std::string& except);
  void SendTo(const std::shared_ptr<Call>& call, const Path& path);
  RelayClient& ClientFor(const Path& path);
  void CloseIdle();
  void OnNoPath(const std::shared_ptr<Call>& call);
  void OnFailure(const std::shared_ptr<Call>& call, const std::string& address,
                 const grpc::Status& status);
  // Holds the call, or ends it with `why` if its time is over.
  void HoldOrFail(const std::shared_ptr<Call>& call, const absl::Status& why);
  void RetryHeld();
  void Finish(const std::shared_ptr<Call>& call, absl::StatusOr<RelayedResponse> response);

  Loop& loop_;
  const RelaySetup& setup_;
  PathFinder& paths_;
  // By datacenter and address: a connection is verified for one datacenter.
  std::map<std::pair<std::string, std::string>, Server> servers_;
  std::unique_ptr<OldServers> old_servers_;
  absl::flat_hash_set<std::shared_ptr<Call>> calls_;
  std::vector<std::shared_ptr<Call>> held_;
  LoopTimer retry_timer_, idle_timer_;
  bool is_stopping_ = false;
};

// An HttpRelay for the agent's own requests, which come from any thread and need whole responses.
class SharedHttpRelay {
 public:
  // The loop need not run yet.
  SharedHttpRelay(Loop& loop, RelaySetup setup) : loop_(loop), setup_(std::move(setup)) {}

  const RelaySetup& setup() const { return setup_; }
  // As HttpRelay::Send. `done` is called on any thread.
  using Done = std::function<void(absl::StatusOr<peer::v1::HttpResponse>)>;
  std::function<void()> Send(peer::v1::HttpRequest request, Done done, Hold hold);
  // Answers all that are in flight or held, and refuses further ones. Before the loop stops.
  void Stop();

 private:
  Loop& loop_;
  const RelaySetup setup_;
  // Of the loop.
  std::unique_ptr<HttpRelay> relay_;
  bool is_stopped_ = false;
};

}  // namespace pharos::cluster
