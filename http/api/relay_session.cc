#include "http/api/relay_session.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "cluster/paths/refusal.h"
#include "cluster/peer/peer_gate.h"
#include "cluster/relay/http_relay.h"
#include "http/api/forward.h"
#include "http/server/room.h"
#include "net/grpc/grpc_status.h"

namespace pharos::http {
namespace {

// Further requests of a connection do not wait for room, since waiting takes memory too.
constexpr size_t kWaitingForRoomMax = 1024;

}  // namespace

struct RelaySession::Answer {
  Response response;
  std::shared_ptr<MemoryShare> share;  // Of a large `response.body`.
  std::string piece;                   // The last one of `response.stream`.
  std::string_view unsent;             // Of that, or of `response.body`.
  uint64_t granted_bytes = 0;
  bool is_head_sent = false;
  bool is_busy = false;  // It waits for its turn at the link, or for the stream.
};

struct RelaySession::Call {
  uint64_t id = 0, request_bytes = 0;
  bool only_direct = false, is_uploading = false, is_read = false;
  std::shared_ptr<MemoryShare> share;
  std::string upload;
  std::optional<Subscription> open;
  std::function<void()> on_gone;
  std::unique_ptr<Answer> answer;
};

RelaySession::RelaySession(Loop& loop, cluster::RelayConnection connection, RelayedHandler handler,
                           std::function<void(RelaySession*)> on_closed)
    : connection_(std::move(connection)),
      handler_(std::move(handler)),
      on_closed_(std::move(on_closed)),
      mailbox_(std::make_shared<LoopMailbox>(loop)),
      link_(cluster::RelayLink::Accept(loop, *this, std::move(connection_.socket),
                                       connection_.tls)) {}

RelaySession::~RelaySession() {
  mailbox_->Close();
  for (const auto& [id, call] : std::exchange(calls_, {})) {
    if (call->on_gone) call->on_gone();
  }
}

void RelaySession::OnClosed(const absl::Status&) {
  const auto destroy = on_closed_;
  destroy(this);
}

RelaySession::Call* RelaySession::Find(uint64_t id) {
  const auto found = calls_.find(id);
  return found == calls_.end() ? nullptr : found->second.get();
}

void RelaySession::OnFrame(const Frame& frame) {
  if (frame.type == Frame::Type::kHello) {
    gossip_keys_ = cluster::GossipKeys::Parse(frame.data);
    return link_->Send({.type = Frame::Type::kHello});
  }
  if (frame.type == Frame::Type::kRequest) return OnRequest(frame);
  Call* const call = Find(frame.call);
  if (call == nullptr) return;
  if (frame.type == Frame::Type::kEnd) {
    Drop(frame.call);
  } else if (frame.type == Frame::Type::kPiece) {
    OnRequestPiece(*call, frame.data);
  } else if (frame.type == Frame::Type::kMore && call->answer != nullptr) {
    call->answer->granted_bytes += frame.number;
    Resume(*call);
  }
}

void RelaySession::OnRequest(const Frame& frame) {
  const uint64_t id = frame.call;
  if (calls_.contains(id) || frame.number > INT32_MAX)
    return link_->Fail(absl::InvalidArgumentError("invalid request"));
  const absl::Status admitted = cluster::AdmitAgent(connection_.tls, connection_.closed,
                                                    link_->has_certificate(), gossip_keys_);
  if (!admitted.ok()) return End(id, admitted);
  Call& call = *(calls_[id] = std::make_shared<Call>());
  call.id = id;
  call.request_bytes = frame.number;
  call.only_direct = (frame.flags & Frame::kIsDirect) != 0;
  call.share = std::make_shared<MemoryShare>(
      (frame.flags & Frame::kIsBlocking) != 0 ? cluster::kBlockingQueriesClient : link_->host());
  const size_t bytes = cluster::RelayedRequestBytes(frame.number);
  if (call.share->TryResize(bytes)) {
    return frame.data.size() == frame.number ? Dispatch(call, frame.data) : OnRoom(id, call.share);
  }
  // The data is dropped, and is sent again once there is room.
  if (waiting_for_room_ >= kWaitingForRoomMax) {
    const absl::Status room = call.share->Resize(bytes);
    return room.ok() ? OnRoom(id, call.share) : End(id, room);
  }
  ++waiting_for_room_;
  cluster::AwaitShare(mailbox_, call.share->client(), bytes,
                      [this, weak = std::weak_ptr(calls_[id])](MemoryBudget::Granted share) {
                        --waiting_for_room_;
                        if (const auto alive = weak.lock()) OnRoom(alive->id, std::move(share));
                      });
}

void RelaySession::OnRoom(uint64_t id, MemoryBudget::Granted share) {
  if (!share.ok()) return End(id, share.status());
  Call& call = *Find(id);
  call.share = *std::move(share);
  call.is_uploading = true;
  call.upload.reserve(call.request_bytes);
  link_->Send({.type = Frame::Type::kMore, .call = id, .number = call.request_bytes});
}

void RelaySession::OnRequestPiece(Call& call, std::string_view piece) {
  if (!call.is_uploading || piece.size() > call.request_bytes - call.upload.size())
    return link_->Fail(absl::InvalidArgumentError("invalid piece"));
  call.upload += piece;
  if (call.upload.size() < call.request_bytes) return;
  call.is_uploading = false;
  Dispatch(call, std::exchange(call.upload, {}));
}

void RelaySession::Dispatch(Call& call, std::string_view serialized) {
  const uint64_t id = call.id;
  RelayedRequest request{.message = {}, .only_direct = call.only_direct, .sender = link_->host()};
  if (!request.message.ParseFromArray(serialized.data(), static_cast<int>(serialized.size())))
    return End(id, absl::InternalError("the relayed request is invalid"));
  const absl::Status accepted = cluster::AcceptRelayed(request.message, link_->host(),
                                                       link_->is_over_tls(), connection_.acls);
  if (!accepted.ok()) return End(id, accepted);
  call.is_read = request.message.method() == "GET";
  using Kind = cluster::OpenCalls::Kind;
  call.open = connection_.calls.Add(
      cluster::IsBlockingQuery(request.message) ? Kind::kWatch : Kind::kRequest,
      [this, id, mailbox = mailbox_] { LoopMailbox::Post(mailbox, [this, id] { Refuse(id); }); });
  if (!call.open) return Refuse(id);
  const std::weak_ptr<Call> weak = calls_[id];
  std::function<void()> on_gone =
      handler_(std::move(request), [this, weak](absl::StatusOr<Response> response) {
        if (const auto alive = weak.lock()) OnAnswer(alive->id, std::move(response));
      });
  if (const auto alive = weak.lock(); alive != nullptr && alive->answer == nullptr)
    alive->on_gone = std::move(on_gone);
}

void RelaySession::OnAnswer(uint64_t id, absl::StatusOr<Response> response) {
  Call* const call = Find(id);
  if (call == nullptr) return;
  call->on_gone = nullptr;
  if (!response.ok()) return End(id, response.status());
  call->answer = std::make_unique<Answer>();
  call->answer->share = HoldOrRefuse(*response, call->is_read, link_->host());
  call->answer->response = *std::move(response);
  if (const auto& body = call->answer->response.body) call->answer->unsent = body->plain();
  Resume(*call);
}

void RelaySession::Resume(Call& call) {
  if (!std::exchange(call.answer->is_busy, true)) link_->WhenWritable(call.id);
}

void RelaySession::OnWritable(uint64_t id) {
  Call* const call = Find(id);
  if (call == nullptr || call->answer == nullptr) return;
  call->answer->is_busy = false;
  call->answer->is_head_sent ? SendPiece(*call) : SendHead(*call);
}

void RelaySession::SendHead(Call& call) {
  Answer& answer = *call.answer;
  const bool is_stream = answer.response.stream != nullptr;
  const bool is_whole = !is_stream && answer.unsent.size() <= cluster::kRelayPieceBytes;
  peer::v1::HttpResponse message = HeadOf(answer.response);
  if (is_whole) message.set_body(answer.unsent.data(), answer.unsent.size());
  const std::string serialized = message.SerializeAsString();
  if (serialized.size() > cluster::kRelayFrameBytesMax)
    return End(call.id, absl::InternalError("the headers of the response are too large"));
  link_->Send({.type = Frame::Type::kResponse,
               .flags = is_whole ? uint8_t{0} : Frame::kHasBody,
               .call = call.id,
               .number = is_stream ? Frame::kUnknownSize : answer.unsent.size(),
               .data = serialized});
  answer.is_head_sent = true;
  if (is_whole) Drop(call.id);
}

void RelaySession::SendPiece(Call& call) {
  Answer& answer = *call.answer;
  if (answer.granted_bytes == 0) return;
  if (!answer.unsent.empty()) {
    const std::string_view piece = answer.unsent.substr(
        0, std::min<uint64_t>(answer.granted_bytes, cluster::kRelayPieceBytes));
    link_->Send({.type = Frame::Type::kPiece, .call = call.id, .data = piece});
    answer.unsent.remove_prefix(piece.size());
    answer.granted_bytes -= piece.size();
    const bool is_last = answer.unsent.empty() && answer.response.stream == nullptr;
    return is_last ? End(call.id, absl::OkStatus()) : Resume(call);
  }
  answer.is_busy = true;
  std::string().swap(answer.piece);
  answer.response.stream->Next([this, id = call.id](BodyStream::Piece piece) {
    if (!piece.ok() || piece->empty()) return End(id, piece.status());
    Answer& continued = *Find(id)->answer;
    continued.piece = *std::move(piece);
    continued.unsent = continued.piece;
    link_->WhenWritable(id);
  });
}

void RelaySession::Refuse(uint64_t id) {
  const Call* const call = Find(id);
  if (call == nullptr || call->answer != nullptr) return;
  End(id, net::FromGrpc(cluster::Refusal(connection_.datacenter)), Frame::kIsRefusal);
}

void RelaySession::End(uint64_t id, const absl::Status& status, uint8_t flags) {
  const std::string message(status.message().substr(0, cluster::kRelayPieceBytes));
  link_->Send({.type = Frame::Type::kEnd,
               .flags = flags,
               .call = id,
               .number = static_cast<uint64_t>(status.raw_code()),
               .data = message});
  Drop(id);
}

void RelaySession::Drop(uint64_t id) {
  const auto call = calls_.extract(id);
  if (call && call.mapped()->on_gone) call.mapped()->on_gone();
}

}  // namespace pharos::http
