#include "bench/followers/follower.h"

#include <grpcpp/support/client_callback.h>

#include <utility>

#include "absl/strings/str_cat.h"
#include "base/times.h"
#include "cluster/catalog/server_link.h"
#include "cluster/compat/log_version.h"
#include "cluster/peer/peer_channel.h"
#include "cluster/raft/state/image_file.h"

namespace pharos::bench {
namespace {

// Enough for the first block of an image, which has its index.
constexpr size_t kImageStartBytes = 512;

}  // namespace

class Follower::Stream final : public grpc::ClientReadReactor<peer::v1::FollowResponse> {
 public:
  explicit Stream(Follower& owner) : owner_(owner) {
    request_.set_datacenter("dc1");
    request_.set_node(owner.name_);
    request_.set_cluster_id(owner.cluster_id_);
    request_.set_index(owner.index_);
    request_.set_at_least(owner.index_);
    context->AddMetadata(cluster::kReadsLogVersion, absl::StrCat(cluster::kLogVersion));
    owner.stub_->async()->Follow(context.get(), &request_, this);
    StartRead(&response_);
  }
  void OnReadDone(bool ok) override {
    if (!ok) return;
    owner_.OnResponse(response_);
    StartRead(&response_);
  }
  void OnDone(const grpc::Status& /*status*/) override {
    owner_.OnEnded();
    delete this;
  }

  const std::shared_ptr<grpc::ClientContext> context = std::make_shared<grpc::ClientContext>();

 private:
  Follower& owner_;
  peer::v1::FollowRequest request_;
  peer::v1::FollowResponse response_;
};

Follower::Follower(Fleet& fleet, std::string name)
    : fleet_(fleet), name_(std::move(name)), choice_(name_, {}, 0) {
  choice_.SetKnown(fleet.servers, NowMs());
}

void Follower::Tick(uint64_t now_ms) {
  MutexLock lock(mutex_);
  if (const auto stream = stream_) {
    const bool silent = absl::Milliseconds(now_ms) >
                        absl::Milliseconds(heard_ms_) + cluster::ServerLink::kSilenceMax;
    lock.Unlock();
    if (silent) stream->TryCancel();
    return;
  }
  // gRPC would go on reconnecting the channel, regardless of the limit.
  if (fleet_.connecting_max < fleet_.size) {
    stub_ = nullptr;
    address_.clear();
  }
  if (fleet_.connecting >= fleet_.connecting_max) return;
  const std::optional<std::string> address = choice_.Pick(now_ms);
  if (!address) return;
  connecting_ = true;
  ++fleet_.connecting;
  if (std::exchange(address_, *address) != *address) {
    stub_ = peer::v1::CatalogServer::NewStub(
        cluster::MakePeerChannel(address_, fleet_.credentials, "catalog"));
  }
  auto* const stream = new Stream(*this);
  stream_ = stream->context;
  heard_ms_ = NowMs();
  ++fleet_.streams;
  lock.Unlock();
  stream->StartCall();
}

void Follower::OnResponse(const peer::v1::FollowResponse& response) {
  const MutexLock lock(mutex_);
  heard_ms_ = NowMs();
  choice_.OnGood(address_);
  if (std::exchange(connecting_, false)) --fleet_.connecting;
  ++fleet_.messages;
  for (const peer::v1::ImagePart& part : response.image()) OnImagePart(part);
  for (const peer::v1::Change& change : response.changes()) {
    if (change.index() <= index_ || change.index() >= Fleet::kEntriesMax) continue;
    index_ = change.index();
    if (++fleet_.arrivals[index_] == fleet_.size) fleet_.complete_ms[index_] = heard_ms_;
  }
  const peer::v1::Pulse& pulse = response.pulse();
  if (in_step_ || pulse.leader().raft_id() == 0 || pulse.behind() || pulse.index() > index_) return;
  in_step_ = true;
  ++fleet_.in_step;
  AskReadIndex();
}

void Follower::OnImagePart(const peer::v1::ImagePart& part) {
  if (part.first()) image_start_.clear();
  image_start_ += part.data().substr(0, kImageStartBytes - image_start_.size());
  if (!part.last()) return;
  ++fleet_.images;
  log::v1::ImageInfo info;
  cluster::ReadImageFile(AsOctets(image_start_), [&info](std::string_view block) {
    info.ParseFromArray(block.data(), static_cast<int>(block.size()));
    return absl::CancelledError();
  }).IgnoreError();
  index_ = info.index();
  cluster_id_ = info.cluster_id();
}

void Follower::OnEnded() {
  const MutexLock lock(mutex_);
  stream_ = nullptr;
  if (std::exchange(connecting_, false)) --fleet_.connecting;
  choice_.OnFailed(address_, NowMs());
  if (std::exchange(in_step_, false)) --fleet_.in_step;
}

void Follower::AskReadIndex() {
  struct Call {
    grpc::ClientContext context;
    peer::v1::ReadIndexRequest request;
    peer::v1::ReadIndexResult result;
  };
  const auto call = std::make_shared<Call>();
  stub_->async()->ReadIndex(&call->context, &call->request, &call->result,
                            [call](const grpc::Status& /*status*/) {});
}

}  // namespace pharos::bench
