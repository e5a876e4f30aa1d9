// One request and its answer. A handler gets it with the whole request read, and answers now or
// later.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/status.h"
#include "base/threads/loop.h"
#include "http/server/access.h"
#include "http/server/message.h"

namespace pharos::http {

// Shared by the connection it came on and whoever will answer it, as either may be gone first. All
// calls are on the connection's loop thread; other threads post to loop().
class Exchange {
 public:
  virtual ~Exchange() = default;

  virtual const Request& request() const = 0;
  virtual Loop& loop() = 0;

  // Answers, once. Does nothing when the client has left.
  virtual void Respond(Response response) = 0;

  // For answers without an end known beforehand: the head (its body is ignored), then pieces, in
  // chunks of their own (RFC 9112 section 7.1), then the end.
  virtual void BeginStream(Response head) = 0;
  // False when the client has left, or reads so slowly that its unsent octets are at their bound;
  // the piece is then not sent.
  virtual bool Write(std::string_view piece) = 0;
  virtual void EndStream() = 0;

  // Ends it behind its handler's back: with `response`, or a stream where it stands. The handler is
  // told as if the client had left.
  virtual void Abort(Response response) { Respond(std::move(response)); }

  virtual bool accepts_gzip() const { return false; }
  // Whether nobody is there any more to answer.
  virtual bool gone() const = 0;
  // Whether the client's address has more than three quarters of the connections that it may have.
  virtual bool IsNearConnectionLimit() const { return false; }
  // For who keeps a request for long and knows what it asks: all but its path and its query may be
  // forgotten, so that many can be held.
  virtual void ForgetTheRest() {}
  // Called at most once, when the client leaves before it is answered: at once, also while the
  // request is held.
  virtual void OnGone(std::function<void()> callback) = 0;

  // What it may see and do, which the router finds out before a handler has it.
  const std::shared_ptr<Access>& access() const { return access_; }
  void SetAccess(std::shared_ptr<Access> access) { access_ = std::move(access); }
  // What its route asks for.
  const Right& right() const { return right_; }
  void SetRight(const Right& right) { right_ = right; }
  // What its response may use of the memory budget while it is written.
  const std::shared_ptr<MemoryShare>& response_share() {
    if (response_share_ == nullptr)
      response_share_ = std::make_shared<MemoryShare>(request().client());
    return response_share_;
  }

 private:
  std::shared_ptr<MemoryShare> response_share_;
  Right right_ = Right::None();
  std::shared_ptr<Access> access_ = Access::Nothing();
};

// What answers the requests of one thread's connections.
class ThreadHandler {
 public:
  virtual ~ThreadHandler() = default;
  // Every exchange is answered once, now or later, on this thread.
  virtual void Handle(std::shared_ptr<Exchange> exchange) = 0;
  // Asked once while a large body is still arriving. An error is the answer, and the rest of the
  // body is not stored.
  virtual absl::Status CheckLargeRequest(const Request& /*head*/) { return absl::OkStatus(); }
  // The 413 if a body of this size is beyond the limit of its route. Asked before a request waits
  // for memory, which would be in vain.
  virtual std::optional<Response> RefuseBody(const Request& /*head*/, size_t /*body_bytes*/) {
    return std::nullopt;
  }
};

}  // namespace pharos::http
