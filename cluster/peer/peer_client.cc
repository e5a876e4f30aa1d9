#include "cluster/peer/peer_client.h"

#include <grpcpp/grpcpp.h>

#include <algorithm>
#include <condition_variable>
#include <deque>
#include <set>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "base/log/log.h"
#include "base/mutex.h"
#include "base/status_macros.h"
#include "base/times.h"
#include "cluster/peer/peer_channel.h"
#include "cluster/peer/peer_grpc.h"
#include "net/grpc/grpc_status.h"

namespace pharos::cluster {
namespace {

// Of a connection that stood, gRPC's words say enough; of one that did not, its cause comes last.
std::string WhyEnded(const grpc::Status& status) {
  const bool stood = !absl::StrContains(status.error_message(), "failed to connect");
  return stood ? absl::AsciiStrToLower(status.error_message())
               : net::LastCause(net::FromGrpc(status));
}

constexpr int kReconnectFirstMs = 50;
constexpr int kReconnectMaxMs = 1000;
constexpr int kIntroduceSeconds = 2;
constexpr int kSnapshotMinutes = 10;
// One envelope takes at most so many messages, and octets of them but for the last.
constexpr size_t kEnvelopeOctetsMax = size_t{4} << 20;

}  // namespace

// What outlives a call that is under way.
struct PeerClient::Shared {
  PeerClientOptions options;
  std::shared_ptr<grpc::ChannelCredentials> credentials;
  mutable Mutex mutex;
  std::condition_variable_any idle;
  size_t running ABSL_GUARDED_BY(mutex) = 0;
  bool stopped ABSL_GUARDED_BY(mutex) = false;
  std::string cluster_id ABSL_GUARDED_BY(mutex);
  std::set<grpc::ClientContext*> contexts ABSL_GUARDED_BY(mutex);
  Counters counters ABSL_GUARDED_BY(mutex);
  std::map<std::string, std::shared_ptr<grpc::Channel>> channels ABSL_GUARDED_BY(mutex);

  // False once it has stopped: the call must not begin.
  bool Begin(grpc::ClientContext* context) {
    const MutexLock lock(mutex);
    if (stopped) return false;
    ++running;
    contexts.insert(context);
    return true;
  }
  void End(grpc::ClientContext* context) {
    const MutexLock lock(mutex);
    contexts.erase(context);
    --running;
    idle.notify_all();
  }
};

// The stream of messages to one server; it is begun anew whenever it has ended and there is
// something to say.
class PeerClient::Pipe : public std::enable_shared_from_this<Pipe> {
 public:
  Pipe(std::shared_ptr<Shared> shared, uint64_t to, std::string address, bool is_main)
      : shared_(std::move(shared)), to_(to), address_(std::move(address)), is_main_(is_main) {
    stub_ = peer::v1::Peers::NewStub(MakePeerChannel(address_, shared_->credentials, "pipe"));
  }

  const std::string& address() const { return address_; }

  bool Queue(peer::v1::Message message) {
    const size_t octets = message.ByteSizeLong();
    Stream* begin = nullptr;
    {
      const MutexLock lock(mutex_);
      // A single larger message passes, or an entry of that size would block the log for good.
      const bool is_full =
          queued_octets_ > 0 && queued_octets_ + octets > shared_->options.queue_bytes;
      if (closed_ || is_full) return CountDropped();
      if (stream_ == nullptr) {
        begin = NewStream();
        if (begin == nullptr) return CountDropped();
      } else if (!stream_->held || stream_->over) {
        return CountDropped();  // It is about to end.
      }
      queued_octets_ += octets;
      queue_.push_back(std::move(message));
    }
    if (begin != nullptr) begin->Begin();
    return true;
  }

  void Flush() {
    MutexLock lock(mutex_);
    Stream* const stream = stream_;
    if (queue_.empty() || writing_ || !stream->held || stream->over) return;
    TakeEnvelope(stream->envelope);
    lock.Unlock();
    stream->StartWrite(&stream->envelope);
  }

  bool Reaches() {
    Stream* begin = nullptr;
    {
      const MutexLock lock(mutex_);
      if (closed_) return false;
      if (stream_ != nullptr) return stream_->sent && stream_->held && !stream_->over;
      begin = NewStream();
    }
    // Its first envelope is empty then.
    if (begin != nullptr) begin->Begin();
    return false;
  }

  void Close() {
    Stream* ending = nullptr;
    {
      const MutexLock lock(mutex_);
      closed_ = true;
      queue_.clear();
      if (stream_ != nullptr) {
        stream_->context.TryCancel();
        if (std::exchange(stream_->held, false)) ending = stream_;
      }
    }
    if (ending != nullptr) ending->RemoveHold();
  }

