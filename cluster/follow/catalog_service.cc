#include "cluster/follow/catalog_service.h"

#include <grpc/grpc_security_constants.h>
#include <grpcpp/grpcpp.h>

#include <algorithm>
#include <utility>

#include "absl/strings/numbers.h"
#include "base/mutex.h"
#include "base/status_macros.h"
#include "cluster/compat/log_version.h"
#include "cluster/compat/old_agents.h"
#include "cluster/parts/part_session.h"
#include "cluster/paths/path_finder.h"
#include "cluster/paths/refusal.h"
#include "cluster/peer/peer_grpc.h"
#include "cluster/peer/relay_link.h"
#include "cluster/raft/peer_status.h"
#include "cluster/relay/http_relay.h"
#include "net/grpc/grpc_status.h"
#include "net/grpc/peer_address.h"

namespace pharos::cluster {
namespace {

// Up to this size, copying messages into one slice is cheaper than a slice for each.
constexpr size_t kCopiedBytesMax = size_t{64} << 10;

// Several serialized messages as one.
grpc::ByteBuffer Join(const std::vector<SharedOctets>& messages, bool may_copy) {
  size_t bytes = 0;
  for (const SharedOctets& octets : messages) bytes += octets->size();
  if (may_copy && bytes <= kCopiedBytesMax) {
    grpc::Slice all(bytes);
    auto* at = const_cast<uint8_t*>(all.begin());  // Nobody else has the slice yet.
    for (const SharedOctets& octets : messages) at = std::ranges::copy(AsOctets(*octets), at).out;
    return grpc::ByteBuffer(&all, 1);
  }
  std::vector<grpc::Slice> slices;
  slices.reserve(messages.size());
  for (const SharedOctets& octets : messages) {
    auto* const held = new SharedOctets(octets);
    // gRPC only reads what a slice of others points to.
    slices.emplace_back(
        const_cast<char*>((*held)->data()), (*held)->size(),
        [](void* held_by) { delete static_cast<SharedOctets*>(held_by); }, held);
  }
  return grpc::ByteBuffer(slices.data(), slices.size());
}

uint32_t LogVersionOfCaller(const grpc::CallbackServerContext& context) {
  const auto found = context.client_metadata().find(kReadsLogVersion);
  uint32_t version = 0;
  const bool said = found != context.client_metadata().end() &&
                    absl::SimpleAtoi({found->second.data(), found->second.size()}, &version);
  return said ? version : 1;
}

std::string HostOfCaller(const grpc::CallbackServerContext& context) {
  return net::PeerAddress(context.peer()).value_or(IpAddress()).ToString();
}

bool WantsOnlyDirect(const grpc::CallbackServerContext& context) {
  return context.client_metadata().contains(kOnlyDirect);
}

bool IsOverTls(const grpc::CallbackServerContext& context) {
  const auto peer = context.auth_context();
  if (peer == nullptr) return false;
  const auto types = peer->FindPropertyValues(GRPC_TRANSPORT_SECURITY_TYPE_PROPERTY_NAME);
  return !types.empty() && (types[0] == "ssl" || types[0] == "tls");
}

// Adds calls of one kind to OpenCalls.
struct Admission {
  // If the call is refused, returns false and leaves it to the caller to end it.
  template <typename Call>
  bool Admit(const std::shared_ptr<Call>& call) const {
    call->open_ = calls.Add(kind, [weak = std::weak_ptr<Call>(call), &status = refusal] {
      if (const auto alive = weak.lock()) alive->End(status);
    });
    return call->open_.has_value();
  }

  OpenCalls& calls;
  OpenCalls::Kind kind;
  const grpc::Status& refusal;
};

// A Follow call. It is written to from gRPC's threads and from those that wake it; it owns itself
// until it is done, and those who may wake it hold it weakly.
class StreamCall : public grpc::ServerWriteReactor<grpc::ByteBuffer> {
 public:
  using Request = peer::v1::FollowRequest;
  using Source = CatalogStream::Follower;

