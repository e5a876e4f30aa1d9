#include "cluster/catalog/server_link.h"

#include <grpcpp/channel.h>

#include <algorithm>
#include <vector>

#include "absl/strings/str_cat.h"
#include "base/log/fault.h"
#include "base/log/log.h"
#include "cluster/compat/log_version.h"
#include "cluster/follow/catalog_service.h"
#include "cluster/paths/refusal.h"
#include "net/grpc/grpc_status.h"

namespace pharos::cluster {
namespace {

// A server that has had no leader for longer is left for another.
constexpr absl::Duration kElectionMax = absl::Seconds(15);
constexpr absl::Duration kBalanceInterval = absl::Seconds(10);
constexpr absl::Duration kSeekPreferredInterval = absl::Seconds(30);
// Pulses show that a followed server is alive, so pings are only for the other connections.
constexpr PeerChannelOptions kLinkChannel = {.connect_timeout = kConnectBusy,
                                             .ping_after = absl::Seconds(10),
                                             .uses_callbacks = false,
                                             .probes_bandwidth = false};

}  // namespace

struct ServerLink::Stream {
  grpc::ClientContext context;
  std::unique_ptr<grpc::ClientAsyncReader<peer::v1::FollowResponse>> reader;
  peer::v1::FollowResponse response;
  grpc::Status status;
  bool is_connected = false;
};

void ServerLink::Connect() {
  if (stream_ != nullptr || is_closed_) return;
  if (const auto address = clusters_.NextServer(MonotonicTime::Now())) Open(*address);
}

// An overloaded server looks like a frozen one. So the agent tries others, but keeps the
// connection: a new handshake would only add to the load.
void ServerLink::LeaveIfSilent(MonotonicTime now) {
  if (stream_ == nullptr) return;
  std::erase_if(slow_, [](const auto& each) {
    const grpc_connectivity_state state = each.second->channel->GetState(false);
    return state != GRPC_CHANNEL_CONNECTING && state != GRPC_CHANNEL_READY;
  });
  const absl::Duration silence_max =
      slow_.contains(server_->address) ? 2 * kSilenceMax : kSilenceMax;
  if (now - heard_at_ <= (stream_->is_connected ? silence_max : kConnectNear)) return;
  PHAROS_LOG(kWarn, "agent.client", "Server not responding, trying another: address=%s",
             server_->address);
  if (!has_responded_) slow_[server_->address] = server_;
  needs_new_channel_ = true;
  calls_.CancelAll();
  Fail("no answer");
}

void ServerLink::Tick(bool has_catalog) {
  const MonotonicTime now = MonotonicTime::Now();
  LeaveIfSilent(now);
  if (is_following() && now - led_at_ > (has_catalog ? kElectionMax : kSilenceMax)) {
    PHAROS_LOG(kWarn, "agent.client", "Server has no leader, trying another: address=%s",
               server_->address);
    Fail(kKnowsNoLeader);
  }
  if (!is_following() || now - balanced_at_ <= kBalanceInterval) return;
  balanced_at_ = now;
  if (const auto better = choice_.Better(server_->address, now.millis())) {
    PHAROS_LOG(kInfo, "agent.client", "Switching servers to balance load: address=%s", *better);
    Leave();
    Open(*better);
  }
}

void ServerLink::SeekPreferred(const std::string& cluster_id) {
  const std::optional<std::string> address =
      clusters_.FindPreferred(cluster_id, MonotonicTime::Now());
  const std::optional<std::string> configured = clusters_.FindConfigured(cluster_id);
  ReportFault(
      FaultKind::kWrongCluster,
      configured && address
          ? absl::FailedPreconditionError(absl::StrCat(
                "this agent still answers from its former cluster, and is trying ", *address))
          : absl::OkStatus());
  ReportFault(FaultKind::kMovesAtNextStart,
              configured && !address ? absl::FailedPreconditionError(absl::StrCat(
                                           "retry_join leads only to that of ", *configured))
                                     : absl::OkStatus());
  if (!address || !is_following() || *address == server_->address ||
      MonotonicTime::Now() < seek_at_)
    return;
  seek_at_ = MonotonicTime::Now() + kSeekPreferredInterval;
  Leave();
  Open(*address);
}

void ServerLink::Open(const std::string& address) {
  clusters_.OnAttempt(address);
  if (const auto slow = slow_.find(address); slow != slow_.end()) {
    server_ = slow->second;
  } else if (needs_new_channel_ || server_ == nullptr || server_->address != address) {
    auto credentials = PeerChannelCredentials(tls_);
    if (!credentials.ok()) {
      PHAROS_LOG(kError, "agent.client", "Cannot follow any server: %s",
                 std::string(credentials.status().message()));
      return choice_.OnFailed(address, NowMs());
    }
    const auto channel =
        MakePeerChannel(address, *credentials, "catalog", kLinkChannel, tls_.gossip_keys);
    server_ = std::make_shared<Server>(
        Server{address, channel, peer::v1::CatalogServer::NewStub(channel)});
  }
  ++counters_.moves;
  has_responded_ = needs_new_channel_ = false;
  heard_at_ = MonotonicTime::Now();
  ++stream_number_;
  const auto stream = std::make_shared<Stream>();
  if (!calls_.Begin(&stream->context)) return;
  stream_ = stream;
  stream->context.AddMetadata(kReadsLogVersion, absl::StrCat(kLogVersion));
  void* const sent = net::CallLoop::Then([this, stream](bool ok) {
    stream->is_connected = ok;
    if (stream == stream_) heard_at_ = MonotonicTime::Now();
    Read(stream, ok);
  });
  stream->reader =
      server_->stub->AsyncFollow(&stream->context, events_.make_request(), loop_.queue(), sent);
}

// Events of a stream that was left are dropped.
void ServerLink::Read(const std::shared_ptr<Stream>& stream, bool is_open) {
  const auto on_read = [this, stream](bool ok) {
    if (ok && stream == stream_) OnResponse(stream->response);
    stream->response.Clear();
    Read(stream, ok);
  };
  if (is_open) return stream->reader->Read(&stream->response, net::CallLoop::Then(on_read));
  const auto on_end = [this, stream](bool) {
    calls_.End(&stream->context);
    if (stream == stream_) OnEnded(stream->status);
  };
  stream->reader->Finish(&stream->status, net::CallLoop::Then(on_end));
}

void ServerLink::Leave() {
  std::exchange(stream_, nullptr)->context.TryCancel();
  ++stream_number_;
  counters_.connected = 0;
  is_moving_ = false;
  events_.on_lost();
}

void ServerLink::Reopen() {
  if (stream_ == nullptr) return;
  const std::string address = server_->address;
  Leave();
  Open(address);
}

void ServerLink::Fail(std::string_view why) {
  AddUnreached(why);
  choice_.OnFailed(server_->address, NowMs());
  ++counters_.failures;
  Leave();
}

void ServerLink::Refuse(const absl::Status& why) {
  choice_.SetOutsider(server_->address, true);
  Fail(absl::StrCat("is not followed: ", why.message()));
}

void ServerLink::Close() {
  is_closed_ = true;
  if (stream_ != nullptr) Leave();
}

void ServerLink::OnResponse(const peer::v1::FollowResponse& response) {
  if (!std::exchange(has_responded_, true)) {
    PHAROS_LOG(kInfo, "agent.client", "Following the catalog of a server: address=%s",
               server_->address);
    slow_.clear();
    is_moving_ = false;
    led_at_ = MonotonicTime::Now();
    const auto& metadata = stream_->context.GetServerInitialMetadata();
    const auto text_of = [&metadata](const char* key) {
      const auto found = metadata.find(key);
      return found == metadata.end() ? "" : std::string(found->second.begin(), found->second.end());
    };
    // A missing or unknown policy is taken for the strictest.
    acls_ = {.policy = acl::ParsePolicy(text_of(kAclPolicyKey)).value_or(acl::Policy::kDeny),
             .primary_datacenter = text_of(kPrimaryDatacenterKey)};
  }
  events_.on_response(response);
}

void ServerLink::OnResponseTaken(bool is_usable) {
  heard_at_ = MonotonicTime::Now();
  counters_.connected = 1;
  if (is_usable) choice_.OnGood(server_->address);
}

std::vector<std::string> ServerLink::MembersOf(const peer::v1::Pulse& pulse) const {
  std::vector<std::string> members = {server_->address};
  for (const peer::v1::Server& server : pulse.servers()) members.push_back(server.address());
  return members;
}

ClusterChoice::NodeIds ServerLink::NodeIdsOf(const peer::v1::Pulse& pulse) {
  ClusterChoice::NodeIds ids;
  for (const peer::v1::Server& server : pulse.servers()) ids[server.address()] = server.node_id();
  return ids;
}

void ServerLink::OnPulse(const peer::v1::Pulse& pulse, bool is_led, bool is_own) {
  const std::vector<std::string> members = MembersOf(pulse);
  choice_.SetKnown(members, heard_at_.millis());
  const MonotonicTime contact = heard_at_ - absl::Milliseconds(pulse.last_contact_ms());
  if (is_own) clusters_.OnOwnServer(members, is_led ? std::optional(contact) : std::nullopt);
  if (!is_led) return AddUnreached(kKnowsNoLeader);
  led_at_ = heard_at_;
  if (!is_own) return;
  clusters_.SetOwnNodeIds(NodeIdsOf(pulse));
  unreached_.clear();
  for (const std::string& address : choice_.Addresses())
    choice_.SetOutsider(address, std::ranges::count(members, address) == 0);
}

bool ServerLink::MoveToAnother() {
  const std::string stopping = server_->address;
  const std::optional<std::string> next = choice_.Pick(NowMs(), stopping);
  if (!next) return false;
  PHAROS_LOG(kInfo, "agent.client", "Server is stopping, switching to another: from=%s to=%s",
             stopping, *next);
  const std::shared_ptr<Stream> ended = stream_;
  choice_.OnFailed(stopping, NowMs());
  Open(*next);
  is_moving_ = stream_ != ended;
  if (is_moving_) events_.on_lost();
  return is_moving_;
}

void ServerLink::OnEnded(const grpc::Status& status) {
  if (IsRefusal(status) && has_responded_ && MoveToAnother()) return;
  const absl::Status why = net::FromGrpc(status);
  // The connection was made before auto_encrypt had a certificate.
  needs_new_channel_ = absl::IsUnauthenticated(why);
  slow_.erase(server_->address);
  PHAROS_LOG(kWarn, "agent.client", "The server at %s %s: %s", server_->address,
             has_responded_ ? "stopped streaming the catalog" : "is unavailable",
             net::LastCause(why));
  Fail(net::LastCause(why));
  if (absl::IsUnavailable(why)) choice_.OnDown(server_->address, NowMs());
  Connect();
}

void ServerLink::AddUnreached(std::string_view why) {
  if (unreached_.size() < ServerChoice::kServersMax) unreached_[server_->address] = why;
}

}  // namespace pharos::cluster
