#include "http/server/connection.h"

#include <algorithm>
#include <atomic>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/check.h"
#include "base/json/json_size.h"
#include "base/log/log.h"
#include "base/status_macros.h"
#include "base/text/url.h"
#include "base/threads/uv_handle.h"
#include "http/server/errors.h"
#include "http/server/gzip_stream.h"
#include "http/server/room.h"
#include "http/server/server.h"
#include "http/server/server_thread.h"

namespace pharos::http {
namespace {

// What may wait unparsed behind a request that is being answered, before the client's octets stay
// in the kernel.
constexpr size_t kPipelinedOctetsMax = size_t{64} * 1024;
// How long, and how many of, a refused client's octets are read and dropped.
constexpr uint64_t kLingerMs = 1000;  // Without a byte from the client.
constexpr uint64_t kLingerMaxMs = 10'000;
// Many clients send the whole body before they read the answer, and would see a reset instead.
constexpr size_t kLingerOctetsMax = size_t{96} << 20;
// From this size on, a body needs the handler's consent.
constexpr size_t kLargeBodyBytes = size_t{256} << 10;
// The limit of a body's parsed JSON, as a multiple of the limit of the body.
constexpr size_t kParsedFactor = 8;
// The memory of a connection with a request of ordinary size, and what TLS adds to it.
constexpr size_t kConnectionBytes = size_t{4} << 10;
constexpr size_t kTlsConnectionBytes = size_t{24} << 10;
constexpr size_t kOrdinaryRequestBytes = size_t{2} << 10;
// A large request exists this often at a time: as it came, as a command, and on its way to the log.
constexpr size_t kRequestCopies = 3;
// What a body for the large path takes on its way to the disk.
constexpr size_t kSpoolingBytes = size_t{1} << 20;
// What stays in memory of a body for the large path, when the disk has no room for it.
constexpr size_t kUnspooledBodyBytesMax = size_t{512} << 20;
// A large response is sent in pieces, between which other connections get their turn. A piece that
// must be read or encrypted first is a copy, and smaller.
constexpr size_t kPieceBytes = size_t{256} << 10;
constexpr size_t kCopiedPieceBytes = size_t{64} << 10;
// The buffer that a connection keeps between its requests.
constexpr size_t kKeptOctets = 4096;
constexpr std::string_view kContinue = "HTTP/1.1 100 Continue\r\n\r\n";

uint64_t ToMs(absl::Duration duration) {
  return static_cast<uint64_t>(std::max<int64_t>(absl::ToInt64Milliseconds(duration), 0));
}

std::string UrlForLog(const Request& request) {
  constexpr size_t kBytesMax = 1024;
  // Clients of Consul's first ACL API put a secret into the path.
  for (const char* legacy : {"/v1/acl/info/", "/v1/acl/clone/", "/v1/acl/destroy/"}) {
    if (request.path.starts_with(legacy)) return absl::StrCat(legacy, "<hidden>");
  }
  std::string url = request.path.substr(0, kBytesMax);
  const char* before = "?";
  for (const auto& [name, value] : request.query) {
    absl::StrAppend(&url, std::exchange(before, "&"), EncodePathPart(name),
                    value.empty() ? "" : "=",
                    absl::EqualsIgnoreCase(name, "token") ? "<hidden>" : EncodePathPart(value));
    if (url.size() > kBytesMax) return url.substr(0, kBytesMax);
  }
  return url;
}

}  // namespace

// An exchange outlives its connection when its handler keeps it; then it answers nobody.
class ConnectionExchange : public Exchange {
 public:
  ConnectionExchange(Connection& connection, Loop& loop, Request request)
      : connection_(&connection), loop_(loop), request_(std::move(request)) {}