  // `begin` makes the source of a request, given what it is to call once there is something.
  template <typename Begin>
  static StreamCall* Make(const Admission& admission, grpc::ByteBuffer given, Begin begin) {
    auto call = std::make_shared<StreamCall>();
    call->self_ = call;
    if (!admission.Admit(call)) {
      call->End(admission.refusal);
      return call.get();
    }
    Request request;
    if (const grpc::Status read = grpc::SerializationTraits<Request>::Deserialize(&given, &request);
        !read.ok()) {
      call->End(read);
      return call.get();
    }
    absl::StatusOr<std::unique_ptr<Source>> source =
        begin(request, [weak = std::weak_ptr<StreamCall>(call)] {
          if (const auto alive = weak.lock()) alive->Send();
        });
    if (!source.ok()) {
      call->End(net::ToGrpc(source.status()));
      return call.get();
    }
    {
      const MutexLock lock(call->mutex_);
      call->source_ = *std::move(source);
    }
    call->Send();
    return call.get();
  }

  void OnWriteDone(bool ok) override {
    std::optional<grpc::Status> ended;
    {
      const MutexLock lock(mutex_);
      writing_ = false;
      ended = ended_;
    }
    if (ended) return Finish(*ended);
    if (ok) {
      Send();
    } else {
      End(grpc::Status::OK);
    }
  }
  void OnCancel() override { End(grpc::Status::CANCELLED); }
  void OnDone() override {
    std::unique_ptr<Source> source;
    {
      const MutexLock lock(mutex_);
      source = std::move(source_);
    }
    source.reset();
    open_.reset();
    self_.reset();
  }

 private:
  friend Admission;

  // Writes what is next unless something is being written, whose end then does.
  void Send() {
    const MutexLock lock(mutex_);
    if (ended_ || writing_ || source_ == nullptr) return;
    buffer_.Clear();
    const std::vector<SharedOctets> next = source_->Next();
    if (next.empty()) return;
    buffer_ = Join(next, true);
    writing_ = true;
    // Under the lock, so that no end comes in between.
    StartWrite(&buffer_);
  }
  void End(const grpc::Status& status) {
    {
      const MutexLock lock(mutex_);
      if (ended_) return;
      ended_ = status;
      // gRPC forbids Finish while a write is in flight.
      if (writing_) return;
    }
    Finish(status);
  }

  std::shared_ptr<StreamCall> self_;
  std::optional<Subscription> open_;
  Mutex mutex_;
  std::unique_ptr<Source> source_ ABSL_GUARDED_BY(mutex_);
  bool writing_ ABSL_GUARDED_BY(mutex_) = false;
  std::optional<grpc::Status> ended_ ABSL_GUARDED_BY(mutex_);
  grpc::ByteBuffer buffer_;  // Of the one who writes.
};

// A WatchParts call. It owns itself until it is done, and the feeds that wake it hold it weakly.
class PartsCall : public grpc::ServerBidiReactor<grpc::ByteBuffer, grpc::ByteBuffer> {
 public:
  static PartsCall* Make(const Admission& admission, OpenPart open,
                         const grpc::CallbackServerContext& context) {
    auto call = std::make_shared<PartsCall>();
    call->self_ = call;
    call->open_part_ = std::move(open);
    call->client_ = HostOfCaller(context);
    call->only_direct_ = WantsOnlyDirect(context);
    // Before it is admitted, because nothing may begin after an end.
    call->StartRead(&call->request_);
    if (!admission.Admit(call)) call->End(admission.refusal);
    return call.get();
  }

  void OnReadDone(bool ok) override {
    const absl::Status taken = ok ? Take() : absl::CancelledError();
    taken.ok() ? Continue() : End(net::ToGrpc(taken));
  }
  void OnWriteDone(bool ok) override {
    MutexLock lock(mutex_);
    is_writing_ = false;
    const std::optional<grpc::Status> ended = ended_;
    lock.Unlock();
    if (ended) return Finish(*ended);
    ok ? Continue() : End(grpc::Status::CANCELLED);
  }
  void OnCancel() override { End(grpc::Status::CANCELLED); }
  void OnDone() override {
    {
      const MutexLock lock(mutex_);
      session_.reset();
    }
    open_.reset();
    self_.reset();
  }

