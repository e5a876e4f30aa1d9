#include "cluster/relay/relay_client.h"

#include <algorithm>
#include <list>
#include <utility>

#include "absl/strings/str_cat.h"
#include "cluster/paths/refusal.h"
#include "net/grpc/grpc_status.h"

namespace pharos::cluster {
namespace {

// The part of a body that may be on its way or unread. With a round trip of 100 ms, it allows
// about 8 MB/s.
constexpr uint64_t kRelayWindowBytes = uint64_t{1} << 20;
// The share of a body that passes one piece at a time.
constexpr uint64_t kNarrowShareBytes = kRelayPieceBytes + kRelayFrameBytesMax;

}  // namespace

struct RelayClient::Call {
  // Hands the reader of a streamed body what it waits for. That may destroy the Body.
  void Deliver() {
    if (!next || (pieces.empty() && !end)) return;
    if (end && !end->ok()) return std::exchange(next, nullptr)(*end);
    std::string piece;
    if (!pieces.empty()) {
      piece = std::move(pieces.front());
      pieces.pop_front();
    }
    read_bytes += piece.size();
    if (client != nullptr && read_bytes >= window / 4)
      client->Grant(*this, std::exchange(read_bytes, 0));
    std::exchange(next, nullptr)(std::move(piece));
  }

  RelayClient* client = nullptr;  // Null once the call has ended.
  uint64_t id = 0;
  std::shared_ptr<const peer::v1::HttpRequest> request;  // Until the response begins.
  RelayTerms terms;
  Done done;  // Null once the body is streamed.
  bool is_read = false;
  bool is_sent = false;  // The server may have the whole request.
  std::string upload;    // The serialized request, while it is sent in pieces.
  size_t uploaded_bytes = 0;

  RelayedResponse response;
  uint64_t window = 0;  // 0: there is room for the whole body.
  uint64_t granted_bytes = 0, read_bytes = 0;
  std::list<std::string> pieces;
  std::optional<absl::Status> end;
  std::function<void(RelayedBody::Piece)> next;
};

class RelayClient::Body : public RelayedBody {
 public:
  explicit Body(std::shared_ptr<Call> call) : call_(std::move(call)) {}
  ~Body() override {
    call_->next = nullptr;
    if (call_->client != nullptr) call_->client->Cancel(*call_);
  }
  void Next(std::function<void(Piece)> done) override {
    const std::shared_ptr<Call> call = call_;
    call->next = std::move(done);
    call->Deliver();
  }