  const Request& request() const override { return request_; }
  Loop& loop() override { return loop_; }
  bool IsNearConnectionLimit() const override {
    return connection_ != nullptr && connection_->thread_.IsNearConnectionLimit(*connection_);
  }
  void Respond(Response response) override {
    if (connection_ != nullptr) connection_->Respond(std::move(response));
  }
  void BeginStream(Response head) override {
    streams_ = true;
    if (connection_ != nullptr) connection_->BeginStream(head);
  }
  bool Write(std::string_view piece) override {
    return connection_ != nullptr && connection_->WritePiece(piece);
  }
  void EndStream() override {
    if (connection_ != nullptr) connection_->EndStream();
  }
  void Abort(Response response) override {
    const std::function<void()> on_gone = std::exchange(on_gone_, nullptr);
    streams_ ? EndStream() : Respond(std::move(response));
    if (on_gone) on_gone();
  }
  bool accepts_gzip() const override { return connection_ != nullptr && connection_->gzip_; }
  bool gone() const override { return connection_ == nullptr; }
  void OnGone(std::function<void()> callback) override { on_gone_ = std::move(callback); }

  void ForgetTheRest() override {
    TextPairs().swap(request_.headers);
    std::string().swap(request_.body);
    request_.query.shrink_to_fit();
    if (connection_ != nullptr && connection_->tls_ != nullptr) connection_->tls_->ReleaseBuffers();
  }

  bool wants_to_know() const { return on_gone_ != nullptr; }
  // The connection is done with this.
  void Detach() {
    connection_ = nullptr;
    on_gone_ = nullptr;
  }
  // The client has left.
  void Leave() {
    connection_ = nullptr;
    if (auto callback = std::exchange(on_gone_, nullptr)) callback();
  }

 private:
  Connection* connection_;
  Loop& loop_;
  Request request_;
  bool streams_ = false;
  std::function<void()> on_gone_;
};

struct Connection::Handshake {
  // These belong to the pool while a step runs.
  std::unique_ptr<TlsStream> tls;
  std::string plain;
  bool is_open = true;

