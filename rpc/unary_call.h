// A unary call that is answered later, from any thread, unless its client has given it up by then.
#pragma once

#include <grpcpp/support/server_callback.h>

#include <atomic>
#include <functional>
#include <memory>
#include <vector>

#include "absl/status/status.h"
#include "rpc/access.h"
#include "rpc/context.h"
#include "rpc/errors.h"

namespace pharos::rpc {

class UnaryCall final : public ::grpc::ServerUnaryReactor {
 public:
  // Owns itself until gRPC is done with it and no copy is left.
  static std::shared_ptr<UnaryCall> Make() {
    auto call = std::make_shared<UnaryCall>();
    call->self_ = call;
    return call;
  }

  // Once; calls `fill` first, which writes the response, unless the client has gone.
  template <typename Fill>
  void Answer(Fill fill) {
    if (answered_.exchange(true)) return;
    fill();
    Finish(::grpc::Status::OK);
  }
  void Fail(const absl::Status& status) {
    if (!answered_.exchange(true)) Finish(ToGrpcStatus(status));
  }

  bool is_answered() const { return answered_; }

  void OnCancel() override { Fail(absl::CancelledError("the client canceled the request")); }
  void OnDone() override { self_.reset(); }

 private:
  std::atomic<bool> answered_ = false;
  std::shared_ptr<UnaryCall> self_;
};

// Calls `then` with the permissions of the call's token, or fails the call. `then` may run later,
// on the thread `grpc`, so it must own a copy of the request.
void WhenAuthorized(const Context& context, const ::grpc::CallbackServerContext& call,
                    const std::shared_ptr<UnaryCall>& answer,
                    std::function<void(const SharedAccess&)> then);
// The same, once the subjects are there as well.
void WhenReadable(const Context& context, const ::grpc::CallbackServerContext& call,
                  std::vector<Subject> subjects, const std::shared_ptr<UnaryCall>& answer,
                  std::function<void(ReadAccess&)> then);

}  // namespace pharos::rpc