 private:
  struct Stream : grpc::ClientWriteReactor<peer::v1::Envelope> {
    explicit Stream(std::shared_ptr<Pipe> of) : pipe(std::move(of)) {}

    void Begin() {
      if (!pipe->shared_->Begin(&context)) {
        pipe->Ended();
        delete this;
        return;
      }
      pipe->stub_->async()->Pipe(&context, &response, this);
      // Writes begin outside of its reactions, too, and until that is over it must not end.
      AddHold();
      pipe->FirstEnvelope(envelope);
      StartWrite(&envelope);
      StartCall();
    }
    // The server sends nothing before the end, so this is the end: of a connection that is lost,
    // say, which is else not noticed before something is written to it.
    void OnReadInitialMetadataDone(bool) override {
      pipe->SetOver(*this);
      if (pipe->TakeHoldIfOver(*this)) RemoveHold();
    }
    void OnWriteDone(bool ok) override {
      if (!ok) {
        if (pipe->TakeHold(*this)) RemoveHold();
        return;
      }
      const bool first = pipe->SetSent(*this);
      if (pipe->NextEnvelope(envelope)) {
        StartWrite(&envelope);
      } else if (pipe->TakeHoldIfOver(*this)) {
        RemoveHold();
      }
      if (first && pipe->shared_->options.on_connected != nullptr) {
        pipe->shared_->options.on_connected(pipe->to_);
      }
    }
    void OnDone(const grpc::Status& status) override {
      pipe->Ended(&status);
      pipe->shared_->End(&context);
      delete this;
    }
    std::shared_ptr<Pipe> pipe;
    grpc::ClientContext context;
    peer::v1::PipeEnd response;
    peer::v1::Envelope envelope;
    // Under the pipe's mutex.
    bool sent = false;
    bool held = true;
    bool over = false;
  };

  // Null while it is too early to try again.
  Stream* NewStream() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    if (NowMs() >= retry_at_ms_) stream_ = new Stream(shared_from_this());
    return stream_;
  }

  // Whether it is the first time.
  bool SetSent(Stream& stream) {
    const MutexLock lock(mutex_);
    return !std::exchange(stream.sent, true);
  }

  // Whether the caller is the one to remove the hold.
  bool TakeHold(Stream& stream) {
    const MutexLock lock(mutex_);
    return std::exchange(stream.held, false);
  }

  void SetOver(Stream& stream) {
    const MutexLock lock(mutex_);
    stream.over = true;
  }
  // The same where the stream is over. Not while something is being written, or about to be: the
  // stream must live until that has ended, which takes the hold.
  bool TakeHoldIfOver(Stream& stream) {
    const MutexLock lock(mutex_);
    return stream.over && !writing_ && std::exchange(stream.held, false);
  }

