#include "cluster/catalog/agent_desk.h"

#include <utility>

#include "base/mutex.h"
#include "base/text/utf8.h"
#include "cluster/parts/part_cache.h"

namespace pharos::cluster {

AgentDesk::AgentDesk(Server server)
    : server_(std::move(server)),
      stream_(server_.datacenter, server_.make_image, NowMs, server_.gossip_keys),
      parts_(server_.catalog.published(), server_.resolve_viewer),
      loop_("peer") {
  loop_.PostAndWait([this] { timer_ = std::make_unique<LoopTimer>(loop_.uv()); });
}

void AgentDesk::Stop() {
  loop_.Post([this] { timer_.reset(); });
  loop_.Stop();
  parts_.Stop();
}

void AgentDesk::OnPublished() {
  if (parts_.NeedsWake() || stream_.counters().followers > 0) Wake();
}

void AgentDesk::OnAclsChanged() {
  // A stream tells the settings only at its start, so the client agents must open new ones.
  calls_.End(OpenCalls::Kind::kCatalogStream);
  parts_.UpdateViewers();
  if (parts_.NeedsWake()) Wake();
}

void AgentDesk::Tell(peer::v1::Pulse pulse) {
  {
    const MutexLock lock(mutex_);
    if (remote_ != nullptr) {
      datacenters_.Clear();
      datacenters_.set_complete(remote_->is_complete());
      for (const std::string& name : remote_->paths().Datacenters()) {
        // Names come from gossip. One that is not UTF-8 would make the message unreadable.
        if (IsUtf8(name)) datacenters_.add_datacenters(name);
      }
    }
  }
  pulse.MergeFrom(datacenters_);
  stream_.SetPulse(pulse);
  if (stream_.counters().followers > 0) Wake();
}

void AgentDesk::Wake() {
  // However much is published before it gets its turn, it is told once.
  if (wake_posted_.exchange(true)) return;
  loop_.Post([this] {
    wake_posted_.exchange(false);  // Unlike a store, it acquires what found the flag set.
    WakeFollowers();
  });
}

void AgentDesk::WakeFollowers() {
  const std::optional<uint64_t> again_ms = stream_.Wake();
  parts_.Wake();
  if (!again_ms || timer_ == nullptr) return;
  timer_->Once(absl::Milliseconds(*again_ms), [this] { WakeFollowers(); });
}

void AgentDesk::OnClientWaits(const std::string& connection) {
  if (stream_.Hurry(connection)) Wake();
}

Subscription AgentDesk::ServeRemote(PartCache& remote) {
  const MutexLock lock(mutex_);
  remote_ = &remote;
  return Subscription([this] {
    const MutexLock ending(mutex_);
    remote_ = nullptr;
  });
}

Subscription AgentDesk::ServeHttp(HttpHandler handler) {
  const MutexLock lock(mutex_);
  http_ = std::move(handler);
  return Subscription([this] {
    // What it holds ends without the lock.
    HttpHandler ended;
    const MutexLock ending(mutex_);
    std::swap(ended, http_);
  });
}

void AgentDesk::OnRelayLink(Socket socket, const PeerTls& tls, const std::string& closed) {
  const MutexLock lock(mutex_);
  if (http_.serve)
    http_.serve({std::move(socket), tls, closed, server_.datacenter, calls_, server_.acls});
}

std::optional<std::function<void()>> AgentDesk::OnHttp(OldHttpCall call) {
  // Held until the request is handed over, so that who takes it is there.
  const MutexLock lock(mutex_);
  if (!http_.answer_old) return std::nullopt;
  return http_.answer_old(std::move(call));
}

bool AgentDesk::MayServe(const registry::Topic& topic) const {
  using registry::Freshness;
  const Freshness freshness = server_.freshness.load();
  if (freshness == Freshness::kFresh) return true;
  if (!IsStale(freshness) || !server_.is_held_up_by_disks()) return false;
  // One that expects newer data denies nothing.
  return freshness == Freshness::kStale ||
         registry::HasAnyOf(*Published<registry::Snapshot>::ReadGuard(server_.catalog.published()),
                            topic);
}

absl::StatusOr<std::unique_ptr<PartReader>> AgentDesk::OnWatch(
    const std::string& datacenter, const registry::Topic& topic,
    std::shared_ptr<PartAudience> audience, uint64_t id) {
  if (datacenter == server_.datacenter) {
    if (!MayServe(topic))
      return absl::UnavailableError("this server has not caught up with a leader");
    return parts_.Open(topic, std::move(audience), id);
  }
  const MutexLock lock(mutex_);
  if (remote_ == nullptr) return absl::NotFoundError("No path to datacenter");
  return remote_->Relay(datacenter, topic, std::move(audience), id);
}

void AgentDesk::OnClientWrite(peer::v1::WriteRequest request,
                              std::function<void(peer::v1::WriteResult)> done) {
  // Answers once all have their outcome.
  struct Collected {
    Mutex mutex;
    peer::v1::WriteResult result ABSL_GUARDED_BY(mutex);
    int missing ABSL_GUARDED_BY(mutex) = 0;
  };
  auto collected = std::make_shared<Collected>();
  const int count = request.commands_size();
  {
    const MutexLock lock(collected->mutex);
    collected->missing = count;
    for (int i = 0; i < count; ++i) collected->result.add_outcomes();
  }
  if (count == 0) return done({});
  for (int i = 0; i < count; ++i) {
    // Who says nothing of itself is nobody in particular.
    const acl::v1::Author author =
        i < request.authors_size() ? std::move(*request.mutable_authors(i)) : acl::v1::Author();
    server_.catalog.Propose(
        std::move(*request.mutable_commands(i)), author,
        [i, collected, done](const absl::StatusOr<uint64_t>& outcome) {
          peer::v1::WriteResult result;
          {
            const MutexLock lock(collected->mutex);
            auto& to = *collected->result.mutable_outcomes(i);
            to.mutable_status()->set_code(outcome.status().raw_code());
            to.mutable_status()->set_message(ToUtf8(std::string(outcome.status().message())));
            if (outcome.ok()) to.set_index(*outcome);
            if (--collected->missing > 0) return;
            result = std::move(collected->result);
          }
          done(std::move(result));
        });
  }
}

void AgentDesk::OnClientRead(bool consistent, std::function<void(peer::v1::ReadIndexResult)> done) {
  server_.read_index(consistent ? ReadMode::kConsistent : ReadMode::kDefault,
                     [done = std::move(done)](const absl::StatusOr<uint64_t>& index) {
                       peer::v1::ReadIndexResult result;
                       result.mutable_status()->set_code(index.status().raw_code());
                       result.mutable_status()->set_message(std::string(index.status().message()));
                       if (index.ok()) result.set_index(*index);
                       done(std::move(result));
                     });
}

}  // namespace pharos::cluster
