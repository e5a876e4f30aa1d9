#include "http/api/forwarded_requests.h"

#include <optional>
#include <string>
#include <utility>

#include "cluster/parts/part_cache.h"
#include "http/api/forward.h"
#include "http/api/old_relay.h"

namespace pharos::http {

// One request; its sender is told when it is answered, or when nobody will answer it.
class ForwardedRequests::ForwardedExchange : public Exchange {
 public:
  ForwardedExchange(ForwardedRequests& owner, Request request, RelayedDone done)
      : owner_(owner), request_(std::move(request)), done_(std::move(done)) {}
  ~ForwardedExchange() override {
    if (!done_) return;
    // The last reference may be dropped on any thread.
    LoopMailbox::Post(mailbox_, [done = std::move(done_)] {
      done(absl::UnavailableError("the server handling the request is shutting down"));
    });
  }

  const Request& request() const override { return request_; }
  Request& mutable_request() { return request_; }
  Loop& loop() override { return *owner_.loop_; }
  void Respond(Response response) override {
    on_gone_ = nullptr;
    const RelayedDone done = std::exchange(done_, nullptr);
    if (!done) return;
    if (response.file != nullptr) {
      response = owner_.transfers_->OnResponse(request_, std::move(response));
    }
    done(std::move(response));
  }
  // Only routes about the agent itself have responses without an end.
  void BeginStream(Response) override { Abort(TextResponse(500, "This route cannot be relayed")); }
  bool Write(std::string_view) override { return false; }
  void EndStream() override {}
  void Abort(Response response) override {
    const std::function<void()> on_gone = std::exchange(on_gone_, nullptr);
    Respond(std::move(response));
    if (on_gone) on_gone();
  }
  bool gone() const override { return !done_; }
  void OnGone(std::function<void()> callback) override { on_gone_ = std::move(callback); }
  void ForgetTheRest() override {
    TextPairs().swap(request_.headers);
    std::string().swap(request_.body);
  }
  // Nobody waits for the answer any more.
  void Leave() {
    done_ = nullptr;
    if (const auto on_gone = std::exchange(on_gone_, nullptr)) on_gone();
  }

 private:
  ForwardedRequests& owner_;
  const std::shared_ptr<LoopMailbox> mailbox_ = owner_.mailbox_;
  Request request_;
  RelayedDone done_;
  std::function<void()> on_gone_;
};

ForwardedRequests::ForwardedRequests(const ApiContext& context,
                                     const std::function<void(Api&)>& add_routes)
    : loop_(std::make_unique<Loop>("http-forwarded")) {
  ApiContext own = context;
  // What comes from another agent for this datacenter goes to no third.
  own.forward = nullptr;
  own.forwarded = true;
  // Who sends it on has asked whether its client may.
  own.router.block_endpoints.clear();
  own.router.guard.allow_writes_from.clear();
  own.router.guard.origins.checked = false;
  mailbox_ = std::make_shared<LoopMailbox>(*loop_);
  loop_->PostAndWait([&] {
    api_ = std::make_unique<Api>(*loop_, own);
    add_routes(*api_);
    transfers_ = std::make_unique<SnapshotTransfers>(*api_);
    relay_ = std::make_unique<cluster::HttpRelay>(*loop_, context.remote->relay_setup());
  });
}

ForwardedRequests::~ForwardedRequests() {
  mailbox_->Close();
  loop_->Stop([this] {
    sessions_.clear();
    relay_.reset();
    transfers_.reset();
    api_.reset();
  });
}

void ForwardedRequests::Serve(cluster::RelayConnection connection) {
  const auto moved = std::make_shared<cluster::RelayConnection>(std::move(connection));
  LoopMailbox::Post(mailbox_, [this, moved] {
    sessions_.insert(std::make_unique<RelaySession>(
        *loop_, std::move(*moved), std::bind_front(&ForwardedRequests::Handle, this),
        [this](RelaySession* closed) { sessions_.erase(closed); }));
  });
}

std::function<void()> ForwardedRequests::AnswerOld(cluster::OldHttpCall call) {
  return AnswerOldAgent(mailbox_, std::move(call),
                        std::bind_front(&ForwardedRequests::Handle, this));
}

std::function<void()> ForwardedRequests::Handle(RelayedRequest request, RelayedDone done) {
  if (request.message.datacenter() != api_->context().remote->relay_setup().datacenter) {
    return relay_->Send(
        std::move(request.message),
        {.only_direct = request.only_direct, .streams = true, .client = request.sender},
        [done = std::move(done)](absl::StatusOr<cluster::RelayedResponse> response) {
          response.ok() ? done(FromRelayed(*std::move(response))) : done(response.status());
        });
  }
  const auto exchange = std::make_shared<ForwardedExchange>(
      *this, FromMessage(std::move(request.message)), std::move(done));
  exchange->mutable_request().relayed_by = std::move(request.sender);
  std::optional<Response> response = transfers_->OnRequest(exchange->mutable_request());
  response ? exchange->Respond(*std::move(response)) : api_->Handle(exchange);
  return [weak = std::weak_ptr<ForwardedExchange>(exchange)] {
    if (const auto alive = weak.lock()) alive->Leave();
  };
}

}  // namespace pharos::http