  void FirstEnvelope(peer::v1::Envelope& envelope) {
    envelope.Clear();
    {
      const MutexLock lock(shared_->mutex);
      *envelope.mutable_from() = shared_->options.self;
      envelope.set_cluster_id(shared_->cluster_id);
      ++shared_->counters.connections;
    }
    envelope.set_to(to_);
    const MutexLock lock(mutex_);
    TakeMessages(envelope);
    writing_ = true;
  }
  // False, and nothing is being written, when there is nothing to say.
  bool NextEnvelope(peer::v1::Envelope& envelope) {
    const MutexLock lock(mutex_);
    envelope.Clear();
    if (queue_.empty()) {
      writing_ = false;
      return false;
    }
    TakeMessages(envelope);
    return true;
  }
  void TakeEnvelope(peer::v1::Envelope& envelope) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    envelope.Clear();
    TakeMessages(envelope);
    writing_ = true;
  }
  void TakeMessages(peer::v1::Envelope& envelope) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    size_t octets = 0;
    while (!queue_.empty() && octets < kEnvelopeOctetsMax) {
      const size_t of_one = queue_.front().ByteSizeLong();
      octets += of_one;
      queued_octets_ -= of_one;
      *envelope.add_messages() = std::move(queue_.front());
      queue_.pop_front();
    }
  }

  void Ended(const grpc::Status* status = nullptr) {
    bool log = false;
    {
      const MutexLock lock(mutex_);
      const bool sent = stream_->sent;
      stream_ = nullptr;
      writing_ = false;
      queue_.clear();
      queued_octets_ = 0;
      backoff_ms_ = sent ? kReconnectFirstMs : std::min(backoff_ms_ * 2, kReconnectMaxMs);
      retry_at_ms_ = NowMs() + static_cast<uint64_t>(backoff_ms_);
      log = is_main_ && !closed_ && status != nullptr &&
            std::exchange(last_error_, status->error_message()) != status->error_message();
    }
    if (log) {
      PHAROS_LOG(kWarn, "agent.server", "Connection to server at %s ended: %s", address_,
                 WhyEnded(*status));
    }
    if (is_main_ && shared_->options.on_lost != nullptr) shared_->options.on_lost(to_);
  }

  // False, as its caller returns.
  bool CountDropped() {
    const MutexLock lock(shared_->mutex);
    ++shared_->counters.dropped;
    return false;
  }

  const std::shared_ptr<Shared> shared_;
  const uint64_t to_;
  const std::string address_;
  const bool is_main_;  // Else it carries only heartbeats, whose loss concerns nobody.
  std::unique_ptr<peer::v1::Peers::Stub> stub_;
  Mutex mutex_;
  Stream* stream_ ABSL_GUARDED_BY(mutex_) = nullptr;  // Deletes itself when it is done.
  bool writing_ ABSL_GUARDED_BY(mutex_) = false;
  bool closed_ ABSL_GUARDED_BY(mutex_) = false;
  std::deque<peer::v1::Message> queue_ ABSL_GUARDED_BY(mutex_);
  size_t queued_octets_ ABSL_GUARDED_BY(mutex_) = 0;
  int backoff_ms_ ABSL_GUARDED_BY(mutex_) = kReconnectFirstMs;
  uint64_t retry_at_ms_ ABSL_GUARDED_BY(mutex_) = 0;
  std::string last_error_ ABSL_GUARDED_BY(mutex_);
};

PeerClient::PeerClient(PeerClientOptions options) : shared_(std::make_shared<Shared>()) {
  shared_->options = std::move(options);
}

absl::StatusOr<std::unique_ptr<PeerClient>> PeerClient::Make(PeerClientOptions options) {
  RETURN_IF_ERROR(CheckPeerTls(options.tls));
  ASSIGN_OR_RETURN(auto credentials, PeerChannelCredentials(options.tls));
  std::unique_ptr<PeerClient> client(new PeerClient(std::move(options)));
  client->shared_->credentials = std::move(credentials);
  return client;
}

PeerClient::~PeerClient() {
  KeepOnly({});
  const MutexLock lock(shared_->mutex);
  shared_->stopped = true;
  for (grpc::ClientContext* context : shared_->contexts) context->TryCancel();
  shared_->idle.wait(shared_->mutex, [this]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(shared_->mutex) {
    return shared_->running == 0;
  });
}

void PeerClient::SetClusterId(const std::string& cluster_id) {
  const MutexLock lock(shared_->mutex);
  shared_->cluster_id = cluster_id;
}

void PeerClient::SetSelf(const peer::v1::Server& self) {
  KeepOnly({});
  const MutexLock lock(shared_->mutex);
  shared_->options.self = self;
}

bool PeerClient::Send(uint64_t to, const std::string& address, peer::v1::Message message) {
  const bool overtakes = message.raft().overtakes();
  Pipe& pipe = PipeTo(overtakes ? heartbeat_pipes_ : pipes_, to, address);
  // Connects ahead of need, as that takes too long once a large entry fills the link.
  if (!overtakes && message.raft().has_append_entries() && pipe.Reaches()) {
    PipeTo(heartbeat_pipes_, to, address).Reaches();
  }
  const bool is_queued = pipe.Queue(std::move(message));
  if (!is_holding_) pipe.Flush();
  return is_queued;
}

void PeerClient::ReleaseMessages() {
  is_holding_ = false;
  for (const Pipes* const pipes : {&pipes_, &heartbeat_pipes_}) {
    for (const auto& [to, pipe] : *pipes) pipe->Flush();
  }
}

bool PeerClient::Reaches(uint64_t to, const std::string& address) {
  return PipeTo(pipes_, to, address).Reaches();
}

PeerClient::Pipe& PeerClient::PipeTo(Pipes& pipes, uint64_t to, const std::string& address) {
  std::shared_ptr<Pipe>& pipe = pipes[to];
  if (pipe == nullptr || pipe->address() != address) {
    if (pipe != nullptr) pipe->Close();
    pipe = std::make_shared<Pipe>(shared_, to, address, &pipes == &pipes_);
  }
  return *pipe;
}