  std::optional<uint64_t> step_since_ms;  // Set while a step runs or waits.
  std::atomic<bool> is_abandoned = false;
};

Connection::Connection(ServerThread& thread, uint64_t id, bool is_pipe, bool is_tls)
    : thread_(thread),
      id_(id),
      handle_{},
      parser_({.head_octets_max = thread.options().head_octets_max,
               .body_octets_max = thread.options().body_octets_max,
               .large_path = thread.options().large_path}) {
  if (is_pipe) {
    CHECK(uv_pipe_init(thread.loop().uv(), &handle_.pipe, 0) == 0);
  } else {
    CHECK(uv_tcp_init(thread.loop().uv(), &handle_.tcp) == 0);
  }
  handle_.handle.data = this;
  if (is_tls) handshake_ = std::make_shared<Handshake>();
  waiting_since_ms_ = progress_ms_ = uv_now(thread.loop().uv());
}

bool Connection::TakeShare() {
  if (!share_) share_.emplace(ClientOf(peer_));
  return UpdateShare();
}

bool Connection::UpdateShare() {
  if (closing_) return true;
  const bool is_tls = handshake_ != nullptr || tls_ != nullptr;
  const size_t output = pieces_ == nullptr                   ? unsent_octets_
                        : is_tls || pieces_->file != nullptr ? kCopiedPieceBytes
                                                             : 0;
  return share_->TryResize(kConnectionBytes + (is_tls ? kTlsConnectionBytes : 0) + input_.size() +
                           output);
}

void Connection::RefuseRequest(const char* why) {
  refusal_ = why;
  StartReading();
}

void Connection::StartReading() {
  if (reading_ || closing_ || client_ended_) return;
  reading_ = uv_read_start(
                 &handle_.stream,
                 [](uv_handle_t* handle, size_t, uv_buf_t* buffer) {
                   std::string& shared =
                       static_cast<Connection*>(handle->data)->thread_.read_buffer();
                   *buffer = uv_buf_init(shared.data(), static_cast<unsigned>(shared.size()));
                 },
                 &Connection::OnRead) == 0;
}

void Connection::StopReading() {
  uv_read_stop(&handle_.stream);
  reading_ = false;
}

void Connection::OnRead(uv_stream_t* stream, ssize_t octets, const uv_buf_t* buffer) {
  auto& self = *static_cast<Connection*>(stream->data);
  if (octets < 0) return self.OnEnd();
  if (octets == 0) return;
  if (self.lingering_) {
    self.lingered_octets_ += static_cast<size_t>(octets);
    self.waiting_since_ms_ = uv_now(stream->loop);
    const bool overdue = self.waiting_since_ms_ - self.progress_ms_ > kLingerMaxMs;
    if (self.lingered_octets_ > kLingerOctetsMax || overdue) self.Close();
    return;
  }
  self.thread_.counters().octets_in += static_cast<uint64_t>(octets);
  self.Receive(std::string_view(buffer->base, static_cast<size_t>(octets)));
}

void Connection::Receive(std::string_view octets) {
  if (handshake_ != nullptr) return ContinueHandshake(octets);
  if (tls_ == nullptr) {
    input_ += octets;
    return Parse();
  }
  const bool open = tls_->Receive(octets, input_);
  const std::string output = tls_->TakeOutput();
  if (!output.empty()) SendRaw(output, {});
  if (closing_) return;
  if (!open) {
    if (!tls_->handshake_done()) ++thread_.counters().tls_failed;
    return OnEnd();
  }
  Parse();
}

void Connection::ContinueHandshake(std::string_view bytes) {
  StopReading();
  handshake_->step_since_ms = uv_now(thread_.loop().uv());
  // The first step makes the signature. A client that is past it need not wait for new ones.
  thread_.handshakes().Run(
      handshake_->tls == nullptr ? PoolTasks::Length::kLong : PoolTasks::Length::kShort,
      [&source = thread_.tls(), role = thread_.options().tls_role(), step = handshake_,
       bytes = std::string(bytes)] {
        if (step->is_abandoned) return;
        // This may read files.
        if (step->tls == nullptr) step->tls = std::make_unique<TlsStream>(*source.ContextFor(role));
        step->is_open = step->tls->Receive(bytes, step->plain);
      },
      [this, step = handshake_] {
        if (!step->is_abandoned) OnHandshakeStep();
      });
}

void Connection::OnHandshakeStep() {
  Handshake& step = *handshake_;
  // The time limit is for the client, not for the queue.
  waiting_since_ms_ +=
      uv_now(thread_.loop().uv()) - *std::exchange(step.step_since_ms, std::nullopt);
  if (const std::string output = step.tls->TakeOutput(); !output.empty()) SendRaw(output, {});
  if (closing_) return;
  if (!step.is_open) {
    if (!step.tls->handshake_done()) ++thread_.counters().tls_failed;
    return Close();
  }
  StartReading();
  if (!step.tls->handshake_done()) return;
  tls_ = std::move(step.tls);
  input_ = std::move(step.plain);
  handshake_.reset();
  Parse();
}

// The client sends no more. One that has asked, and whose answer is under way without anybody
// wanting to know of its end, is answered still: it may have closed its half only.
void Connection::OnEnd() {
  client_ended_ = true;
  const bool half_closed = exchange_ != nullptr && !exchange_->wants_to_know() && !streaming_;
  const bool has_unsent = (close_when_sent_ || unsent_octets_ > 0) && !lingering_;
  if (half_closed || (exchange_ == nullptr && has_unsent)) {
    StopReading();
    close_after_ = close_after_ || input_.empty();
    return;
  }
  Close();
}

void Connection::SetWaiting(Waiting waiting) {
  // A head's time runs from its first octet, a body's from its last.
  if (waiting == waiting_ && waiting != Waiting::kForBody) return;
  waiting_ = waiting;
  waiting_since_ms_ = uv_now(thread_.loop().uv());
}

void Connection::Parse(bool resumes) {
  if (std::exchange(parsing_, true)) return;
  // A client that does not read its responses gets no further ones.
  const auto is_busy = [this] {
    return exchange_ != nullptr || waits_for_room_ ||
           (unsent_octets_ > 0 && parser_.state() == RequestParser::State::kIdle);
  };
  while (!closing_ && !close_when_sent_ && !is_busy() &&
         (std::exchange(resumes, false) || !input_.empty())) {
    const size_t used = parser_.Feed(input_);
    input_.erase(0, used);
    switch (parser_.state()) {
      case RequestParser::State::kComplete:
        if (AdmitRequest()) Dispatch();
        break;
      case RequestParser::State::kRefused:
        Refuse();
        break;
      case RequestParser::State::kBody:
        SetWaiting(Waiting::kForBody);
        if (AdmitRequest()) MaybeContinue();
        break;
      case RequestParser::State::kHead:
        SetWaiting(Waiting::kForHead);
        AdmitRequest();
        break;
      case RequestParser::State::kIdle:
        SetWaiting(Waiting::kForHead);
        break;
    }
  }
  parsing_ = false;
  if (closing_) return;
  if (close_when_sent_) input_.clear();
  // A request that is held for minutes keeps no more than it needs.
  if (input_.empty() && (is_busy() || input_.capacity() > kKeptOctets)) std::string().swap(input_);
  if (counted_ && !UpdateShare()) return Close();
  if (!is_busy()) {
    if (client_ended_ && !close_when_sent_) return CloseWhenSent(false);
    StartReading();
  } else if (waits_for_room_ || input_.size() > kPipelinedOctetsMax) {
    StopReading();
  }
}

bool Connection::TakeRequestShare(size_t bytes) {
  if (bytes <= (request_share_ == nullptr ? kOrdinaryRequestBytes : request_share_->bytes()))
    return true;
  if (request_share_ == nullptr) request_share_ = std::make_shared<MemoryShare>(ClientOf(peer_));
  if (request_share_->TryResize(bytes)) return true;
  const Request& request = parser_.partial_request();
  if (const std::optional<Response> refusal = thread_.handler().RefuseBody(
          request, std::max(parser_.announced_bytes(), request.body.size()))) {
    RefuseAndClose(*refusal);
    return false;
  }
  // What has arrived stays counted during the wait. Waiting requests together hold only so much
  // that any one of them can still get its room.
  static std::atomic<size_t> waiting_bytes = 0;
  const size_t arrived = parser_.head_memory_bytes() + request.body.size();
  const size_t held = arrived > kSmallShareBytes ? arrived : 0;
  const size_t held_max = request_share_->budget().LargestShare() / kRequestCopies;
  if ((held > 0 && waiting_bytes + held > held_max) || !request_share_->TryResize(arrived)) {
    request_share_->budget().CountRefusal();
    RefuseAndClose(NoRoomResponse(bytes));
    return false;
  }
  waits_for_room_ = true;
  waiting_bytes += held;
  WaitForRoom(thread_.mailbox(), request_share_, bytes,
              [&thread = thread_, id = id_, held](const absl::Status& room) {
                waiting_bytes -= held;
                Connection* const self = thread.Find(id);
                if (self == nullptr) return;
                self->waits_for_room_ = false;
                self->waiting_since_ms_ = uv_now(thread.loop().uv());
                room.ok() ? self->Parse(true) : self->RefuseAndClose(ErrorResponse(room));
              });
  return false;
}

bool Connection::AdmitRequest() {
  const Request& request = parser_.partial_request();
  const ServerOptions& options = thread_.options();
  const size_t body_bytes = std::max(
      parser_.announced_bytes(), request.body.size() + (spool_ == nullptr ? 0 : spool_->size()));
  const auto refuse = [this](const Response& response) {
    RefuseAndClose(response);
    return false;
  };
  const bool is_large = body_bytes >= kLargeBodyBytes;
  if (is_large && !std::exchange(is_body_allowed_, true)) {
    const absl::Status may = thread_.handler().CheckLargeRequest(request);
    if (!may.ok()) return refuse(ErrorResponse(may));
  }
  const bool is_spooled = is_large && request.path == options.large_path;
  const size_t bytes = parser_.head_memory_bytes() + (is_spooled ? kSpoolingBytes : body_bytes);
  if (!TakeRequestShare(bytes > kSmallMessageBytes ? kRequestCopies * bytes : bytes)) return false;
  if (!is_large) return true;
  if (is_spooled) {
    const absl::Status spooled = SpoolBody();
    if (spooled.ok()) return true;
    ++thread_.counters().too_large;
    return refuse(TextResponse(413, std::string(spooled.message())));
  }
  parser_.ReserveBody();
  if (parser_.state() != RequestParser::State::kComplete) return true;
  const size_t parsed = MeasureJson(request.body).parsed_bytes;
  const size_t parsed_max = kParsedFactor * options.body_octets_max;
  if (parsed <= parsed_max) return true;
  ++thread_.counters().too_large;
  return refuse(TextResponse(
      413, absl::StrFormat("Request body has too many JSON values: they would take %d bytes, max "
                           "size: %d bytes, which is %d times limits.http_max_body_bytes.",
                           parsed, parsed_max, kParsedFactor)));
}

absl::Status Connection::SpoolBody() {
  if (spool_ == nullptr) spool_ = Blob::Spool(thread_.options().spool_directory);
  RETURN_IF_ERROR(spool_->Append(parser_.TakeBody()));
  if (spool_->memory_bytes() <= kUnspooledBodyBytesMax) return absl::OkStatus();
  return absl::ResourceExhaustedError(absl::StrFormat(
      "Request body too large: the agent has no disk space for %d bytes.", spool_->size()));
}

void Connection::MaybeContinue() {
  if (!parser_.expects_continue() || std::exchange(continued_, true)) return;
  Send(kContinue, {});
}

void Connection::Refuse() {
  const int status = parser_.refusal().status;
  ThreadCounters& counters = thread_.counters();
  (status == 413 || status == 431 ? counters.too_large : counters.malformed) += 1;
  RefuseAndClose(parser_.refusal());
}

void Connection::RefuseAndClose(const Response& response) {
  const ServerOptions& options = thread_.options();
  const Encoded encoded =
      EncodeResponse(response, {.keep_alive = false}, thread_.Date(), options.added_headers());
  parser_.DropRequest();
  request_share_.reset();
  spool_.reset();
  Send(encoded.head, encoded.body);
  CloseWhenSent(true);
}

void Connection::Dispatch() {
  ++thread_.counters().requests;
  continued_ = is_body_allowed_ = false;
  SetWaiting(Waiting::kForHandler);
  close_after_ = (client_ended_ && input_.empty()) || !parser_.keeps_alive();
  dispatched_ns_ = uv_hrtime();
  Request request = parser_.TakeRequest();
  request.file = std::move(spool_);
  request.peer = peer_;
  request.share = std::move(request_share_);
  gzip_ = AcceptsGzip(request.Header("accept-encoding").value_or(""));
  exchange_ = std::make_shared<ConnectionExchange>(*this, thread_.loop(), std::move(request));
  if (refusal_ != nullptr) {
    close_after_ = true;
    return Respond(TextResponse(429, refusal_));
  }
  if (tls_ != nullptr) {
    if (std::string problem = tls_->ClientProblem(); !problem.empty()) {
      ++thread_.counters().tls_failed;
      close_after_ = true;
      return Respond(TextResponse(400, std::move(problem)));
    }
  }
  // Ours keeps it alive while the handler runs, which may answer and so let go of it.
  const std::shared_ptr<ConnectionExchange> exchange = exchange_;
  thread_.handler().Handle(exchange);
}

Delivery Connection::MakeDelivery(const Request& request, bool stream) const {
  return {.http_1_0 = parser_.is_http_1_0(),
          .keep_alive = !close_after_,
          .head_only = request.method == Method::kHead,
          .gzip = gzip_,
          .stream = stream};
}

void Connection::Respond(Response response) {
  if (closing_ || streaming_ || pieces_ != nullptr) return;
  const bool is_get = exchange_->request().method == Method::kGet;
  std::shared_ptr<MemoryShare> share = HoldOrRefuse(response, is_get, ClientOf(peer_));
  if (share != nullptr || response.file != nullptr || response.stream != nullptr) {
    pieces_ = std::make_unique<Pieces>();
    pieces_->share = std::move(share);
    pieces_->file = response.file;
    if (!UpdateShare() && is_get) {
      pieces_.reset();
      return Respond(NoRoomResponse(kSmallShareBytes));
    }
  }
  Count(response.status);
  if (response.file == nullptr) exchange_->Detach();
  if (!gzip_ || !NeedsLongCompression(response)) return SendResponse(response);
  thread_.compression().Run(
      PoolTasks::LengthOf(response.body->plain().size()),
      [body = response.body, share = pieces_->share] { body->gzipped(); },
      [&thread = thread_, id = id_, response] {
        if (Connection* const connection = thread.Find(id)) connection->SendResponse(response);
      });
}

void Connection::SendResponse(const Response& response) {
  const Request& request = exchange_->request();
  std::shared_ptr<BodyStream> packed;
  if (response.stream != nullptr) {
    chunked_ = !parser_.is_http_1_0();
    close_after_ = close_after_ || !chunked_;
    if (gzip_) {
      packed = MakeGzipStream(response.stream, thread_.compression(),
                              std::make_shared<MemoryShare>(request.client()));
    }
  }
  Delivery delivery = MakeDelivery(request, response.stream != nullptr);
  if (delivery.stream) delivery.gzip = packed != nullptr;
  const Encoded encoded =
      EncodeResponse(response, delivery, thread_.Date(), thread_.options().added_headers());
  if (request.method == Method::kHead) pieces_.reset();
  if (pieces_ == nullptr) {
    Send(encoded.head, encoded.body);
    return FinishExchange();
  }
  pieces_->has_begun = true;
  pieces_->rest = encoded.body;
  pieces_->owner = response.body;
  pieces_->stream = packed == nullptr ? response.stream : packed;
  Send(encoded.head, {});
}

void Connection::SendPiece() {
  Pieces& pieces = *pieces_;
  if (!pieces.rest.empty()) {
    const std::string_view piece =
        pieces.rest.substr(0, tls_ == nullptr ? kPieceBytes : kCopiedPieceBytes);
    pieces.rest.remove_prefix(piece.size());
    return tls_ == nullptr ? QueueWrite(piece, pieces.owner) : Send(piece, {});
  }
  pieces.owner.reset();
  if (pieces.stream != nullptr)
    return pieces.stream->Next([this](BodyStream::Piece piece) { OnPiece(std::move(piece)); });
  if (pieces.file != nullptr && pieces.file_offset < pieces.file->size()) {
    const uint64_t offset =
        std::exchange(pieces.file_offset, pieces.file_offset + kCopiedPieceBytes);
    return OnPiece(pieces.file->Read(offset, kCopiedPieceBytes));
  }
  pieces_.reset();
  FinishExchange();
}

void Connection::OnPiece(BodyStream::Piece piece) {
  if (!piece.ok()) {
    PHAROS_LOG(kError, "agent.http", "Cannot send the rest of a response: %s",
               std::string(piece.status().message()));
    return Close();
  }
  const bool is_chunk = pieces_->stream != nullptr && chunked_;
  if (piece->empty()) pieces_->stream.reset();
  if (is_chunk) *piece = piece->empty() ? std::string(kLastChunk) : EncodeChunk(*piece);
  const auto text = std::make_shared<const std::string>(*std::move(piece));
  pieces_->rest = *text;
  pieces_->owner = text;
  SendPiece();
}

void Connection::Count(int status) {
  const Request& request = exchange_->request();
  EndpointCounters& endpoint = thread_.counters().endpoints[EndpointGroupOf(request.path)];
  endpoint.responses[std::clamp(status / 100, 0, 5)].Add();
  PHAROS_LOG(kDebug, "agent.http",
             "Request finished: method=%s url=%s status=%d from=%s latency=%s", request.method_name,
             UrlForLog(request), status, request.peer,
             absl::FormatDuration(absl::Nanoseconds(uv_hrtime() - dispatched_ns_)));
  if (!request.HasParameter("index") && !request.HasParameter("hash")) {
    endpoint.duration.Add(uv_hrtime() - dispatched_ns_);
  }
}

void Connection::BeginStream(const Response& head) {
  if (closing_ || streaming_) return;
  Count(head.status);
  chunked_ = !parser_.is_http_1_0();
  if (!chunked_) close_after_ = true;
  streaming_ = true;
  const Encoded encoded = EncodeResponse(head, MakeDelivery(exchange_->request(), true),
                                         thread_.Date(), thread_.options().added_headers());
  Send(encoded.head, {});
}

bool Connection::WritePiece(std::string_view piece) {
  if (closing_ || !streaming_) return false;
  if (unsent_octets_ + piece.size() > thread_.options().unsent_octets_max) return false;
  if (piece.empty() || exchange_->request().method == Method::kHead) return true;
  if (chunked_) {
    Send(EncodeChunk(piece), {});
  } else {
    Send(piece, {});
  }
  return !closing_;
}

void Connection::EndStream() {
  if (closing_ || !streaming_) return;
  streaming_ = false;
  if (chunked_) Send(kLastChunk, {});
  FinishExchange();
}

void Connection::FinishExchange() {
  if (closing_) return;
  exchange_->Detach();
  exchange_.reset();
  if (close_after_) return CloseWhenSent(false);
  if (tls_ != nullptr) tls_->ReleaseBuffers();
  SetWaiting(Waiting::kForRequest);
  // What came meanwhile; from within Parse, its loop goes on with it.
  if (!parsing_) Parse();
}

void Connection::Send(std::string_view head, std::string_view body) {
  if (tls_ == nullptr) return SendRaw(head, body);
  tls_->Send(head);
  tls_->Send(body);
  const std::string output = tls_->TakeOutput();
  if (output.empty()) return Close();  // The TLS connection has failed.
  SendRaw(output, {});
}

void Connection::SendRaw(std::string_view head, std::string_view body) {
  if (closing_) return;
  size_t sent = 0;
  if (unsent_octets_ == 0) progress_ms_ = uv_now(thread_.loop().uv());
  // Each piece ends in OnSent, which sends the next.
  if (unsent_octets_ == 0 && pieces_ == nullptr) {
    // libuv's buffers are not const; it does not write to them.
    const uv_buf_t buffers[] = {
        uv_buf_init(const_cast<char*>(head.data()), static_cast<unsigned>(head.size())),
        uv_buf_init(const_cast<char*>(body.data()), static_cast<unsigned>(body.size()))};
    const int written = uv_try_write(&handle_.stream, buffers, body.empty() ? 1 : 2);
    if (written < 0 && written != UV_EAGAIN) return Close();
    sent = written < 0 ? 0 : static_cast<size_t>(written);
    thread_.counters().octets_out += sent;
  }
  if (sent == head.size() + body.size()) return;
  const auto rest = std::make_shared<std::string>(head.substr(std::min(sent, head.size())));
  *rest += body.substr(sent > head.size() ? sent - head.size() : 0);
  QueueWrite(*rest, rest);
  // Its client has not read what the kernel holds for it either.
  if (!closing_ && counted_ && pieces_ == nullptr && !UpdateShare()) Close();
}

void Connection::QueueWrite(std::string_view bytes, std::shared_ptr<const void> owner) {
  struct Write {
    uv_write_t request;
    size_t size;
    std::shared_ptr<const void> owner;
  };
  auto* write = new Write{.request = {}, .size = bytes.size(), .owner = std::move(owner)};
  write->request.data = write;
  unsent_octets_ += bytes.size();
  const uv_buf_t buffer =
      uv_buf_init(const_cast<char*>(bytes.data()), static_cast<unsigned>(bytes.size()));
  const int error =
      uv_write(&write->request, &handle_.stream, &buffer, 1, [](uv_write_t* request, int status) {
        const std::unique_ptr<Write> done(static_cast<Write*>(request->data));
        auto& self = *static_cast<Connection*>(request->handle->data);
        self.OnSent(status, done->size);
      });
  if (error != 0) {
    delete write;
    Close();
  }
}

void Connection::OnSent(int status, size_t octets) {
  unsent_octets_ -= octets;
  progress_ms_ = uv_now(thread_.loop().uv());
  if (closing_) return;
  if (status != 0) return Close();
  thread_.counters().octets_out += octets;
  if (unsent_octets_ > 0 || handshake_ != nullptr) return;
  if (pieces_ != nullptr && pieces_->has_begun) return SendPiece();
  close_when_sent_ ? CloseWhenSent(lingering_) : Parse();
}

void Connection::CloseWhenSent(bool linger) {
  if (closing_) return;
  if (!close_when_sent_ && tls_ != nullptr) {
    tls_->Shutdown();
    SendRaw(tls_->TakeOutput(), {});
    if (closing_) return;
  }
  close_when_sent_ = true;
  lingering_ = linger;
  waiting_since_ms_ = uv_now(thread_.loop().uv());
  if (unsent_octets_ > 0) return;
  if (!linger || client_ended_) return Close();
  auto* shutdown = new uv_shutdown_t;
  if (uv_shutdown(shutdown, &handle_.stream, [](uv_shutdown_t* request, int) { delete request; }) !=
      0) {
    delete shutdown;
    return Close();
  }
  StartReading();
}

void Connection::CloseIfOverdue(uint64_t now_ms) {
  if (closing_ || waits_for_room_ || (handshake_ != nullptr && handshake_->step_since_ms)) return;
  const ServerOptions& options = thread_.options();
  const uint64_t waited_ms = now_ms - waiting_since_ms_;
  if (unsent_octets_ > 0 && now_ms - progress_ms_ > ToMs(options.write_timeout)) {
    ++thread_.counters().timed_out;
    return Close();
  }
  if (close_when_sent_) {
    if (unsent_octets_ == 0 && waited_ms > kLingerMs) Close();
    return;
  }
  const bool in_handshake = handshake_ != nullptr;
  if (refusal_ != nullptr && waited_ms > kLingerMs) {
    return in_handshake ? Close() : RefuseAndClose(TextResponse(429, refusal_));
  }
  if (in_handshake) {
    if (waited_ms > ToMs(options.handshake_timeout)) {
      ++thread_.counters().timed_out;
      Close();
    }
    return;
  }
  switch (waiting_) {
    case Waiting::kForRequest:
      if (waited_ms > ToMs(options.idle_timeout)) Close();
      return;
    case Waiting::kForHead:
    case Waiting::kForBody: {
      const absl::Duration limit =
          waiting_ == Waiting::kForHead ? options.head_timeout : options.body_timeout;
      if (waited_ms <= ToMs(limit)) return;
      ++thread_.counters().timed_out;
      return RefuseAndClose(TextResponse(408, "Request timed out"));
    }
    case Waiting::kForHandler:
      return;
  }
}

void Connection::Close() {
  if (std::exchange(closing_, true)) return;
  if (handshake_ != nullptr) handshake_->is_abandoned = true;
  if (pieces_ != nullptr) pieces_->stream.reset();
  share_.reset();
  thread_.Forget(*this);
  if (exchange_ != nullptr) std::exchange(exchange_, nullptr)->Leave();
  CloseAndDelete<Connection>(&handle_.handle);
}

}  // namespace pharos::http
