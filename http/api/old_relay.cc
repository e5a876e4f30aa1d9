#include "http/api/old_relay.h"

#include <string>
#include <utility>
#include <vector>

#include "http/api/forward.h"
#include "http/server/room.h"

namespace pharos::http {
namespace {

absl::Status NoRoomForWholeResponse() {
  return absl::ResourceExhaustedError(
      "the server has no memory to send this response whole, as an agent of Pharos 0.6.0 needs "
      "it; upgrade that agent, or ask for less at a time");
}

// Kept alive by the handler, and then by the request for the next piece.
class OldAnswer : public std::enable_shared_from_this<OldAnswer> {
 public:
  OldAnswer(std::shared_ptr<LoopMailbox> mailbox, cluster::OldHttpCall call)
      : mailbox_(std::move(mailbox)), call_(std::move(call)) {}
  ~OldAnswer() {
    if (call_.done)
      call_.done(absl::UnavailableError("the server handling the request is shutting down"));
  }

  void Start(const RelayedHandler& handler) {
    is_read_ = call_.request.method() == "GET";
    on_gone_ = handler({std::move(call_.request), call_.only_direct, share().client()},
                       std::bind_front(&OldAnswer::OnResponse, shared_from_this()));
  }
  void Leave() {
    Finish(absl::CancelledError("client disconnected"));
    if (on_gone_) on_gone_();
  }

 private:
  MemoryShare& share() { return *call_.response_share; }
  // The body exists twice while gRPC serializes the message.
  absl::Status Reserve(size_t bytes) {
    bytes_ += bytes;
    return share().Resize(2 * bytes_).ok() ? absl::OkStatus() : NoRoomForWholeResponse();
  }

  void OnResponse(absl::StatusOr<Response> response) {
    if (!call_.done) return;
    if (!response.ok()) return Finish(response.status());
    message_ = HeadOf(*response);
    stream_ = std::move(response->stream);
    if (stream_ != nullptr) return Pull();
    const std::shared_ptr<const Body> body = response->body;
    if (body == nullptr) return Finish(std::move(message_));
    const size_t bytes = 2 * body->plain().size();
    // A refusal would tell the sender that its write has had no effect.
    if (body->is_small() || !is_read_) {
      share().ForceResize(bytes);
      return FinishWith(*body);
    }
    WaitForRoom(mailbox_, call_.response_share, bytes,
                [self = shared_from_this(), body,
                 held = body->Hold(share().client(), true)](const absl::Status& room) {
                  room.ok() ? self->FinishWith(*body) : self->Finish(NoRoomForWholeResponse());
                });
  }

  void FinishWith(const Body& body) {
    message_.set_body(body.plain());
    Finish(std::move(message_));
  }

  void Pull() {
    if (stream_ != nullptr) stream_->Next(std::bind_front(&OldAnswer::OnPiece, shared_from_this()));
  }

  void OnPiece(BodyStream::Piece piece) {
    if (!piece.ok()) return Finish(piece.status());
    if (piece->empty()) {
      message_.mutable_body()->reserve(bytes_);
      for (const std::string& each : std::exchange(pieces_, {})) *message_.mutable_body() += each;
      return Finish(std::move(message_));
    }
    if (absl::Status room = Reserve(piece->size()); !room.ok()) return Finish(std::move(room));
    pieces_.emplace_back(*piece);  // A copy has no spare capacity.
    LoopMailbox::Post(mailbox_, std::bind_front(&OldAnswer::Pull, shared_from_this()));
  }

  void Finish(absl::StatusOr<peer::v1::HttpResponse> result) {
    const std::shared_ptr<OldAnswer> self = shared_from_this();
    stream_.reset();
    pieces_.clear();
    if (call_.done) std::exchange(call_.done, nullptr)(std::move(result));
  }

  const std::shared_ptr<LoopMailbox> mailbox_;
  cluster::OldHttpCall call_;
  std::function<void()> on_gone_;
  peer::v1::HttpResponse message_;
  std::shared_ptr<BodyStream> stream_;
  std::vector<std::string> pieces_;
  size_t bytes_ = 0;
  bool is_read_ = false;
};

}  // namespace

std::function<void()> AnswerOldAgent(const std::shared_ptr<LoopMailbox>& mailbox,
                                     cluster::OldHttpCall call, RelayedHandler handler) {
  auto answer = std::make_shared<OldAnswer>(mailbox, std::move(call));
  const std::weak_ptr<OldAnswer> weak = answer;
  LoopMailbox::Post(mailbox, [answer = std::move(answer), handler = std::move(handler)] {
    answer->Start(handler);
  });
  return [mailbox, weak] {
    LoopMailbox::Post(mailbox, [weak] {
      if (const auto alive = weak.lock()) alive->Leave();
    });
  };
}

}  // namespace pharos::http
