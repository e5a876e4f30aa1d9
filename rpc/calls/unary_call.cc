#include "rpc/calls/unary_call.h"

#include <grpcpp/server_context.h>
#include <uv.h>

#include <utility>

#include "rpc/calls/token_verifier.h"

namespace pharos::rpc {

UnaryCall::UnaryCall(const Context& context, ::grpc::CallbackServerContext* call,
                     ::grpc::ByteBuffer* response)
    : context_(context),
      token_(TokenOf(*call)),
      client_(ClientOf(call->peer())),
      response_(response),
      call_(call) {}

void UnaryCall::AnswerIfRoom(const google::protobuf::MessageLite& response) {
  const SharedShare share = context_.memory.NewShare(client_);
  const size_t bytes = response.ByteSizeLong();
  const absl::Status room = share->Resize(bytes);
  if (!room.ok()) return Fail(context_.memory.Explain(room, bytes));
  Send(Encode(response, share));
}

void UnaryCall::AnswerWith(const Build& build, SharedShare granted) {
  if (is_answered()) return;
  ResponseBuilder builder(granted ? std::move(granted) : context_.memory.NewShare(client_));
  if (const absl::Status status = build(builder); !status.ok()) return Fail(status);
  if (lacking_) return WhenFetched([self = shared_from_this(), build] { self->AnswerWith(build); });
  const ResponseBuilder::Built built = builder.Finish();
  if (built.fits) return Send(built.Join());
  context_.memory.Wait(
      client_, built.needed_bytes, 0,
      [self = shared_from_this(), build](const absl::StatusOr<SharedShare>& share) {
        if (!share.ok()) return self->Fail(share.status());
        self->AnswerWith(build, *share);
      });
}

bool UnaryCall::Lacks(const SteeringInputs& inputs) {
  for (const Subject& subject : inputs.subjects) {
    if (!inputs.missing.contains(subject)) {
      WhenThere(context_, {subject}, [](const absl::Status&) {});  // A part that is used is kept.
    } else if (!lacking_ && fetched_.insert(subject).second) {
      lacking_ = subject;
    }
  }
  return lacking_.has_value();
}

void UnaryCall::WhenFetched(std::function<void()> again) {
  WhenThere(context_, {*std::exchange(lacking_, std::nullopt)},
            [mailbox = context_.mailbox, again = std::move(again)](const absl::Status&) {
              LoopMailbox::Post(mailbox, again);
            });
}

void UnaryCall::Send(const ::grpc::ByteBuffer& response) {
  if (answered_.exchange(true)) return;
  if (response.Length() > kCallBytes) {
    sending_since_ns_ = uv_hrtime();
    LoopMailbox::Post(context_.mailbox,
                      [self = shared_from_this()] { self->context_.streams.Add(self.get()); });
  }
  *response_ = response;
  Finish(::grpc::Status::OK);
}

void UnaryCall::OnDone() {
  std::shared_ptr<UnaryCall> self = std::move(self_);
  {
    const MutexLock lock(mutex_);
    call_ = nullptr;
  }
  if (sending_since_ns_ == 0) return;
  LoopMailbox::Post(context_.mailbox,
                    [self = std::move(self)] { self->context_.streams.Remove(self.get()); });
}

void UnaryCall::CheckProgress(uint64_t now_ns) {
  if (!context_.memory.is_short() || now_ns < sending_since_ns_ + Streams::kStallNs) return;
  const MutexLock lock(mutex_);
  if (call_ == nullptr) return;
  ++context_.counters.stalled;
  std::exchange(call_, nullptr)->TryCancel();
}

void WhenAuthorized(const Context& context, const std::shared_ptr<UnaryCall>& answer,
                    std::function<void(const SharedAccess&)> then) {
  context.tokens.Verify(answer->token(), [answer, then = std::move(then)](
                                             const absl::StatusOr<SharedAccess>& access) {
    if (!access.ok()) return answer->Fail(access.status());
    // A change must not be made long after its client gave up.
    if (!answer->is_answered()) then(*access);
  });
}

void WhenReadable(const Context& context, std::vector<Subject> subjects,
                  const std::shared_ptr<UnaryCall>& answer, std::function<void(ReadAccess&)> then) {
  WhenAuthorized(context, answer,
                 [&context, subjects = std::move(subjects), answer,
                  then = std::move(then)](const SharedAccess& access) {
                   WhenThere(context, subjects,
                             [&context, access, answer, then](const absl::Status& there) {
                               if (!there.ok()) return answer->Fail(there);
                               ReadAccess caller(context.access, access);
                               then(caller);
                             });
                 });
}

}  // namespace pharos::rpc
