// A unary call that is answered later, from any thread, unless its client has given it up by then.
#pragma once

#include <grpcpp/support/server_callback.h>

#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "base/mutex.h"
#include "rpc/calls/access.h"
#include "rpc/calls/context.h"
#include "rpc/calls/response_builder.h"
#include "rpc/calls/steered_service.h"
#include "rpc/requests/errors.h"

namespace pharos::rpc {

class UnaryCall final : public ::grpc::ServerUnaryReactor,
                        public Stream,
                        public std::enable_shared_from_this<UnaryCall> {
 public:
  template <typename Request>
  using Handle =
      std::function<void(const std::shared_ptr<UnaryCall>&, const std::shared_ptr<Request>&)>;

  // For a raw method. Unless `allowed` is an error, `handle` gets the parsed request once there is
  // memory for it, perhaps later on the thread `grpc`. The call owns itself until gRPC is done with
  // it and no copy is left.
  template <typename Request>
  static UnaryCall* Start(const Context& context, ::grpc::CallbackServerContext* call,
                          const ::grpc::ByteBuffer* request, ::grpc::ByteBuffer* response,
                          Handle<Request> handle, const absl::Status& allowed = absl::OkStatus()) {
    ++context.counters.calls;
    const auto self = std::make_shared<UnaryCall>(context, call, response);
    self->self_ = self;
    if (!allowed.ok()) {
      self->Fail(allowed);
      return self.get();
    }
    context.memory.Receive<Request>(
        self->client_, TakeRequest(request), CallMemory::Arrival::kCall,
        [self, handle = std::move(handle)](const absl::StatusOr<std::shared_ptr<Request>>& parsed) {
          if (!parsed.ok()) return self->Fail(parsed.status());
          self->request_ = *parsed;
          if (!self->is_answered()) handle(self, *parsed);
        });
    return self.get();
  }
  UnaryCall(const Context& context, ::grpc::CallbackServerContext* call,
            ::grpc::ByteBuffer* response);

  // The first of the following four ends the call. This one is for a response of a few bytes.
  void Answer(const google::protobuf::MessageLite& response) { Send(Encode(response)); }
  // For a large response that exists already. It fails at once if there is no room for it.
  void AnswerIfRoom(const google::protobuf::MessageLite& response);
  // Sends what `build` adds, or fails with its error. If there is no room, the call waits briefly,
  // and `build` runs again on the thread `grpc`.
  using Build = std::function<absl::Status(ResponseBuilder&)>;
  void AnswerWith(const Build& build, SharedShare granted = nullptr);
  void Fail(const absl::Status& status) {
    if (!answered_.exchange(true)) Finish(ToGrpcStatus(status));
  }

  // Whether one of the inputs has to be fetched first, which is tried once for each. If so, a
  // `build` just returns and will run again; any other caller goes on with WhenFetched.
  bool Lacks(const SteeringInputs& inputs);
  // `again` runs on the thread `grpc`, whether the fetch has succeeded or not.
  void WhenFetched(std::function<void()> again);

  bool is_answered() const { return answered_; }
  const std::string& token() const { return token_; }

  void OnCancel() override { Fail(absl::CancelledError("the client canceled the request")); }
  void OnDone() override;

  // A call counts as a stream while it sends a long response.
  void Stop() override {}
  void CheckProgress(uint64_t now_ns) override;

 private:
  void Send(const ::grpc::ByteBuffer& response);

  const Context& context_;
  const std::string token_, client_;
  ::grpc::ByteBuffer* const response_;
  std::shared_ptr<void> request_;  // It holds the call's share.
  std::optional<Subject> lacking_;
  std::set<Subject> fetched_;
  std::atomic<bool> answered_ = false;
  std::atomic<uint64_t> sending_since_ns_ = 0;  // 0 unless it counts as a stream.
  Mutex mutex_;
  ::grpc::CallbackServerContext* call_ ABSL_GUARDED_BY(mutex_);  // Null once gRPC is done.
  std::shared_ptr<UnaryCall> self_;
};

// Calls `then` with the permissions of the call's token, or fails the call. `then` may run later,
// on the thread `grpc`.
void WhenAuthorized(const Context& context, const std::shared_ptr<UnaryCall>& answer,
                    std::function<void(const SharedAccess&)> then);
// The same, once the subjects are there as well.
void WhenReadable(const Context& context, std::vector<Subject> subjects,
                  const std::shared_ptr<UnaryCall>& answer, std::function<void(ReadAccess&)> then);

}  // namespace pharos::rpc
