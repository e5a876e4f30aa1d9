// HTTP requests on their way to a server that can answer them: of another datacenter, or of this
// one. This is the one place that holds them while there is no server, and sends them again.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "base/mutex.h"
#include "base/work_queue.h"
#include "cluster/follow/path_finder.h"
#include "cluster/follow/server_connections.h"
#include "cluster/peer/peer_channel.h"
#include "proto/peer.pb.h"

namespace grpc {
class Status;
}

namespace pharos::cluster {

// Blocking queries have a limit of their own, so that they cannot keep other requests out.
inline constexpr size_t kBlockingQueriesMax = 65536;
bool IsBlockingQuery(const peer::v1::HttpRequest& request);
// For one that is sent again: its client allows for only one `wait`.
void ShortenWait(peer::v1::HttpRequest& request, absl::Duration waited);
// Whether a request that failed so was not carried out, or may be carried out twice.
bool MayBeSentAgain(const peer::v1::HttpRequest& request, const grpc::Status& failure);

// What a request waits for at a client agent that has no server. One that a server has refused
// (cluster/follow/refusal.h) is sent again in any case.
struct Hold {
  bool for_server = false;
  bool for_leader = false;  // A server without one would hold the request for as long again.
};

class HttpRelay {
 public:
  static constexpr size_t kRequestsMax = 8192;  // In flight or held.

  struct Options {
    std::string datacenter;  // This agent's.
    absl::Duration hold;     // From the first failure of a request.
    uint64_t bytes_max = 0;  // Beyond it, only small bodies are accepted.
  };
  // `bytes` counts the bodies that are in flight or held. The references are borrowed.
  HttpRelay(PathFinder& paths, ServerConnections& servers, std::atomic<uint64_t>& bytes,
            Options options)
      : paths_(paths), servers_(servers), bytes_(bytes), options_(std::move(options)) {}

  // Has a request answered there, as PartCache::Http.
  using Done = std::function<void(absl::StatusOr<peer::v1::HttpResponse>)>;
  std::function<void()> Send(peer::v1::HttpRequest request, Done done, Hold hold, bool only_direct);
  // Answers all that are in flight or held, and refuses further ones.
  void Stop();

 private:
  struct Call;
  bool IsKnown(const std::string& datacenter) const;
  void Try(const std::shared_ptr<Call>& call, const std::string& except);
  void OnNoPath(const std::shared_ptr<Call>& call);
  void OnFailure(const std::shared_ptr<Call>& call, const std::string& address,
                 const grpc::Status& status);
  // Holds the call, or ends it with `why` if its time is over.
  void HoldOrFail(const std::shared_ptr<Call>& call, const absl::Status& why);
  std::vector<std::shared_ptr<Call>> TakeHeld();
  void RetryHeld();

  PathFinder& paths_;
  ServerConnections& servers_;
  std::atomic<uint64_t>& bytes_;
  const Options options_;
  PeerCalls calls_;
  std::atomic<size_t> running_{0}, waiting_{0};
  Mutex mutex_;
  std::vector<std::shared_ptr<Call>> held_ ABSL_GUARDED_BY(mutex_);
  bool is_stopped_ ABSL_GUARDED_BY(mutex_) = false;
  WorkQueue retries_;
};

}  // namespace pharos::cluster