 private:
  friend Admission;

  absl::Status Take() {
    const MutexLock lock(mutex_);
    if (ended_) return absl::OkStatus();
    peer::v1::PartsRequest request;
    RETURN_IF_ERROR(net::FromGrpc(
        grpc::SerializationTraits<peer::v1::PartsRequest>::Deserialize(&request_, &request)));
    if (!session_) {
      RETURN_IF_ERROR(AdmitReader(client_, request.log_version()));
      const auto wake = [weak = std::weak_ptr<PartsCall>(self_)] {
        if (const auto alive = weak.lock()) alive->Continue();
      };
      session_.emplace(open_part_,
                       PartAudience::Options{
                           .viewer = request.viewer(), .only_direct = only_direct_, .wake = wake},
                       client_);
    }
    RETURN_IF_ERROR(session_->Take(request));
    is_reading_ = false;
    return absl::OkStatus();
  }
  // Starts the write and the read that are due. Under the lock, so that no end comes in between.
  void Continue() {
    const MutexLock lock(mutex_);
    if (ended_ || !session_) return;
    if (!is_writing_) {
      response_.Clear();
      if (const auto response = session_->Next(NowMs())) {
        response_ =
            Join({std::make_shared<const std::string>(response->SerializeAsString())}, false);
        is_writing_ = true;
        StartWrite(&response_);
      }
    }
    if (!session_->is_backlogged() && !std::exchange(is_reading_, true)) StartRead(&request_);
  }
  void End(const grpc::Status& status) {
    {
      const MutexLock lock(mutex_);
      if (ended_) return;
      ended_ = status;
      // gRPC forbids Finish while a write is in flight.
      if (is_writing_) return;
    }
    Finish(status);
  }

  std::shared_ptr<PartsCall> self_;
  std::optional<Subscription> open_;
  OpenPart open_part_;
  std::string client_;
  bool only_direct_ = false;
  grpc::ByteBuffer request_, response_;  // Of the read and the write in flight.
  Mutex mutex_;
  std::optional<PartSession> session_ ABSL_GUARDED_BY(mutex_);
  bool is_reading_ ABSL_GUARDED_BY(mutex_) = true;
  bool is_writing_ ABSL_GUARDED_BY(mutex_) = false;
  std::optional<grpc::Status> ended_ ABSL_GUARDED_BY(mutex_);
};

// A call with one answer, which the caller may not wait for: it then ends at once, and what is
// still to be answered has nobody to go to.
template <typename Response>
class AnswerCall : public grpc::ServerUnaryReactor {
 public:
  explicit AnswerCall(Response* response) : response_(response) {}
  static std::shared_ptr<AnswerCall> Make(Response* response) {
    auto call = std::make_shared<AnswerCall>(response);
    call->self_ = call;
    return call;
  }
  void Answer(absl::StatusOr<Response> response) {
    const grpc::Status status = net::ToGrpc(response.status());
    {
      const MutexLock lock(mutex_);
      if (std::exchange(ended_, true)) return;
      if (response.ok()) *response_ = *std::move(response);
    }
    this->Finish(status);
  }
  // Who is to know that nobody waits for the answer any more.
  void SetOnGone(std::function<void()> on_gone) {
    if (!on_gone) return;
    {
      const MutexLock lock(mutex_);
      if (!gone_) {
        if (!ended_) on_gone_ = std::move(on_gone);
        return;
      }
    }
    on_gone();
  }
  void OnCancel() override { End(grpc::Status::CANCELLED); }
  // Without an answer.
  void End(const grpc::Status& status) {
    std::function<void()> on_gone;
    {
      const MutexLock lock(mutex_);
      if (std::exchange(ended_, true)) return;
      gone_ = true;
      on_gone = std::move(on_gone_);
    }
    this->Finish(status);
    if (on_gone) on_gone();
  }
  void OnDone() override {
    open_.reset();
    self_.reset();
  }

  std::vector<std::shared_ptr<MemoryShare>> shares;  // For the messages of the call.