void PeerClient::KeepOnly(const std::map<uint64_t, std::string>& members) {
  for (Pipes* const pipes : {&pipes_, &heartbeat_pipes_}) {
    std::erase_if(*pipes, [&members](const auto& entry) {
      if (members.contains(entry.first)) return false;
      entry.second->Close();
      return true;
    });
  }
}

PeerClient::Counters PeerClient::counters() const {
  const MutexLock lock(shared_->mutex);
  return shared_->counters;
}

void PeerClient::SendSnapshot(uint64_t to, const std::string& address,
                              peer::v1::InstallSnapshot info, std::shared_ptr<const Blob> data,
                              std::function<void()> done) {
  // A chunk is one write; the reactor lives until the other server has taken it all, or not.
  struct Transfer : grpc::ClientWriteReactor<peer::v1::SnapshotChunk> {
    void Next() {
      chunk.Clear();
      absl::StatusOr<std::string> bytes = data->Read(offset, kSnapshotChunkOctets);
      if (!bytes.ok()) return context.TryCancel();
      offset += bytes->size();
      chunk.set_data(*std::move(bytes));
      Write();
    }
    void Write() {
      if (offset >= data->size()) {
        StartWriteLast(&chunk, grpc::WriteOptions());
      } else {
        StartWrite(&chunk);
      }
    }
    void OnWriteDone(bool ok) override {
      if (ok && offset < data->size()) Next();
    }
    void OnDone(const grpc::Status& status) override {
      if (!status.ok()) {
        PHAROS_LOG(kWarn, "agent.server", "Sending a snapshot to the server at %s failed: %s",
                   address, WhyEnded(status));
      }
      done();
      shared->End(&context);
      delete this;
    }

    std::shared_ptr<Shared> shared;
    std::unique_ptr<peer::v1::Peers::Stub> stub;
    std::string address;
    std::shared_ptr<const Blob> data;
    size_t offset = 0;
    std::function<void()> done;
    grpc::ClientContext context;
    peer::v1::SnapshotTaken response;
    peer::v1::SnapshotChunk chunk;
  };
  auto* const transfer = new Transfer;
  transfer->shared = shared_;
  transfer->address = address;
  transfer->data = std::move(data);
  transfer->done = std::move(done);
  transfer->context.set_deadline(std::chrono::system_clock::now() +
                                 std::chrono::minutes(kSnapshotMinutes));
  if (!shared_->Begin(&transfer->context)) {
    transfer->done();
    delete transfer;
    return;
  }
  transfer->stub =
      peer::v1::Peers::NewStub(MakePeerChannel(address, shared_->credentials, "snapshot"));
  transfer->stub->async()->Snapshot(&transfer->context, &transfer->response, transfer);
  {
    const MutexLock lock(shared_->mutex);
    *transfer->chunk.mutable_from() = shared_->options.self;
    transfer->chunk.set_cluster_id(shared_->cluster_id);
  }
  transfer->chunk.set_to(to);
  *transfer->chunk.mutable_snapshot() = std::move(info);
  transfer->Write();
  transfer->StartCall();
}

void PeerClient::Introduce(const std::string& address, peer::v1::IntroduceRequest request,
                           std::function<void(absl::StatusOr<peer::v1::IntroduceResponse>)> done) {
  struct Call {
    std::unique_ptr<peer::v1::Peers::Stub> stub;
    grpc::ClientContext context;
    peer::v1::IntroduceRequest request;
    peer::v1::IntroduceResponse response;
  };
  auto call = std::make_shared<Call>();
  call->request = std::move(request);
  call->context.set_deadline(std::chrono::system_clock::now() +
                             std::chrono::seconds(kIntroduceSeconds));
  if (!shared_->Begin(&call->context)) return;
  {
    const MutexLock lock(shared_->mutex);
    // One for an address is enough, and there are few addresses.
    std::shared_ptr<grpc::Channel>& channel = shared_->channels[address];
    // Only this call carries the gossip keys. It keeps a server with another key from joining, and
    // the cluster does not lose the vote of a member that has lost its key.
    if (channel == nullptr) {
      channel = MakePeerChannel(address, shared_->credentials, "introduce", {},
                                shared_->options.tls.gossip_keys);
    }
    call->stub = peer::v1::Peers::NewStub(channel);
  }
  call->stub->async()->Introduce(
      &call->context, &call->request, &call->response,
      [shared = shared_, call, done = std::move(done)](const grpc::Status& status) {
        if (status.ok()) {
          done(std::move(call->response));
        } else {
          done(absl::UnavailableError(status.error_message()));
        }
        shared->End(&call->context);
      });
}

}  // namespace pharos::cluster
