// A client agent's stream from one server at a time. It moves to another server when this one ends
// the stream, falls silent or stays without a leader, and when that balances the load. On the
// replica's thread.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "cluster/catalog/catalog_access.h"
#include "cluster/follow/servers_acls.h"
#include "cluster/paths/cluster_choice.h"
#include "cluster/paths/server_choice.h"
#include "cluster/peer/peer_channel.h"
#include "cluster/peer/peer_grpc.h"
#include "cluster/peer/peer_tls.h"
#include "net/grpc/call_loop.h"

namespace pharos::cluster {

class ServerLink {
 public:
  // A server that is silent for longer is left for another.
  static constexpr absl::Duration kSilenceMax = absl::Seconds(4);
  static constexpr std::string_view kKnowsNoLeader = "has no leader";

  struct Server {
    std::string address;
    std::shared_ptr<grpc::Channel> channel;
    std::unique_ptr<peer::v1::CatalogServer::Stub> stub;
  };
  struct Events {
    std::function<peer::v1::FollowRequest()> make_request;
    std::function<void(const peer::v1::FollowResponse&)> on_response;
    std::function<void()> on_lost;
  };

  ServerLink(net::CallLoop& loop, PeerCalls& calls, const PeerTls& tls, ReplicaCounters& counters,
             ServerChoice choice, Events events)
      : loop_(loop),
        calls_(calls),
        tls_(tls),
        counters_(counters),
        choice_(std::move(choice)),
        events_(std::move(events)) {}

  ServerChoice& choice() { return choice_; }
  ClusterChoice& clusters() { return clusters_; }
  // Opens a stream, unless there is one or all servers have just failed.
  void Connect();
  // `has_catalog`: the server has one, so an election is worth waiting for.
  void Tick(bool has_catalog);
  // Tries the cluster that ClusterChoice prefers to `cluster_id`, if there is one.
  void SeekPreferred(const std::string& cluster_id);
  // Replaces the stream, if there is one, to send a new request.
  void Reopen();
  // Ends the stream. Fail also avoids the server for a while.
  void Leave();
  void Fail(std::string_view why);
  // Fail, for a server whose catalog this agent does not accept.
  void Refuse(const absl::Status& why);
  void Close();
  // After a response, which may have taken long to apply. `is_usable` resets the server's backoff.
  void OnResponseTaken(bool is_usable);
  // After a pulse: whether the server has heard from a leader recently, and whether its
  // catalog is known to be this agent's.
  void OnPulse(const peer::v1::Pulse& pulse, bool is_led, bool is_own);
  // Of the followed server and those that it lists.
  std::vector<std::string> MembersOf(const peer::v1::Pulse& pulse) const;
  static ClusterChoice::NodeIds NodeIdsOf(const peer::v1::Pulse& pulse);

  // Once for each stream that has responded: the server's ACL settings.
  std::optional<ServersAcls> TakeAcls() { return std::exchange(acls_, std::nullopt); }

  bool is_following() const { return stream_ != nullptr && has_responded_; }
  // A stopping server has sent this agent to another, which has neither responded nor failed yet.
  bool is_moving() const { return is_moving_; }
  // The one that is followed, or was last. Calls in progress share it.
  const std::shared_ptr<Server>& server() const { return server_; }
  // Changes with each stream.
  uint64_t stream_number() const { return stream_number_; }
  // What was wrong with each server that was tried since one with a leader was followed.
  const std::map<std::string, std::string>& unreached() const { return unreached_; }

 private:
  struct Stream;

  void LeaveIfSilent(MonotonicTime now);
  void Open(const std::string& address);
  // Returns false, with the stream unchanged, if there is no other server to try.
  bool MoveToAnother();
  // The next message is read only after the last was taken, so a fast server has to wait.
  void Read(const std::shared_ptr<Stream>& stream, bool is_open);
  void OnResponse(const peer::v1::FollowResponse& response);
  void OnEnded(const grpc::Status& status);
  void AddUnreached(std::string_view why);

  net::CallLoop& loop_;
  PeerCalls& calls_;
  const PeerTls& tls_;
  ReplicaCounters& counters_;
  ServerChoice choice_;
  ClusterChoice clusters_{choice_};
  const Events events_;
  std::shared_ptr<Server> server_;
  // Servers that were left before their first response, by address. Their handshakes continue.
  std::map<std::string, std::shared_ptr<Server>> slow_;
  std::shared_ptr<Stream> stream_;  // Null: there is none.
  uint64_t stream_number_ = 0;
  std::optional<ServersAcls> acls_;
  bool has_responded_ = false, needs_new_channel_ = false, is_closed_ = false;
  bool is_moving_ = false;
  MonotonicTime heard_at_, led_at_, balanced_at_, seek_at_;
  std::map<std::string, std::string> unreached_;  // By address.
};

}  // namespace pharos::cluster
