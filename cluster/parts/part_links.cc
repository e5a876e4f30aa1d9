#include "cluster/parts/part_links.h"

#include <set>
#include <vector>

#include "base/text/utf8.h"
#include "cluster/compat/log_version.h"
#include "cluster/paths/server_connection.h"
#include "cluster/raft/peer_status.h"
#include "net/grpc/grpc_status.h"

namespace pharos::cluster {

// One call. Its subscriptions, its posted work and the running call share it. gRPC's reactions only
// post to the loop, and the next response is read when the last one has been applied.
class PartLinks::Link
    : public grpc::ClientBidiReactor<peer::v1::PartsRequest, peer::v1::PartsResponse>,
      public std::enable_shared_from_this<Link> {
 public:
  Link(PartLinks& links, Route its_route, std::shared_ptr<ServerConnection> its_server)
      : route(std::move(its_route)), server(std::move(its_server)), links_(links) {}

  bool by_neighbor() const { return std::get<2>(route); }
  const std::string& viewer() const { return std::get<3>(route); }

  bool Start() {
    if (!links_.calls_.Begin(&context_)) return false;
    if (by_neighbor()) context_.AddMetadata(kOnlyDirect, "1");
    self_ = shared_from_this();
    server->stub->async()->WatchParts(&context_, this);
    // The loop starts reads and writes, so the call must not end before the loop knows.
    AddHold();
    StartRead(&response_);
    StartCall();
    return true;
  }
  void Add(uint64_t id) {
    ids.insert(id);
    unsent_.insert(id);
    FlushLater();
  }
  void Remove(uint64_t id) {
    ids.erase(id);
    if (unsent_.erase(id) == 0 && is_open_) removed_.push_back(id);
    FlushLater();
  }

  const Route route;
  const std::shared_ptr<ServerConnection> server;
  std::set<uint64_t> ids;

 private:
  static constexpr int kSubscriptionsPerRequest = 256;

  // So that what one task of the loop changes goes into one request.
  void FlushLater() {
    if (std::exchange(is_flush_posted_, true)) return;
    links_.loop_.Post([self = shared_from_this()] {
      self->is_flush_posted_ = false;
      self->Flush();
    });
  }
  void Flush() {
    if (ids.empty()) {
      links_.Retire(*this);
      if (is_open_) context_.TryCancel();
      return;
    }
    if (!is_open_ || is_writing_ || (unsent_.empty() && removed_.empty() && applied_ == 0)) return;
    request_.Clear();
    request_.set_log_version(kLogVersion);
    request_.set_viewer(viewer());
    request_.set_reads_query_digests(true);
    request_.set_acknowledged(std::exchange(applied_, 0));
    for (const uint64_t id : std::exchange(removed_, {})) request_.add_unsubscribe(id);
    while (!unsent_.empty() && request_.subscribe_size() < kSubscriptionsPerRequest) {
      peer::v1::PartsRequest::Subscribe& added = *request_.add_subscribe();
      added.set_id(unsent_.extract(unsent_.begin()).value());
      const auto& [datacenter, topic] = links_.subscriptions_.at(added.id()).key;
      added.set_datacenter(datacenter);
      // A DNS query may name any bytes. Catalogs have no such names, so the lookup finds nothing.
      added.set_topic(ToUtf8(topic.text()));
    }
    is_writing_ = true;
    StartWrite(&request_);
  }

  void OnWriteDone(bool ok) override {
    if (!ok) return;  // The read fails too.
    links_.loop_.Post([self = shared_from_this()] {
      self->is_writing_ = false;
      self->Flush();
    });
  }
  void OnReadDone(bool ok) override {
    const bool posted = links_.loop_.Post([self = shared_from_this(), ok] {
      if (!ok) {
        self->is_open_ = false;
        return self->RemoveHold();
      }
      for (const auto& update : self->response_.updates()) self->applied_ += update.more() ? 1 : 0;
      self->links_.OnResponse(std::exchange(self->response_, {}));
      self->StartRead(&self->response_);
      self->Flush();
    });
    if (!posted) RemoveHold();
  }
  void OnDone(const grpc::Status& status) override {
    const std::shared_ptr<Link> self = std::move(self_);
    links_.loop_.Post(
        [self, why = net::FromGrpc(status)] { self->links_.OnLinkEnded(*self, why); });
    links_.calls_.End(&context_);
  }

  PartLinks& links_;
  std::shared_ptr<Link> self_;
  grpc::ClientContext context_;
  peer::v1::PartsRequest request_;
  peer::v1::PartsResponse response_;
  std::set<uint64_t> unsent_;
  std::vector<uint64_t> removed_;
  uint32_t applied_ = 0;
  bool is_open_ = true, is_writing_ = false, is_flush_posted_ = false;
};

uint64_t PartLinks::Subscribe(const Path& path, const std::string& viewer, const Key& key) {
  const Route route{path.datacenter, path.address, path.by_neighbour, viewer};
  if (!links_.contains(route)) {
    std::shared_ptr<ServerConnection> server = servers_.To(path);
    if (server == nullptr) return 0;
    auto added = std::make_shared<Link>(*this, route, std::move(server));
    if (!added->Start()) return 0;
    links_[route] = std::move(added);
  }
  const std::shared_ptr<Link>& link = links_.at(route);
  const uint64_t id = ++last_id_;
  subscriptions_[id] = {key, link};
  link->Add(id);
  return id;
}

void PartLinks::Unsubscribe(uint64_t id) {
  const auto subscription = subscriptions_.extract(id);
  if (subscription) subscription.mapped().link->Remove(id);
}

void PartLinks::Retire(const Link& link) {
  const auto found = links_.find(link.route);
  if (found != links_.end() && found->second.get() == &link) links_.erase(found);
}

void PartLinks::OnResponse(const peer::v1::PartsResponse& response) {
  for (const auto& update : response.updates()) OnUpdate(update);
  for (const auto& end : response.ends()) {
    const absl::Status why = FromProto(end.status());
    const Lack lack = end.is_relayed() ? Lack::kDatacenter : Lack::kCall;
    OnEnded(end.id(), why, absl::IsResourceExhausted(why) ? lack : Lack::kNone);
  }
}

void PartLinks::OnUpdate(const peer::v1::PartUpdate& update) {
  const auto found = subscriptions_.find(update.id());
  // The key is copied, because the listener may unsubscribe.
  if (found != subscriptions_.end()) listener_.on_update(Key(found->second.key), update);
}

void PartLinks::OnEnded(uint64_t id, const absl::Status& why, Lack lack) {
  const auto found = subscriptions_.find(id);
  if (found == subscriptions_.end()) return;
  const Key key = found->second.key;
  Unsubscribe(id);
  listener_.on_ended(key, why, lack);
}

void PartLinks::OnLinkEnded(Link& link, const absl::Status& why) {
  Retire(link);
  for (const uint64_t id : std::set<uint64_t>(link.ids)) OnEnded(id, why);
}

}  // namespace pharos::cluster
