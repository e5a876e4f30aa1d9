#include "cluster/catalog/raft_transport.h"

#include <malloc.h>

#include <algorithm>

#include "absl/strings/str_format.h"
#include "base/check.h"
#include "base/log/log.h"
#include "base/memory/usable_memory.h"
#include "base/status_macros.h"
#include "cluster/raft/servers/cluster_id.h"

namespace pharos::cluster {

absl::Status RaftTransport::Connect() {
  PeerClientOptions client;
  client.self = node_.self();
  client.tls = options_.tls;
  client.queue_bytes = options_.queue_bytes;
  client.on_lost = [this](uint64_t id) { loop_.Post([this, id] { node_.PeerLost(id); }); };
  // Whatever comes to the loop, Settle follows it.
  client.on_connected = [this](uint64_t) { loop_.Post([] {}); };
  ASSIGN_OR_RETURN(client_, PeerClient::Make(std::move(client)));
  return absl::OkStatus();
}

void RaftTransport::Stop() {
  worker_.Stop();
  loop_.PostAndWait([] {});  // What the worker has posted uses the client.
  client_.reset();           // It waits for gRPC's threads, which post to the loop.
}

void RaftTransport::SetClusterId(const std::string& cluster_id) {
  if (client_ != nullptr) client_->SetClusterId(cluster_id);
  const MutexLock lock(mutex_);
  cluster_id_ = cluster_id;
}

void RaftTransport::OnNewSelf() {
  id_ = node_.self().raft_id();
  if (client_ != nullptr) client_->SetSelf(node_.self());
}

void RaftTransport::SetSnapshotDirectory(const std::string& directory) {
  const MutexLock lock(mutex_);
  snapshot_directory_ = directory;
}

absl::StatusOr<std::shared_ptr<Blob>> RaftTransport::MakeSnapshotBlob(uint64_t bytes) {
  std::string directory;
  {
    const MutexLock lock(mutex_);
    directory = snapshot_directory_;
  }
  // The state may take three fifths of the memory, and a growing string twice its size.
  if (directory.empty() && bytes > UsableMemoryBytes() / 8) {
    return absl::ResourceExhaustedError(absl::StrFormat(
        "this server cannot write to its disk, and has no memory for a snapshot of %d bytes",
        bytes));
  }
  return Blob::Temporary(directory);
}

std::string RaftTransport::AddressOf(uint64_t id) const {
  return client_ == nullptr ? "" : node_.servers().Find(id).value_or(peer::v1::Server()).address();
}

bool RaftTransport::Send(uint64_t to, peer::v1::Message message) {
  CHECK(loop_.IsOwner());
  const std::string address = AddressOf(to);
  return !address.empty() && client_->Send(to, address, std::move(message));
}

bool RaftTransport::Reaches(uint64_t to) {
  const std::string address = AddressOf(to);
  return !address.empty() && client_->Reaches(to, address);
}

void RaftTransport::SendTogether(absl::FunctionRef<void()> work) {
  if (client_ == nullptr) return work();
  client_->HoldMessages();
  work();
  client_->ReleaseMessages();
}

void RaftTransport::SendSnapshot(uint64_t to, peer::v1::InstallSnapshot info,
                                 const std::shared_ptr<const Blob>& image) {
  const auto verified = std::make_shared<absl::Status>();
  const auto send = [this, to, info = std::move(info), image, verified] {
    const std::string address = AddressOf(to);
    if (!verified->ok()) node_.ReplaceSnapshot();
    // In memory, it is the empty snapshot of a server that was alone.
    if (!verified->ok() && !options_.data_dir.empty()) {
      PHAROS_LOG(
          kError, "agent.raft",
          "The snapshot on this server's disk is damaged; writing a new one. Check the disk: %s",
          std::string(verified->message()));
    }
    if (!verified->ok() || address.empty()) {
      return node_.SnapshotSent(to);
    }
    PHAROS_LOG(kInfo, "agent.server", "Sending a snapshot: server=%s octets=%d",
               node_.servers().Find(to)->name(), image->size());
    client_->SendSnapshot(to, address, info, image,
                          [this, to] { loop_.Post([this, to] { node_.SnapshotSent(to); }); });
  };
  // The file may have been damaged on this server's disk.
  RunElsewhere([image, verified] { *verified = VerifyImageFile(*image); }, send);
}

void RaftTransport::RunElsewhere(std::function<void()> work, std::function<void()> done) {
  worker_.Post([this, work = std::move(work), done = std::move(done)] {
    work();
    malloc_trim(0);
    loop_.Post(done);
  });
}

absl::Status RaftTransport::OnPeer(const peer::v1::Server& from, uint64_t to,
                                   const std::string& cluster_id) {
  if (options_.alone) {
    return absl::FailedPreconditionError("this server is a standalone cluster");
  }
  if (!HasId(to)) {
    return absl::FailedPreconditionError(
        absl::StrFormat("this server has Raft ID %d, but the request is for %d", id_.load(), to));
  }
  if (from.datacenter() != options_.datacenter) {
    return absl::FailedPreconditionError(
        absl::StrFormat("this server is in datacenter \"%s\", but the peer is in \"%s\"",
                        options_.datacenter, from.datacenter()));
  }
  const std::string ours = this->cluster_id();
  absl::Status known;
  if (cluster_id.empty()) {
    known = absl::FailedPreconditionError("the calling server does not belong to a cluster");
  } else if (ours.empty()) {
    // Holds up a thread of gRPC's, but only once, and before this server takes part in Raft.
    loop_.PostAndWait([&] { known = events_.adopt_cluster(cluster_id); });
  } else if (cluster_id != ours) {
    known = absl::FailedPreconditionError(DescribeMismatch(ours, cluster_id));
  }
  if (!known.ok()) {
    PHAROS_LOG(kWarn, "agent.server", "Refused a server: server=%s address=%s: %s", from.name(),
               from.address(), std::string(known.message()));
    return known;
  }
  loop_.Post([this, from] { node_.Learn(from, true); });
  return absl::OkStatus();
}

void RaftTransport::OnMessages(uint64_t from, peer::v1::Envelope envelope) {
  constexpr size_t kQuickBytesMax = size_t{64} << 10;
  const size_t bytes = envelope.ByteSizeLong();
  if (bytes <= kQuickBytesMax && ReceiveAtOnce(from, envelope)) return;
  const MutexLock lock(mutex_);
  // As a network would: what was lost is sent again.
  if (inbox_bytes_ + bytes > options_.queue_bytes && !inbox_.empty()) {
    ++counters_.inbox_dropped;
    return;
  }
  inbox_bytes_ += bytes;
  const bool wake = inbox_.empty();
  inbox_.emplace_back(from, std::move(envelope));
  if (wake) loop_.Post([this] { ReadInbox(); });
}

bool RaftTransport::ReceiveAtOnce(uint64_t from, peer::v1::Envelope& envelope) {
  const LoopVisit visit(loop_);
  const auto is_quick = [this](const peer::v1::Message& each) { return node_.IsQuick(each); };
  if (!visit || !std::ranges::all_of(envelope.messages(), is_quick)) return false;
  SendTogether([&] {
    Receive(from, envelope);
    events_.visited();
  });
  return true;
}

void RaftTransport::Receive(uint64_t from, peer::v1::Envelope& envelope) {
  CHECK(loop_.IsOwner());
  for (peer::v1::Message& message : *envelope.mutable_messages())
    node_.Receive(from, std::move(message));
}

void RaftTransport::ReadInbox() {
  std::vector<std::pair<uint64_t, peer::v1::Envelope>> inbox;
  {
    const MutexLock lock(mutex_);
    inbox.swap(inbox_);
    inbox_bytes_ = 0;
  }
  for (auto& [from, envelope] : inbox) Receive(from, envelope);
}

void RaftTransport::OnSnapshot(uint64_t from, peer::v1::InstallSnapshot info,
                               std::shared_ptr<Blob> image,
                               std::function<void(absl::Status)> done) {
  if (const absl::Status sound = VerifyImageFile(*image); !sound.ok()) {
    PHAROS_LOG(kError, "agent.raft", "Refused a damaged snapshot. Check the leader's disk: %s",
               std::string(sound.message()));
    return done(sound);
  }
  const bool posted =
      loop_.Post([this, from, info = std::move(info), image = std::move(image), done] {
        PHAROS_LOG(kInfo, "agent.server", "Received a snapshot: index=%d octets=%d",
                   info.last_index(), image->size());
        done(node_.ReceiveSnapshot(from, info, image)
                 ? absl::OkStatus()
                 : absl::UnavailableError("the server is busy taking its own snapshot"));
      });
  if (!posted) done(absl::UnavailableError("the agent is stopping"));
}

void RaftTransport::OnIntroduce(peer::v1::IntroduceRequest request,
                                std::function<void(peer::v1::IntroduceResponse)> done) {
  if (options_.alone) return done({});
  const bool posted =
      loop_.Post([this, request = std::move(request), done] { done(events_.introduce(request)); });
  if (!posted) done({});
}

}  // namespace pharos::cluster
