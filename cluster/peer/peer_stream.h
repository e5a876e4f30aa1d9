// A stream of messages from another agent. The next one is not read before the one before was
// taken, so that an agent that sends faster than it is listened to has to wait.
#pragma once

#include <grpcpp/grpcpp.h>
#include <grpcpp/support/client_callback.h>

#include <functional>
#include <memory>
#include <utility>

#include "absl/status/status.h"
#include "base/loop.h"
#include "cluster/peer/peer_channel.h"
#include "net/grpc/grpc_status.h"

namespace pharos::cluster {

// Deletes itself when it has ended, maybe before its owner knows that.
template <typename Request, typename Response>
class PeerStream : public grpc::ClientReadReactor<Response> {
 public:
  // Both are called on the loop's thread.
  struct Listener {
    std::function<void(const Response&)> on_response;
    std::function<void(const absl::Status& why)> on_ended;
  };

  // What is borrowed outlives the call, which `calls` waits for.
  PeerStream(Loop& loop, PeerCalls& calls, Listener listener)
      : loop_(loop), calls_(calls), listener_(std::move(listener)) {}

  // `start` makes the call with what it is given. False, and this is gone, once the calls were
  // stopped.
  template <typename Start>
  bool Begin(const Start& start) {
    if (!calls_.Begin(context.get())) {
      delete this;
      return false;
    }
    start(context.get(), &request, this);
    // Reads begin outside of its reactions, too, and until that is over it must not end.
    this->AddHold();
    this->StartRead(&response_);
    this->StartCall();
    return true;
  }

  Request request;
  std::shared_ptr<void> connection;  // Held until it has ended; null: somebody else holds it.
  // Shared with whoever may cancel it, who cannot know that it has just ended.
  const std::shared_ptr<grpc::ClientContext> context = std::make_shared<grpc::ClientContext>();

 private:
  void OnReadDone(bool ok) override {
    const bool posted = ok && loop_.Post([this] {
      listener_.on_response(response_);
      response_.Clear();
      this->StartRead(&response_);
    });
    if (!posted) this->RemoveHold();
  }
  void OnDone(const grpc::Status& status) override {
    loop_.Post([on_ended = listener_.on_ended, why = net::FromGrpc(status)] { on_ended(why); });
    calls_.End(context.get());
    delete this;
  }

  Loop& loop_;
  PeerCalls& calls_;
  const Listener listener_;
  Response response_;
};

}  // namespace pharos::cluster