 private:
  const std::shared_ptr<Call> call_;
};

RelayClient::RelayClient(Loop& loop, const PeerTls& tls, Path path)
    : loop_(loop),
      tls_(tls),
      path_(std::move(path)),
      mailbox_(std::make_shared<LoopMailbox>(loop)) {}

RelayClient::~RelayClient() {
  mailbox_->Close();
  const auto calls = std::exchange(calls_, {});
  for (const auto& [id, call] : calls) call->client = nullptr;
  for (const auto& [id, call] : calls)
    End(*call, {grpc::StatusCode::CANCELLED, "the agent is stopping"});
}

void RelayClient::Connect() {
  link_ = RelayLink::Connect(loop_, *this, path_.address, tls_, path_.datacenter);
  sent_keys_.reset();
  Greet();
}

void RelayClient::Greet() {
  // Another datacenter may have other keys.
  const bool is_own = path_.datacenter.empty() || path_.datacenter == tls_.datacenter;
  std::string keys = is_own ? tls_.gossip_keys->Text() : "";
  if (keys == sent_keys_) return;
  link_->Send({.type = RelayFrame::Type::kHello, .data = keys});
  sent_keys_ = std::move(keys);
}

std::function<void()> RelayClient::Start(std::shared_ptr<const peer::v1::HttpRequest> request,
                                         const RelayTerms& terms, Done done) {
  link_ == nullptr ? Connect() : Greet();
  const auto call = std::make_shared<Call>();
  call->client = this;
  call->id = ++last_id_;
  call->is_read = request->method() == "GET";
  call->request = std::move(request);
  call->terms = terms;
  call->done = std::move(done);
  calls_[call->id] = call;
  link_->WhenWritable(call->id);
  return [weak = std::weak_ptr<Call>(call)] {
    const std::shared_ptr<Call> alive = weak.lock();
    if (alive == nullptr || !alive->done) return;
    alive->done = nullptr;
    if (alive->client != nullptr) alive->client->Cancel(*alive);
  };
}

void RelayClient::OnWritable(uint64_t id) {
  const auto found = calls_.find(id);
  if (found == calls_.end() || found->second->request == nullptr) return;
  Call& call = *found->second;
  if (call.upload.empty()) {
    const size_t size = call.request->ByteSizeLong();
    call.is_sent = size <= kRelayPieceBytes;
    const int flags = (call.terms.only_direct ? RelayFrame::kIsDirect : 0) |
                      (IsBlockingQuery(*call.request) ? RelayFrame::kIsBlocking : 0);
    return link_->Send({.type = RelayFrame::Type::kRequest,
                        .flags = static_cast<uint8_t>(flags),
                        .call = id,
                        .number = size,
                        .data = call.is_sent ? call.request->SerializeAsString() : std::string()});
  }
  const auto piece = std::string_view(call.upload).substr(call.uploaded_bytes, kRelayPieceBytes);
  link_->Send({.type = RelayFrame::Type::kPiece, .call = id, .data = piece});
  call.uploaded_bytes += piece.size();
  if (call.uploaded_bytes < call.upload.size()) return link_->WhenWritable(id);
  call.is_sent = true;
  std::string().swap(call.upload);
}

void RelayClient::OnFrame(const RelayFrame& frame) {
  outage_.reset();
  const auto found = calls_.find(frame.call);
  if (found == calls_.end()) return;
  const std::shared_ptr<Call> call = found->second;
  if (frame.type == RelayFrame::Type::kPiece) {
    OnPiece(*call, frame.data);
  } else if (frame.type == RelayFrame::Type::kEnd) {
    // A body may end well only after it has begun.
    if (frame.number == 0 && call->response.share == nullptr)
      return link_->Fail(absl::UnavailableError("the server has ended a call without a response"));
    End(*call,
        {static_cast<grpc::StatusCode>(
             std::min<uint64_t>(frame.number, grpc::StatusCode::UNAUTHENTICATED)),
         std::string(frame.data), (frame.flags & RelayFrame::kIsRefusal) != 0 ? kRefusedCode : ""});
  } else if (call->request == nullptr) {
    return;
  } else if (frame.type == RelayFrame::Type::kResponse) {
    OnResponse(call, frame);
  } else if (frame.type == RelayFrame::Type::kMore && call->uploaded_bytes == 0) {
    call->is_sent = false;
    call->upload = call->request->SerializeAsString();
    link_->WhenWritable(call->id);
  }
}

void RelayClient::OnResponse(const std::shared_ptr<Call>& call, const RelayFrame& frame) {
  if (!call->response.message.ParseFromArray(frame.data.data(),
                                             static_cast<int>(frame.data.size()))) {
    return link_->Fail(absl::UnavailableError("the server has sent an invalid response"));
  }
  call->request = nullptr;
  if ((frame.flags & RelayFrame::kHasBody) == 0) return End(*call, grpc::Status::OK);
  const uint64_t size = frame.number;
  const bool is_whole =
      size <= kRelayWindowBytes || (!call->terms.streams && size != RelayFrame::kUnknownSize);
  call->window = is_whole ? 0 : kRelayWindowBytes;
  uint64_t bytes =
      is_whole ? std::min<uint64_t>(size, INT64_MAX) : kRelayWindowBytes + kRelayFrameBytesMax;
  if (const auto share = std::make_shared<MemoryShare>(call->terms.client);
      call->terms.streams && bytes > kNarrowShareBytes) {
    // A wide window must leave room for the narrow ones of many other responses.
    if (share->TryResize(bytes + share->budget().LargestShare() / 2)) {
      share->ForceResize(bytes);
      return OnRoom(call, size, share);
    }
    call->window = kRelayPieceBytes;
    bytes = kNarrowShareBytes;
  }
  AwaitShare(mailbox_, call->terms.client, bytes,
             [this, size, weak = std::weak_ptr<Call>(call)](MemoryBudget::Granted share) {
               const std::shared_ptr<Call> alive = weak.lock();
               if (alive != nullptr && alive->client != nullptr)
                 OnRoom(alive, size, std::move(share));
             });
}

void RelayClient::OnRoom(const std::shared_ptr<Call>& call, uint64_t size,
                         MemoryBudget::Granted share) {
  if (!share.ok() && (call->is_read || !call->terms.streams)) {
    Cancel(*call);
    return End(*call, net::ToGrpc(share.status()));
  }
  if (!share.ok()) {
    // A refusal would tell the sender that its write has had no effect.
    share = std::make_shared<MemoryShare>(call->terms.client);
    (*share)->ForceResize(kRelayFrameBytesMax);
    call->window = kRelayPieceBytes;
  }
  call->response.share = *std::move(share);
  if (call->window == 0) call->response.message.mutable_body()->reserve(size);
  Grant(*call, call->window == 0 ? size : call->window);
  if (call->window == 0 || !call->terms.streams) return;
  std::exchange(call->done, nullptr)(
      grpc::Status::OK,
      {.message = std::move(call->response.message), .stream = std::make_shared<Body>(call)});
}

void RelayClient::Grant(Call& call, uint64_t bytes) {
  call.granted_bytes += bytes;
  link_->Send({.type = RelayFrame::Type::kMore, .call = call.id, .number = bytes});
}

void RelayClient::OnPiece(Call& call, std::string_view piece) {
  if (piece.empty() || piece.size() > call.granted_bytes)
    return link_->Fail(absl::UnavailableError("the server has sent an invalid piece"));
  call.granted_bytes -= piece.size();
  if (!call.done) {
    call.pieces.emplace_back(piece);
    return call.Deliver();
  }
  std::string& body = *call.response.message.mutable_body();
  if (call.window > 0) {
    // A string that grows needs its old and its doubled size.
    const absl::Status room = call.response.share->Resize(3 * (body.size() + piece.size()));
    if (!room.ok()) {
      Cancel(call);
      return End(call, net::ToGrpc(room));
    }
    Grant(call, piece.size());
  }
  body += piece;
}

void RelayClient::Cancel(Call& call) {
  link_->Send({.type = RelayFrame::Type::kEnd, .call = call.id});
  call.client = nullptr;
  calls_.erase(call.id);
}

void RelayClient::End(Call& call, const grpc::Status& status) {
  call.client = nullptr;
  calls_.erase(call.id);
  if (call.done) return std::exchange(call.done, nullptr)(status, std::move(call.response));
  call.end = net::FromGrpc(status);
  call.Deliver();
}

void RelayClient::OnClosed(const absl::Status& why) {
  const bool is_silent = absl::IsDeadlineExceeded(why);
  const bool is_rejected = link_->is_connected() && !link_->is_greeted() && !is_silent;
  const std::string cause = absl::StrCat(path_.address, ": ", why.message());
  const absl::Status no_path =
      NoPathTo(path_.datacenter.empty() ? tls_.datacenter : path_.datacenter);
  const grpc::Status unsent(
      is_rejected ? grpc::StatusCode::UNIMPLEMENTED : grpc::StatusCode::UNAVAILABLE,
      absl::StrCat(no_path.message(), ": ", cause));
  const grpc::Status lost(grpc::StatusCode::UNAVAILABLE,
                          "lost the connection to the server at " + cause);
  link_.reset();
  outage_.reset();
  if (is_silent) {
    outage_ = unsent;
    Connect();
  }
  const auto calls = std::exchange(calls_, {});
  for (const auto& [id, call] : calls) call->client = nullptr;
  for (const auto& [id, call] : calls) End(*call, call->is_sent ? lost : unsent);
}

}  // namespace pharos::cluster