 private:
  friend Admission;

  std::shared_ptr<AnswerCall> self_;
  std::optional<Subscription> open_;
  Mutex mutex_;
  Response* const response_;
  std::function<void()> on_gone_ ABSL_GUARDED_BY(mutex_);
  bool gone_ ABSL_GUARDED_BY(mutex_) = false;
  bool ended_ ABSL_GUARDED_BY(mutex_) = false;
};

// gRPC would keep the request of a unary call, which is not a const object, until the answer is
// sent. In a burst, the refused requests alone would fill the memory.
template <typename Request>
Request TakeRequest(const Request* request) {
  return std::move(*const_cast<Request*>(request));
}

// The streams are written as octets that are there already, all else as messages.
using Rpc = peer::v1::CatalogServer;
using Methods = Rpc::WithRawCallbackMethod_Follow<
    Rpc::WithCallbackMethod_Write<Rpc::WithCallbackMethod_ReadIndex<
        Rpc::WithCallbackMethod_Watch<Rpc::WithCallbackMethod_Http<Rpc::Service>>>>>;

class CatalogService : public Rpc::WithRawCallbackMethod_WatchParts<Methods> {
 public:
  CatalogService(CatalogStream& stream, CatalogEvents& events, OpenCalls& calls,
                 const std::string& datacenter, std::function<ServersAcls()> acls)
      : stream_(stream),
        events_(events),
        calls_(calls),
        refusal_(Refusal(datacenter)),
        acls_(std::move(acls)) {}

  grpc::ServerWriteReactor<grpc::ByteBuffer>* Follow(grpc::CallbackServerContext* context,
                                                     const grpc::ByteBuffer* request) override {
    const ServersAcls acls = acls_();
    context->AddInitialMetadata(kAclPolicyKey, std::string(acl::PolicyWord(acls.policy)));
    context->AddInitialMetadata(kPrimaryDatacenterKey, acls.primary_datacenter);
    return StreamCall::Make(
        streams_, *request,
        [&](const peer::v1::FollowRequest& asked, std::function<void()> ready)
            -> absl::StatusOr<std::unique_ptr<CatalogStream::Follower>> {
          RETURN_IF_ERROR(AdmitReader(asked.node(), LogVersionOfCaller(*context), asked.version()));
          return stream_.Follow(asked, std::move(ready), context->peer());
        });
  }
  grpc::ServerBidiReactor<grpc::ByteBuffer, grpc::ByteBuffer>* WatchParts(
      grpc::CallbackServerContext* context) override {
    return PartsCall::Make(watches_, open_part_, *context);
  }
  grpc::ServerUnaryReactor* Watch(grpc::CallbackServerContext* context, const peer::v1::PipeEnd*,
                                  peer::v1::PipeEnd*) override {
    grpc::ServerUnaryReactor* const call = context->DefaultReactor();
    call->Finish(net::ToGrpc(AdmitReader(HostOfCaller(*context), 0)));
    return call;
  }
  // An agent calls this method if it cannot open a RelayLink.
  grpc::ServerUnaryReactor* Http(grpc::CallbackServerContext* context,
                                 const peer::v1::HttpRequest* given,
                                 peer::v1::HttpResponse* response) override {
    peer::v1::HttpRequest request = TakeRequest(given);
    constexpr size_t kGrpcCallBytes = size_t{16} << 10;
    const auto call = AnswerCall<peer::v1::HttpResponse>::Make(response);
    // Such an agent turns an error into 500, and takes a 429 for a token to mean that it is
    // invalid.
    const auto answer = [call, is_for_token = request.path() == "/v1/acl/token/self"](
                            absl::StatusOr<peer::v1::HttpResponse> result) {
      if (is_for_token || !absl::IsResourceExhausted(result.status()))
        return call->Answer(std::move(result));
      peer::v1::HttpResponse refused;
      refused.set_status(429);
      refused.set_content_type("text/plain; charset=utf-8");
      refused.set_body(std::string(result.status().message()));
      call->Answer(std::move(refused));
    };
    const std::string host = HostOfCaller(*context);
    const bool waits = IsBlockingQuery(request);
    call->shares = {std::make_shared<MemoryShare>(waits ? kBlockingQueriesClient : host),
                    std::make_shared<MemoryShare>(host)};
    absl::Status accepted =
        call->shares[0]->Resize(RelayedRequestBytes(request.ByteSizeLong()) + kGrpcCallBytes);
    if (accepted.ok()) accepted = AcceptRelayed(request, host, IsOverTls(*context), acls_);
    if (!accepted.ok()) {
      answer(accepted);
      return call.get();
    }
    std::optional<std::function<void()>> on_gone;
    if ((waits ? watches_ : requests_).Admit(call)) {
      on_gone =
          events_.OnHttp({std::move(request), WantsOnlyDirect(*context), call->shares[1], answer});
    }
    on_gone ? call->SetOnGone(*std::move(on_gone)) : call->End(refusal_);
    return call.get();
  }
  grpc::ServerUnaryReactor* Write(grpc::CallbackServerContext* context,
                                  const peer::v1::WriteRequest* given,
                                  peer::v1::WriteResult* response) override {
    peer::v1::WriteRequest request = TakeRequest(given);
    const auto call = AnswerCall<peer::v1::WriteResult>::Make(response);
    if (!requests_.Admit(call)) {
      // The agent sends a command with this outcome again.
      peer::v1::WriteResult result;
      for (int i = 0; i < request.commands_size(); ++i)
        *result.add_outcomes()->mutable_status() = ToProto(Stopping());
      call->Answer(std::move(result));
      return call.get();
    }
    events_.OnClientWrite(
        std::move(request),
        [&events = events_, call, connection = context->peer()](peer::v1::WriteResult result) {
          events.OnClientWaits(connection);
          call->Answer(std::move(result));
        });
    return call.get();
  }
  grpc::ServerUnaryReactor* ReadIndex(grpc::CallbackServerContext* context,
                                      const peer::v1::ReadIndexRequest* request,
                                      peer::v1::ReadIndexResult* response) override {
    const auto call = AnswerCall<peer::v1::ReadIndexResult>::Make(response);
    if (!requests_.Admit(call)) {
      call->End(refusal_);
      return call.get();
    }
    events_.OnClientRead(
        request->consistent(),
        [&events = events_, call, connection = context->peer()](peer::v1::ReadIndexResult result) {
          events.OnClientWaits(connection);
          call->Answer(std::move(result));
        });
    return call.get();
  }

