// HTTP requests on their way to a server that can answer them: of another datacenter, or of this
// one.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "cluster/follow/path_finder.h"
#include "cluster/follow/server_connections.h"
#include "cluster/peer/peer_channel.h"
#include "proto/peer.pb.h"

namespace pharos::cluster {

// Blocking queries have a limit of their own, so that they cannot keep other requests out.
inline constexpr size_t kBlockingQueriesMax = 65536;
bool IsBlockingQuery(const peer::v1::HttpRequest& request);
// For one that is sent again: its client allows for only one `wait`.
void ShortenWait(peer::v1::HttpRequest& request, absl::Duration waited);
// Whether a request that failed so was not carried out, or may be carried out twice.
bool MayBeSentAgain(std::string_view method, std::string_view path, const absl::Status& failure);

class HttpRelay {
 public:
  static constexpr size_t kRequestsMax = 8192;  // Under way.

  // `bytes` counts the bodies under way; beyond `bytes_max`, only small ones are taken. The
  // references are borrowed.
  HttpRelay(PathFinder& paths, ServerConnections& servers, std::atomic<uint64_t>& bytes,
            uint64_t bytes_max)
      : paths_(paths), servers_(servers), bytes_(bytes), bytes_max_(bytes_max) {}

  // Has a request answered there, as PartCache::Http.
  using Done = std::function<void(absl::StatusOr<peer::v1::HttpResponse>)>;
  std::function<void()> Send(peer::v1::HttpRequest request, Done done, bool only_direct);
  // Answers all that are under way, and refuses further ones.
  void Stop() { calls_.Stop(); }

 private:
  struct Call;
  void Try(const std::shared_ptr<Call>& call, const std::string& except);

  PathFinder& paths_;
  ServerConnections& servers_;
  std::atomic<uint64_t>& bytes_;
  const uint64_t bytes_max_;
  PeerCalls calls_;
  std::atomic<size_t> running_{0}, waiting_{0};
};

}  // namespace pharos::cluster
