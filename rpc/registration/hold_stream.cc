#include "rpc/registration/hold_stream.h"

#include <grpcpp/server_context.h>
#include <uv.h>

#include <utility>

#include "base/status_macros.h"
#include "net/grpc/peer_address.h"
#include "registry/records/records.h"
#include "rpc/calls/response_builder.h"
#include "rpc/calls/token_verifier.h"
#include "rpc/requests/errors.h"
#include "rpc/requests/validate.h"

namespace pharos::rpc {

using discovery::v1::HoldRequest;

HoldStream* HoldStream::Start(const Context& context, const ::grpc::CallbackServerContext& call) {
  const auto stream = std::make_shared<HoldStream>(context, TokenOf(call), call.peer());
  stream->self_ = stream;
  stream->Post([](HoldStream& self) {
    self.context_.streams.Add(&self);
    if (self.context_.stopping) self.Stop();
  });
  if (const absl::Status allowed = CheckWrite(context.guard, call); !allowed.ok()) {
    stream->Post([allowed](HoldStream& self) { self.End(allowed); });
  } else {
    context.memory.Wait(
        stream->client_, kCallBytes, kCallBytes,
        [weak = stream->weak_from_this()](const absl::StatusOr<SharedShare>& share) {
          if (const auto self = weak.lock())
            self->Post([share](HoldStream& admitted) { admitted.OnAdmitted(share); });
        });
  }
  return stream.get();
}

HoldStream::HoldStream(const Context& context, std::string token, std::string peer)
    : context_(context),
      token_(std::move(token)),
      peer_(std::move(peer)),
      client_(ClientOf(peer_)),
      count_(context.counters.hold_streams) {}

// Steps come in the order posted, and none after the loop has ended.
template <typename Step>
void HoldStream::Post(Step step) {
  LoopMailbox::Post(context_.mailbox,
                    [self = shared_from_this(), step = std::move(step)] { step(*self); });
}

void HoldStream::OnReadDone(bool ok) {
  Post([ok](HoldStream& self) {
    // Without a release the holder may be dead: the lease's grace decides.
    if (ok) return self.Receive();
    self.End(absl::OkStatus());
  });
}

void HoldStream::OnWriteDone(bool ok) {
  Post([ok](HoldStream& self) {
    const Writing written = std::exchange(self.writing_, Writing::kNothing);
    if (self.finished_) return self.Finish(self.end_);
    if (!ok) return self.End(absl::CancelledError("lease holder disconnected"));
    if (written == Writing::kResponse) {
      if (self.released_) return self.End(absl::OkStatus());
      self.StartRead(&self.read_);
    }
    self.WriteNext();
  });
}

void HoldStream::OnCancel() {
  Post([](HoldStream& self) { self.End(absl::CancelledError("lease holder disconnected")); });
}

void HoldStream::OnDone() {
  // Dropped by the loop, so that no step of this stream runs while it is destroyed; once the loop
  // has ended, here.
  std::shared_ptr<HoldStream> self = std::move(self_);
  LoopMailbox::Post(context_.mailbox,
                    [self = std::move(self)] { self->context_.streams.Remove(self.get()); });
}

void HoldStream::OnAdmitted(const absl::StatusOr<SharedShare>& share) {
  if (finished_) return;
  if (!share.ok()) {
    ++context_.counters.refused_streams;
    return End(share.status());
  }
  share_ = *share;
  StartRead(&read_);
}

void HoldStream::Receive() {
  if (finished_) return;
  taken_ns_ = uv_hrtime();
  context_.memory.Receive<HoldRequest>(
      client_, read_, session_ ? CallMemory::Arrival::kChange : CallMemory::Arrival::kMessage,
      [weak = weak_from_this()](const absl::StatusOr<std::shared_ptr<HoldRequest>>& request) {
        if (const auto self = weak.lock()) self->OnReceived(request);
      });
}

void HoldStream::OnReceived(const absl::StatusOr<std::shared_ptr<HoldRequest>>& request) {
  if (finished_) return;
  // A lack of memory never ends a lease. A change waits for as long as it may still fit.
  if (session_ && absl::IsResourceExhausted(request.status())) {
    if (HasRetry(request.status())) return Receive();
    request_number_ = ReadIntegerField(TakeRequest(&read_), HoldRequest::kRequestNumberFieldNumber);
    return Respond(request.status());
  }
  read_.Clear();
  if (!request.ok()) return End(request.status());
  request_ = *request;
  Take();
}

void HoldStream::Take() {
  request_number_ = request_->request_number();
  const bool opens = request_->request_case() == HoldRequest::kOpen;
  if (opens != !session_) {
    ++context_.counters.invalid;
    return End(absl::InvalidArgumentError(
        opens ? "open was sent twice; expected it only as the first message"
              : "expected open as the first message"));
  }
  if (const absl::Status valid = Prepare(); !valid.ok()) {
    ++context_.counters.invalid;
    if (opens) return End(valid);
    return Respond(valid);
  }
  if (opens) return VerifyAndOpen();
  if (const absl::Status known = RefreshAccess(); !known.ok()) return End(known);
  if (request_->has_release()) return Release();
  Change();
}

absl::Status HoldStream::Prepare() {
  RETURN_IF_ERROR(Validate(*request_));
  if (request_->has_open()) {
    holder_ = context_.registrar.Locate(request_->open(), net::PeerAddress(peer_));
    names_ = HolderNames(holder_.place);
  }
  facts_ = names_.Translate(*request_);
  const HolderPlace& place = names_.place();
  if (place.kind == HolderPlace::Kind::kAgentsHost && place.container.empty())
    return absl::OkStatus();
  return Validate(*request_);  // An ID may have become too long.
}

void HoldStream::VerifyAndOpen() {
  context_.tokens.Verify(token_,
                         [weak = weak_from_this()](const absl::StatusOr<SharedAccess>& access) {
                           const auto self = weak.lock();
                           if (self == nullptr || self->finished_) return;
                           if (!access.ok()) return self->End(access.status());
                           self->access_ = *access;
                           self->Open();
                         });
}

absl::Status HoldStream::RefreshAccess() const {
  http::Access& access = *access_;
  const acl::Authorizer* const before = &access.authorizer();
  RETURN_IF_ERROR(
      access.Refresh(*Published<registry::Snapshot>::ReadGuard(context_.catalog.published())));
  if (&access.authorizer() == before) return absl::OkStatus();
  for (const auto& [id, service] : held_) {
    RETURN_IF_ERROR(access.Check(acl::Resource::kService, acl::Level::kWrite, service));
  }
  return absl::OkStatus();
}

void HoldStream::OnAccessChanged(const absl::Status&) {
  if (const absl::Status may = RefreshAccess(); !may.ok()) End(may);
}

void HoldStream::Open() {
  reports_state_ = request_->open().report_agent_state();
  for (const discovery::v1::InstanceSpec& instance : request_->open().instances()) {
    held_[registry::LowerCase(instance.id())] = instance.service();
  }
  Registrar::Holder holder = std::move(holder_);
  holder.taken = [weak = weak_from_this()](const absl::Status& why) {
    if (const auto self = weak.lock()) {
      self->Post([why](HoldStream& stream) { stream.OnTaken(why); });
    }
  };
  if (request_->open().has_maintenance()) {
    holder.on_maintenance = [weak = weak_from_this()](discovery::v1::MaintenanceState state) {
      if (const auto self = weak.lock()) {
        self->Post([state = std::move(state)](HoldStream& stream) {
          stream.names_.OnReport(state);
          stream.WriteNext();
        });
      }
    };
  }
  context_.registrar.Open(
      access_, std::move(*request_->mutable_open()), std::move(facts_), std::move(holder),
      [self = shared_from_this()](const absl::StatusOr<Registrar::Opened>& opened) {
        self->Post([opened](HoldStream& stream) { stream.OnOpened(opened); });
      });
}

void HoldStream::OnOpened(const absl::StatusOr<Registrar::Opened>& opened) {
  if (!opened.ok()) return End(opened.status());
  if (finished_) {
    // The holder left while its lease was made.
    if (!context_.stopping) context_.registrar.Lost(opened->session);
    return;
  }
  session_ = opened->session;
  names_.OnAnswer(true);
  names_.OnOpened(opened->response.node_address());
  response_.Clear();
  response_.set_request_number(request_number_);
  *response_.mutable_opened() = opened->response;
  Write();
}

void HoldStream::Change() {
  context_.registrar.Change(access_, *session_, *request_, std::move(facts_),
                            [self = shared_from_this()](const absl::StatusOr<uint64_t>& outcome) {
                              self->Post([outcome](HoldStream& stream) {
                                if (outcome.ok()) stream.NoteHeld();
                                stream.Respond(outcome);
                              });
                            });
}

void HoldStream::NoteHeld() {
  if (request_->has_deregister()) held_.erase(registry::LowerCase(request_->deregister().id()));
  if (!request_->has_register_()) return;
  const discovery::v1::InstanceSpec& instance = request_->register_().instance();
  held_[registry::LowerCase(instance.id())] = instance.service();
}

void HoldStream::Release() {
  context_.registrar.Release(*session_,
                             [self = shared_from_this()](const absl::StatusOr<uint64_t>& outcome) {
                               self->Post([outcome](HoldStream& stream) {
                                 stream.released_ = true;
                                 stream.Respond(outcome);
                               });
                             });
}

void HoldStream::OnTaken(const absl::Status& why) {
  session_.reset();
  End(why);
}

void HoldStream::Respond(const absl::StatusOr<uint64_t>& outcome) {
  if (finished_) return;
  names_.OnAnswer(outcome.ok());
  response_.Clear();
  response_.set_request_number(request_number_);
  if (outcome.ok()) {
    response_.mutable_done()->set_index(*outcome);
  } else {
    const google::rpc::Status status = ToMessage(outcome.status());
    response_.mutable_error()->set_code(status.code());
    response_.mutable_error()->set_message(status.message());
    response_.mutable_error()->set_details(status.SerializeAsString());
  }
  Write();
}

void HoldStream::Write() {
  context_.counters.hold_changes.Add(uv_hrtime() - taken_ns_);
  request_.reset();
  response_due_ = true;
  WriteNext();
}

void HoldStream::Send(const discovery::v1::HoldResponse& message) {
  written_ = Encode(message);
  StartWrite(&written_);
}

void HoldStream::WriteNext() {
  if (finished_ || writing_ != Writing::kNothing) return;
  if (std::exchange(response_due_, false)) {
    writing_ = Writing::kResponse;
    return Send(response_);
  }
  if (!session_) return;
  if (std::optional<discovery::v1::MaintenanceState> news = names_.TakeReport()) {
    discovery::v1::HoldResponse report;
    *report.mutable_maintenance() = *std::move(news);
    writing_ = Writing::kReport;
    return Send(report);
  }
  if (!reports_state_) return;
  discovery::v1::AgentState state = context_.contact.ForHolders();
  if (!Differ(state, report_.agent_state())) return;
  *report_.mutable_agent_state() = std::move(state);
  writing_ = Writing::kReport;
  Send(report_);
}

void HoldStream::End(const absl::Status& status) {
  if (finished_) return;
  finished_ = true;
  end_ = ToGrpcStatus(
      context_.stopping
          ? absl::UnavailableError("the agent is shutting down; retry or use another agent")
          : status);
  if (!context_.stopping && session_ && !released_) {
    ++context_.counters.lost_streams;
    context_.registrar.Lost(*session_);
  }
  // gRPC forbids Finish while a write is in flight.
  if (writing_ == Writing::kNothing) Finish(end_);
}

}  // namespace pharos::rpc