 private:
  CatalogStream& stream_;
  CatalogEvents& events_;
  OpenCalls& calls_;
  const grpc::Status refusal_;
  const Admission streams_{calls_, OpenCalls::Kind::kCatalogStream, refusal_};
  const Admission watches_{calls_, OpenCalls::Kind::kWatch, refusal_};
  const Admission requests_{calls_, OpenCalls::Kind::kRequest, refusal_};
  const std::function<ServersAcls()> acls_;
  const OpenPart open_part_ = std::bind_front(&CatalogEvents::OnWatch, &events_);
};

}  // namespace

absl::Status AcceptRelayed(peer::v1::HttpRequest& request, const std::string& host,
                           bool is_over_tls, const std::function<ServersAcls()>& acls) {
  if (request.path().starts_with(kSecretsPath) && acls().policy != acl::Policy::kOff &&
      !is_over_tls) {
    return absl::PermissionDeniedError(
        "with ACLs, servers send private keys only over TLS; set verify_outgoing");
  }
  if (request.path() == kAclCopyPath) {
    peer::v1::HttpPair& caller = *request.add_headers();
    caller.set_name(kCallerHostHeader);
    caller.set_value(host);
  }
  return absl::OkStatus();
}

std::unique_ptr<grpc::Service> MakeCatalogService(CatalogStream& stream, CatalogEvents& events,
                                                  OpenCalls& calls, const std::string& datacenter,
                                                  std::function<ServersAcls()> acls) {
  return std::make_unique<CatalogService>(stream, events, calls, datacenter, std::move(acls));
}

}  // namespace pharos::cluster
